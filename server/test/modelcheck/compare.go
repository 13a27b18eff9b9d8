package modelcheck

import (
	"bytes"
	"fmt"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/conformance/model"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// pair is a table and a model that are given the same batches.
type pair struct {
	tuning   locktable.Tuning
	table    *locktable.Table
	model    *model.Table
	backlog  bool // the last batch left work over
	mustWait int  // acquires of which the table foretold that they would
}

func newPair(tuning locktable.Tuning) *pair {
	return &pair{
		tuning: tuning,
		table:  locktable.NewWithTuning(tuning),
		model: model.New(model.Tuning{Work: tuning.BatchWork, PassLimit: tuning.PassLimit,
			DedupEntries: tuning.DedupEntries, Deadlocks: 1000, Sessions: tuning.RetainedSessions}),
	}
}

// restoreEvery is how often the table is replaced by one restored from its snapshot.
const restoreEvery = 17

// apply gives a batch to both, and tells how they differ, if they do.
func (p *pair) apply(b locktable.Batch) (fx locktable.Effects, difference string) {
	defer func() {
		if r := recover(); r != nil {
			difference = fmt.Sprintf("panic: %v\n%s", r, debug.Stack())
		}
	}()
	batch := model.Batch{Index: b.Index, Stamp: b.Stamp}
	for _, c := range b.Commands {
		batch.Commands = append(batch.Commands, ToModel(c))
	}
	foretold := p.foretold(b)
	fx = p.table.Apply(b)
	p.backlog = fx.Backlog
	if foretold {
		p.mustWait++
		if difference := hasNotWaited(b, fx); difference != "" {
			return fx, difference
		}
	}
	want := p.model.Apply(batch)
	if difference = differ(fx, want); difference != "" {
		return fx, difference
	}
	if got, want := observable(p.table.Dump()), describe(p.model); got != want {
		return fx, "state differs (- table, + model):\n" + lineDiff(got, want)
	}
	if difference := p.viewsDiffer(b.Index, fx.Backlog); difference != "" {
		return fx, difference
	}
	if err := p.table.CheckInvariants(); err != nil {
		return fx, "check: " + err.Error()
	}
	if b.Index%restoreEvery == 0 {
		return fx, p.restore()
	}
	return fx, ""
}

// foretold tells whether the table says that the first command of a batch will wait, and nothing that
// the batch does before it can change that.
func (p *pair) foretold(b locktable.Batch) bool {
	if p.backlog || len(b.Commands) == 0 || b.Stamp > p.table.Time() {
		return false
	}
	c, ok := b.Commands[0].(*locktable.Acquire)
	return ok && p.table.MustWait(c)
}

// hasNotWaited says so if a batch granted its first command at once, although others stood in its way.
// That a deadlock frees the way is what waiting may lead to, and a retry is told what once was.
func hasNotWaited(b locktable.Batch, fx locktable.Effects) string {
	r := fx.Results[0]
	if r.Outcome != locktable.Granted || r.First != 0 {
		return ""
	}
	for _, e := range fx.Events {
		if e.Kind == locktable.EventDeadlock {
			return ""
		}
	}
	return fmt.Sprintf("an acquire that had to wait was granted: %+v", b.Commands[0])
}

// restore puts a table restored from the snapshot in the place of the table.
func (p *pair) restore() string {
	restored, err := snapshotAndRestore(p.table, p.tuning)
	switch {
	case err != nil:
		return "restore: " + err.Error()
	case restored.Hash() != p.table.Hash():
		return "a restored table has another hash:\n" + lineDiff(p.table.Dump(), restored.Dump())
	case restored.CheckInvariants() != nil:
		return "check of a restored table: " + restored.CheckInvariants().Error()
	}
	p.table = restored
	return ""
}

// differ compares what a batch did in the table with what it did in the model.
func differ(got locktable.Effects, want model.Effects) string {
	var b strings.Builder
	if got.Time != want.Time {
		fmt.Fprintf(&b, "T: table %d, model %d\n", got.Time, want.Time)
	}
	if got.Backlog != want.Backlog {
		fmt.Fprintf(&b, "backlog: table %v, model %v\n", got.Backlog, want.Backlog)
	}
	for i := range max(len(got.Results), len(want.Results)) {
		var g, w model.Result
		if i < len(got.Results) {
			g = FromResult(got.Results[i])
		}
		if i < len(want.Results) {
			w = want.Results[i]
		}
		if !reflect.DeepEqual(g, w) {
			fmt.Fprintf(&b, "result %d: %s", i, fields(g, w))
		}
	}
	for i := range max(len(got.Events), len(want.Events)) {
		var g, w model.Event
		if i < len(got.Events) {
			g = fromEvent(got.Events[i])
		}
		if i < len(want.Events) {
			w = want.Events[i]
		}
		if !reflect.DeepEqual(g, w) {
			fmt.Fprintf(&b, "event %d (%s, %s): %s", i, g.Kind, w.Kind, fields(g, w))
			break
		}
	}
	return b.String()
}

// fields lists the fields in which two values of one type differ.
func fields(got, want any) string {
	var b strings.Builder
	g, w := reflect.ValueOf(got), reflect.ValueOf(want)
	for i := range g.NumField() {
		if f := g.Type().Field(i); !reflect.DeepEqual(g.Field(i).Interface(), w.Field(i).Interface()) {
			fmt.Fprintf(&b, "\n   %s: table %+v\n   %*s  model %+v", f.Name, g.Field(i).Interface(),
				len(f.Name), "", w.Field(i).Interface())
		}
	}
	return b.String() + "\n"
}

// observable takes from a dump what nobody can see: the outcome of a decided wait before it is told.
func observable(dump string) string {
	lines := strings.Split(dump, "\n")
	for i, line := range lines {
		if strings.HasPrefix(line, "decided ") {
			lines[i] = line[:strings.Index(line, " outcome=")]
		}
	}
	return strings.Join(lines, "\n")
}

func lineDiff(got, want string) string {
	g, w := strings.Split(got, "\n"), strings.Split(want, "\n")
	var b strings.Builder
	for _, line := range g {
		if !slices.Contains(w, line) {
			fmt.Fprintln(&b, " - ", line)
		}
	}
	for _, line := range w {
		if !slices.Contains(g, line) {
			fmt.Fprintln(&b, " + ", line)
		}
	}
	if b.Len() == 0 {
		return "the same lines in another order:\n" + got + "\n" + want
	}
	return b.String()
}

func snapshotAndRestore(t *locktable.Table, tuning locktable.Tuning) (*locktable.Table, error) {
	all, err := t.Snapshot().ReadAll()
	if err != nil {
		return nil, err
	}
	return locktable.RestoreWithTuning(tuning, bytes.NewReader(all))
}
