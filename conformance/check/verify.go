package check

import (
	"cmp"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/model"
)

// Verify checks a history against its log and returns the first violation. Because the log supplies
// the order of commands, no search is needed. The checks are:
//
//   - Each response equals the model's result at its log position, and no two share a position.
//   - A call that returned before another began precedes it in the log (linearizability).
//   - Each logged command was sent by a client and was not reported as "not done".
//   - The effects recorded on replicas equal those of the model.
//   - Tokens increase (HF-6.1), and nothing expires early (HF-2.6).
func Verify(h History) (Summary, error) {
	v := &verifier{history: h, model: model.New(h.Tuning), responses: map[model.Index]*Attempt{}, expiry: newExpiryChecker(h)}
	v.applyBase()
	for _, step := range []func() error{v.indexResponses, v.replay, v.checkExecutionCounts, v.checkRealTimeOrder, v.checkOutcomeEvents} {
		if err := step(); err != nil {
			return v.summary, err
		}
	}
	return v.summary, nil
}

type verifier struct {
	history   History
	model     *model.Table
	responses map[model.Index]*Attempt // completed attempts by log position
	logged    map[string][]model.Index // log positions by commandKey
	attempts  map[string]*attemptStats
	outcomes  map[[2]uint64]model.Result // waiter outcomes by session and request ID
	applied   map[uint64]time.Duration
	tokens    tokenChecker
	permits   permitChecker
	expiry    *expiryChecker
	summary   Summary
}

// applyBase brings the model to the start of the log. A recovery completes its deferred work at once.
func (v *verifier) applyBase() {
	v.tokens.highest = v.history.TokenFloor
	for _, b := range v.history.Base {
		isRecovery := len(b.Commands) == 1 && b.Commands[0].Kind == "Recover"
		for v.model.Apply(b).Backlog && isRecovery {
			b.Commands = nil
		}
	}
}

// indexResponses fills in responses and rejects duplicate log positions.
func (v *verifier) indexResponses() error {
	for i := range v.history.Attempts {
		a := &v.history.Attempts[i]
		switch a.Status {
		case Unknown:
			v.summary.Unknown++
			continue
		case NotDone:
			v.summary.NotDone++
			continue
		case Completed:
		}
		v.summary.Completed++
		if other := v.responses[a.Result.At]; other != nil {
			return fmt.Errorf("two responses have log position %v:\n%v\n%v", a.Result.At, other, a)
		}
		v.responses[a.Result.At] = a
	}
	return nil
}

// replay applies the log to the model and compares the effects with those of replicas and clients.
func (v *verifier) replay() error {
	v.logged, v.applied = map[string][]model.Index{}, map[uint64]time.Duration{}
	v.outcomes = map[[2]uint64]model.Result{}
	var last uint64
	commands := map[uint64]int{} // command count by entry index
	for _, e := range v.history.Log {
		if e.Index <= last {
			return fmt.Errorf("entry %d comes after entry %d", e.Index, last)
		}
		last = e.Index
		v.applied[e.Index], commands[e.Index] = e.Applied, len(e.Commands)
		v.summary.Entries++
		v.summary.Commands += len(e.Commands)
		effects := v.model.Apply(e.Batch)
		if e.Effects != nil {
			if d := Diff(*e.Effects, e.VisibleEffects(effects)); d != "" {
				return fmt.Errorf("entry %d: effects differ (-replica +model):\n%s", e.Index, d)
			}
		}
		if err := v.checkEntry(e, effects); err != nil {
			return fmt.Errorf("entry %d: %w", e.Index, err)
		}
	}
	for pos, a := range v.responses {
		if int(pos.Offset) >= commands[pos.Entry] {
			return fmt.Errorf("response position %v is not in the log:\n%v", pos, a)
		}
	}
	return nil
}

