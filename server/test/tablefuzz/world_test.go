package tablefuzz

import (
	"bytes"
	"fmt"
	"io"
	"reflect"
	"runtime/debug"
	"slices"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

// world runs one script. It plays the leader, a follower, the clients and the operator.
type world struct {
	ledger
	hooks
	consumers *consumers
	tuning    lockcmd.Tuning
	table     locktable.Table
	follower  locktable.Table // restored from the latest snapshot; nil before the first
	saving    *openSnapshot

	// The next entry.
	stamp   lockcmd.Millis
	pending []proposal
	execute *v1.ExecuteRequest // of the last proposal, if it accepts more operations
	backlog bool               // the last entry left work

	// What the steps remember.
	slots        [sessionSlots]*session
	lastSender   *session
	calls        []*peerv1.Call
	declarations [3]*v1.Declaration
	exported     map[string][][]byte // by namespace: its settings, and the pages of its tombstones
}

// hooks let tests observe a run. All are optional.
type hooks struct {
	transcript io.Writer
	// applied receives each command with its call, which is nil if a node proposed the command.
	applied func(*peerv1.Call, protoconv.Applied)
	// committed receives each log entry, its effects and the table that has applied it.
	committed func(frame []byte, effects *lockcmd.Effects, table locktable.Table)
}

// proposal is a call, or a command that a node proposes itself.
type proposal struct {
	call     *peerv1.Call
	commands []lockcmd.Command
}

// openSnapshot is a snapshot that is read after later entries have changed the table.
type openSnapshot struct {
	locktable.Snapshot
	since []lockcmd.Batch
	delay int // number of entries after which it is read
}

// failure is a failed check or a panic.
type failure struct {
	kind   string // equal for failures of the same check
	detail string
}

func failf(format string, args ...any) { panic(&failure{format, fmt.Sprintf(format, args...)}) }

func must(what string, err error) {
	if err != nil {
		panic(&failure{what, what + ": " + err.Error()})
	}
}

// run executes a script, and returns nil if every check passes.
func run(s script, h hooks) (f *failure) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case *failure:
			f = p
		default:
			f = &failure{"panic", fmt.Sprintf("panic: %v\n%s", p, debug.Stack())}
		}
	}()
	w := &world{hooks: h, tuning: loweredTuning(s.tuning), consumers: newConsumers(), exported: map[string][][]byte{}}
	defer w.consumers.close()
	w.table = locktable.NewWithTuning(w.tuning)
	w.propose(&lockcmd.Bootstrap{ClusterID: "fuzz", SessionKey: 1})
	w.propose(&lockcmd.BeginTerm{})
	w.setPolicy(firstPolicy(s))
	w.commit()
	for i, st := range s.steps {
		w.logf("%v", st)
		if i == len(s.steps)/2 && w.follower == nil && w.saving == nil {
			w.startSnapshot(1)
		}
		stepKinds[st.letter].run(w, st)
		if !st.has(optJoin) {
			w.commit()
		}
	}
	w.commitIfPending()
	w.snapshot(step{})
	w.finishWaiters()
	w.endEverything()
	return nil
}

// firstPolicy audits every lock, unless the script wishes for a cached grant, which that would rule out (HF-32.1).
func firstPolicy(s script) step {
	audited := ""
	if slices.ContainsFunc(s.steps, func(st step) bool { return st.letter == 'A' && st.has(optFlag) }) {
		audited = "job"
	}
	return step{item: item{letter: 'P', values: values{0, slices.Index(prefixes, audited)}}}
}

func (w *world) logf(format string, args ...any) {
	if w.transcript != nil {
		fmt.Fprintf(w.transcript, format+"\n", args...)
	}
}

func (w *world) call(call *peerv1.Call) {
	w.pending, w.calls, w.execute = append(w.pending, proposal{call: call}), append(w.calls, call), nil
}

func (w *world) propose(command lockcmd.Command) {
	w.pending, w.execute = append(w.pending, proposal{commands: []lockcmd.Command{command}}), nil
}

func (w *world) commitIfPending() {
	if len(w.pending) > 0 {
		w.commit()
	}
}