func (v *verifier) checkEntry(e Entry, effects model.Effects) error {
	for i, c := range e.Commands {
		pos := model.Index{Entry: e.Index, Offset: uint32(i)}
		key := commandKey(c)
		v.logged[key] = append(v.logged[key], pos)
		a := v.responses[pos]
		if a == nil {
			continue
		}
		want := effects.Results[i]
		if a.WireOnly {
			want = wireFields(c.Kind, want)
		}
		switch {
		case commandKey(a.Command) != key:
			return fmt.Errorf("response belongs to another command:\n%v\n%+v", a, c)
		case !reflect.DeepEqual(a.Result, want):
			return fmt.Errorf("response differs (-client +model):\n%v\n%s", a,
				diffFields(a.Result, want))
		case a.Time != effects.Time:
			return fmt.Errorf("response has cluster time %d, want %d:\n%v", a.Time, effects.Time, a)
		case a.Return < e.Applied:
			return fmt.Errorf("command returned at %v, before any replica applied it at %v:\n%v", a.Return, e.Applied, a)
		}
		v.expiry.observeResponse(a)
	}
	for _, event := range effects.Events {
		if err := v.tokens.observe(event); err != nil {
			return err
		}
		if err := v.permits.observe(event); err != nil {
			return err
		}
		if err := v.expiry.checkExpiry(event, e); err != nil {
			return err
		}
		switch event.Kind {
		case "deadlock":
			v.summary.Deadlocks++
		case "granted":
			v.summary.Grants++
		case "outcome":
			v.outcomes[[2]uint64{event.Owner.Session, event.Request}] = event.Result
			if event.Result.Outcome == "GRANTED" {
				v.summary.Grants++
				v.expiry.observeGrant(event)
			}
		}
	}
	v.summary.MaxToken, v.summary.Expired = v.tokens.highest, v.expiry.expired
	v.summary.MinExpiryMargin = v.expiry.minMargin
	return nil
}

// attemptStats summarizes all attempts with the same command.
type attemptStats struct {
	maybeDone, notDone, completed int
	first                         *Attempt
	earliestExecution             time.Duration // start of the first attempt that may have executed
}

// checkExecutionCounts checks that every logged command is explained by an earlier attempt.
func (v *verifier) checkExecutionCounts() error {
	all := map[string]*attemptStats{}
	v.attempts = all
	for i := range v.history.Attempts {
		a := &v.history.Attempts[i]
		key := commandKey(a.Command)
		stats := all[key]
		if stats == nil {
			stats = &attemptStats{first: a, earliestExecution: Never}
			all[key] = stats
		}
		if a.Call < stats.first.Call {
			stats.first = a
		}
		if a.Status != NotDone {
			stats.earliestExecution = min(stats.earliestExecution, a.Call)
		}
		switch a.Status {
		case NotDone:
			stats.notDone++
		case Completed:
			stats.completed++
			stats.maybeDone++
		case Unknown:
			stats.maybeDone++
		}
	}
	for key, positions := range v.logged {
		stats, applied := all[key], v.applied[positions[0].Entry]
		switch {
		case stats == nil && isInternalCommand(key):
			continue
		case stats == nil:
			return fmt.Errorf("no client sent the command at %v: %s", positions[0], key)
		case applied < stats.first.Call:
			return fmt.Errorf("command at %v was applied before it was sent: %v", positions[0], stats.first)
		case v.history.ServerRetries && stats.maybeDone > 0 && applied >= stats.earliestExecution:
		case applied < stats.earliestExecution, len(positions) > stats.maybeDone && stats.notDone > 0:
			return fmt.Errorf("command was reported as not done but is in the log at %v: %v", positions, stats.first)
		case len(positions) > stats.maybeDone:
			return fmt.Errorf("command was sent %d times but logged %d times, at %v: %v", stats.maybeDone, len(positions),
				positions, stats.first)
		}
		v.summary.Resolved += max(0, len(positions)-stats.completed)
	}
	return nil
}

// isInternalCommand reports whether key describes a command that nodes propose on their own.
func isInternalCommand(key string) bool {
	return strings.HasPrefix(key, "{Kind:Bootstrap ") || strings.HasPrefix(key, "{Kind:SetSemantics ") ||
		strings.HasPrefix(key, "{Kind:SetCapacity ") || strings.HasPrefix(key, "{Kind:BeginTerm ")
}

// timelineEvent is the call or return of an operation with a known log position.
type timelineEvent struct {
	at       time.Duration
	isReturn bool
	pos      model.Index
	isRead   bool // a read may share its position with an earlier read
	op       fmt.Stringer
}

// checkRealTimeOrder checks that no operation is ordered before one that had already returned when
// it was called.
func (v *verifier) checkRealTimeOrder() error {
	var latest *timelineEvent
	for _, m := range v.timeline() {
		switch {
		case m.isReturn:
			if latest == nil || before(latest.pos, m.pos) {
				latest = &m
			}
		case latest == nil || before(latest.pos, m.pos) || m.isRead && latest.pos == m.pos:
		default:
			return fmt.Errorf("not linearizable: the operation at log position %v:\n%v\nreturned before the start of the one at %v:\n%v",
				latest.pos, latest.op, m.pos, m.op)
		}
	}
	return nil
}

// timeline returns all calls and returns sorted by time. At equal times calls come first, which
// treats the operations as concurrent.
func (v *verifier) timeline() (all []timelineEvent) {
	for i := range v.history.Attempts {
		a := &v.history.Attempts[i]
		pos, ok := v.positionOf(a)
		if !ok {
			continue
		}
		all = append(all, timelineEvent{a.Call, false, pos, false, a})
		if a.Status == Completed {
			all = append(all, timelineEvent{a.Return, true, pos, false, a})
		}
	}
	for i := range v.history.Reads {
		r := &v.history.Reads[i]
		pos := model.Index{Entry: r.Index, Offset: math.MaxUint32}
		all = append(all, timelineEvent{r.Call, false, pos, true, r}, timelineEvent{r.Return, true, pos, true, r})
		v.summary.Reads++
	}
	slices.SortStableFunc(all, func(a, b timelineEvent) int {
		switch c := cmp.Compare(a.at, b.at); {
		case c != 0 || a.isReturn == b.isReturn:
			return c
		case a.isReturn:
			return 1
		}
		return -1
	})
	return all
}

// positionOf returns the log position of an attempt. Without a response, the position is known only
// if the command was sent once and logged once.
func (v *verifier) positionOf(a *Attempt) (model.Index, bool) {
	switch a.Status {
	case Completed:
		return a.Result.At, true
	case Unknown:
		key := commandKey(a.Command)
		positions, stats := v.logged[key], v.attempts[key]
		if len(positions) == 1 && v.responses[positions[0]] == nil && stats.maybeDone+stats.notDone == 1 {
			return positions[0], true
		}
	case NotDone:
	}
	return model.Index{}, false
}

// checkOutcomeEvents compares the outcome events that clients received with those of the model.
func (v *verifier) checkOutcomeEvents() error {
	for _, h := range v.history.OutcomeEvents {
		v.summary.OutcomeEvents++
		want, ok := v.outcomes[[2]uint64{h.Session, h.Request}]
		want = wireFields("Acquire", want)
		if !ok || !reflect.DeepEqual(h.Result, want) {
			return fmt.Errorf("%s: outcome event differs for request %d of session %d (-client +model):\n%s", h.Client,
				h.Request, h.Session, diffFields(h.Result, want))
		}
	}
	return nil
}