// commit validates the pending calls, applies them as one entry and runs the checks. The results are valid until
// the next entry.
func (w *world) commit() []lockcmd.Result {
	proposals := w.pending
	w.pending, w.execute = nil, nil
	entry := logcodec.Entry{Version: lockcmd.MaxSemanticsVersion, Stamp: w.stamp}
	for i := range proposals {
		w.validate(&proposals[i])
		entry.Commands = append(entry.Commands, proposals[i].commands...)
	}
	frame, err := logcodec.Encode(entry)
	must("encode the entry", err)
	decoded, err := logcodec.Decode(frame)
	must("decode the entry", err)
	batch := lockcmd.Batch{Index: w.table.Index() + 1, Stamp: decoded.Stamp, Version: decoded.Version, Commands: decoded.Commands}
	w.logBatch(batch)
	predicted := w.predict(proposals, batch)
	effects := w.table.Apply(batch)
	w.logEffects(&effects)
	if w.committed != nil {
		w.committed(frame, &effects, w.table)
	}
	if predicted != nil {
		predicted.check(&effects)
	}
	if len(entry.Commands) > 0 && !reflect.DeepEqual(entry.Commands, decoded.Commands) {
		failf("the log codec or Apply changed the commands from %s to %s", describe(entry.Commands), describe(decoded.Commands))
	}
	w.backlog = effects.Backlog
	must("check the invariants", invariant.Check(w.table))
	w.follow(batch, &effects)
	w.record(w.table, batch.Commands, &effects)
	w.consumers.applied(w.sessions, batch.Commands, &effects)
	w.reply(proposals, &effects)
	return effects.Results
}

// validate converts a call to its commands, as the router does. An invalid call has none.
func (w *world) validate(p *proposal) {
	if p.call == nil {
		return
	}
	sender := protoconv.Sender{Principal: p.call.GetIdentity().GetPrincipal(), Groups: p.call.GetIdentity().GetGroups()}
	commands, invalid := protoconv.Commands(p.call, sender)
	if invalid != nil {
		w.logf("  invalid: %s", invalid.GetMessage())
		return
	}
	access := w.table.AdmissionState().Policy.For(sender.Principal, sender.Groups)
	for _, c := range commands {
		view.Classify(w.table, c, access)
		c.Size()
		c.Idempotent()
		if acquire, ok := c.(*lockcmd.Acquire); ok {
			w.table.MustWait(acquire)
		}
	}
	p.commands = commands
}

func (w *world) reply(proposals []proposal, effects *lockcmd.Effects) {
	next := 0
	for _, p := range proposals {
		var applied []protoconv.Applied
		for _, c := range p.commands {
			applied = append(applied, protoconv.Applied{Result: &effects.Results[next], Command: c, Time: effects.Time})
			next++
			if w.applied != nil {
				w.applied(p.call, applied[len(applied)-1])
			}
		}
		if p.call != nil && len(applied) > 0 {
			checkReply(protoconv.Reply(p.call, applied, &v1.ClusterRef{}))
		}
	}
}

// snapshot takes the number of entries after which the snapshot is read. It also reads the views.
func (w *world) snapshot(s step) {
	w.readViews()
	w.startSnapshot(s.at(0) % 4)
}

func (w *world) startSnapshot(delay int) {
	w.saving = &openSnapshot{Snapshot: w.table.Snapshot(), delay: delay}
	w.restoreIfDue()
}

// restoreIfDue replaces the follower with one that restores the open snapshot and replays the entries since.
func (w *world) restoreIfDue() {
	if w.saving == nil || len(w.saving.since) < w.saving.delay {
		return
	}
	w.logf("  the follower restores the snapshot from %d entries ago", w.saving.delay)
	image, err := w.saving.ReadAll()
	must("read the snapshot", err)
	w.follower, err = locktable.RestoreWithTuning(w.tuning, bytes.NewReader(image))
	must("restore the snapshot", err)
	must("check the invariants after a restore", invariant.Check(w.follower))
	for _, batch := range w.saving.since {
		w.follower.Apply(batch)
	}
	w.saving = nil
	w.compareState()
}

// follow applies an entry to the follower, which must not differ from the leader (HF-10.5).
func (w *world) follow(batch lockcmd.Batch, want *lockcmd.Effects) {
	batch.SkipBlockers = batch.Index%2 == 0
	if w.follower != nil {
		got := w.follower.Apply(batch)
		for i := range got.Results {
			if r, leader := &got.Results[i], &want.Results[i]; batch.SkipBlockers {
				r.Position, r.Blockers, r.BlockersTotal = leader.Position, leader.Blockers, leader.BlockersTotal
			}
		}
		compareLists("results", got.Results, want.Results)
		compareLists("steps and backlog", []any{got.Steps, got.Backlog}, []any{want.Steps, want.Backlog})
		compareLists("events", got.Events, want.Events)
		compareLists("lock orders", got.Orders, want.Orders)
		w.compareState()
	}
	if w.saving != nil {
		w.saving.since = append(w.saving.since, batch)
		w.restoreIfDue()
	}
}

func compareLists[T any](what string, got, want []T) {
	if !slices.EqualFunc(got, want, func(a, b T) bool { return reflect.DeepEqual(a, b) }) && describe(got) != describe(want) {
		failf("the restored follower has the %s\n%s\nbut the leader has\n%s", what, describe(got), describe(want))
	}
}

func (w *world) compareState() {
	if w.follower.Hash() != w.table.Hash() {
		failf("the restored follower has the state\n%s\nbut the leader has\n%s", view.Dump(w.follower), view.Dump(w.table))
	}
}