// wireFields reduces a result to the fields that are compared with an API response.
func wireFields(kind string, r model.Result) model.Result {
	o := model.Result{At: r.At, Outcome: r.Outcome, Rejection: r.Rejection, Ended: r.Ended, First: r.First, Session: r.Session,
		SessionDeadline: r.SessionDeadline, Grant: r.Grant}
	o.Grant.Parents, o.Grant.WasCached = nil, false // responses do not have them
	switch {
	case kind == "OpenSession" && o.Outcome == "REJECTED":
		o.First, o.Session, o.SessionDeadline = 0, 0, 0 // the error does not name the session that has the nonce
	case o.Outcome == "REJECTED":
		o.First = 0 // errors are not marked as replays
	case kind == "Release" && o.Outcome == "DONE":
		o.Grant, o.Ended = model.GrantInfo{ID: r.Grant.ID, Depth: r.Grant.Depth}, ""
	case kind == "Renew" && o.Outcome == "DONE":
		o.Grant, o.Ended = model.GrantInfo{}, ""
	}
	return o
}

func before(a, b model.Index) bool {
	return a.Entry < b.Entry || a.Entry == b.Entry && a.Offset < b.Offset
}

func commandKey(c model.Command) string { return fmt.Sprintf("%+v", c) }

// String formats the attempt on one line.
func (a *Attempt) String() string {
	switch a.Status {
	case Completed:
		return fmt.Sprintf("  %s %v..%v %s -> T=%d %s", a.Client, a.Call, a.Return, formatNonZero(a.Command), a.Time, formatNonZero(a.Result))
	case NotDone:
		return fmt.Sprintf("  %s %v..%v %s -> not done", a.Client, a.Call, a.Return, formatNonZero(a.Command))
	case Unknown:
	}
	return fmt.Sprintf("  %s %v..%v %s -> unknown", a.Client, a.Call, a.Return, formatNonZero(a.Command))
}

// String formats the read on one line.
func (r *Read) String() string {
	return fmt.Sprintf("  %s %v..%v read -> %d", r.Client, r.Call, r.Return, r.Index)
}

// formatNonZero formats the non-zero fields of a struct.
func formatNonZero(value any) string {
	v := reflect.ValueOf(value)
	var parts []string
	for i := range v.NumField() {
		if !v.Field(i).IsZero() {
			parts = append(parts, fmt.Sprintf("%s:%+v", v.Type().Field(i).Name, v.Field(i).Interface()))
		}
	}
	return "{" + strings.Join(parts, " ") + "}"
}

// Diff describes the differences between two Effects. It returns "" if they are equal.
func Diff(got, want model.Effects) string {
	if reflect.DeepEqual(got, want) {
		return ""
	}
	var b strings.Builder
	if got.Time != want.Time || got.Backlog != want.Backlog {
		fmt.Fprintf(&b, "- T %d backlog %v\n+ T %d backlog %v\n", got.Time, got.Backlog, want.Time, want.Backlog)
	}
	for i := range max(len(got.Results), len(want.Results)) {
		g, w := nth(got.Results, i), nth(want.Results, i)
		if !reflect.DeepEqual(g, w) {
			fmt.Fprintf(&b, "result %d\n%s", i, diffFields(g, w))
		}
	}
	for i := range max(len(got.Events), len(want.Events)) {
		g, w := nth(got.Events, i), nth(want.Events, i)
		if !reflect.DeepEqual(g, w) {
			fmt.Fprintf(&b, "event %d\n- %s\n+ %s\n", i, formatNonZero(g), formatNonZero(w))
			break
		}
	}
	return b.String()
}

func nth[T any](list []T, i int) (none T) {
	if i < len(list) {
		return list[i]
	}
	return none
}

// diffFields lists the fields that differ between two structs of the same type.
func diffFields(got, want any) string {
	var b strings.Builder
	g, w := reflect.ValueOf(got), reflect.ValueOf(want)
	for i := range g.NumField() {
		if !reflect.DeepEqual(g.Field(i).Interface(), w.Field(i).Interface()) {
			name := g.Type().Field(i).Name
			fmt.Fprintf(&b, "- %s %+v\n+ %s %+v\n", name, g.Field(i).Interface(), name, w.Field(i).Interface())
		}
	}
	return b.String()
}
