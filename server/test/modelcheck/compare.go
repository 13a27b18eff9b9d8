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
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// pair applies the same batches to a lock table and to the reference model.
type pair struct {
	tuning   lockcmd.Tuning
	table    locktable.Table
	model    *model.Table
	records  records
	backlog  bool // the last batch left a backlog
	mustWait int  // number of acquires that MustWait predicted would block
}

// newPair returns an empty pair. The caller must close its records.
func newPair(tuning lockcmd.Tuning) *pair {
	return &pair{
		tuning: tuning,
		table:  locktable.NewWithTuning(tuning),
		model: model.New(model.Tuning{Work: tuning.BatchWork, PassLimit: tuning.PassLimit, Declarations: tuning.Declarations,
			DedupEntries: tuning.DedupEntries, Deadlocks: 1000, Sessions: tuning.RetainedSessions, Tokens: tuning.Tokens}),
	}
}

// restoreEvery is the number of batches after which the table is restored from its own snapshot.
const restoreEvery = 17

// apply applies a batch to the table and the model. It returns the table's effects and the first
// difference, or "" if they agree.
func (p *pair) apply(b lockcmd.Batch) (fx lockcmd.Effects, difference string) {
	defer func() {
		if r := recover(); r != nil {
			difference = fmt.Sprintf("panic: %v\n%s", r, debug.Stack())
		}
	}()
	batch := model.Batch{Index: b.Index, Stamp: b.Stamp, Version: b.Version}
	for _, c := range b.Commands {
		batch.Commands = append(batch.Commands, ToModel(c))
	}
	predicted := p.predictsWait(b)
	fx = p.table.Apply(b)
	p.backlog = fx.Backlog
	if predicted {
		p.mustWait++
		if difference := checkWaited(b, fx); difference != "" {
			return fx, difference
		}
	}
	want := p.model.Apply(batch)
	difference = diffEffects(fx, want)
	if difference != "" {
		return fx, difference
	}
	if got, want := observable(view.Dump(p.table)), dumpModel(p.model); got != want {
		return fx, "state differs (- table, + model):\n" + lineDiff(got, want)
	}
	if difference := p.diffViews(b.Index, fx.Backlog); difference != "" {
		return fx, difference
	}
	if err := invariant.Check(p.table); err != nil {
		return fx, "invariant violated: " + err.Error()
	}
	if difference := p.diffRecords(b, fx, batch.Commands, want); difference != "" {
		return fx, difference
	}
	if b.Index%restoreEvery == 0 {
		return fx, p.restore()
	}
	return fx, ""
}

// predictsWait reports whether MustWait holds for the batch's first command. It returns false if
// expiry or backlog processing could free the lock first.
func (p *pair) predictsWait(b lockcmd.Batch) bool {
	if p.backlog || len(b.Commands) == 0 || b.Stamp > p.table.Time() {
		return false
	}
	c, ok := b.Commands[0].(*lockcmd.Acquire)
	return ok && p.table.MustWait(c)
}

// checkWaited describes the failure if a command that was predicted to block was granted
// immediately. Deduplicated results and grants caused by deadlock resolution are allowed.
func checkWaited(b lockcmd.Batch, fx lockcmd.Effects) string {
	r := fx.Results[0]
	if r.Outcome != lockcmd.Granted || r.First != 0 {
		return ""
	}
	for _, e := range fx.Events {
		if e.Kind == lockcmd.EventDeadlock {
			return ""
		}
	}
	return fmt.Sprintf("acquire was granted although MustWait returned true: %+v", b.Commands[0])
}

// restore replaces the table with one restored from its snapshot, and describes any failure.
func (p *pair) restore() string {
	restored, err := snapshotAndRestore(p.table, p.tuning)
	switch {
	case err != nil:
		return "restore: " + err.Error()
	case restored.Hash() != p.table.Hash():
		return "state hash changed after restore:\n" + lineDiff(view.Dump(p.table), view.Dump(restored))
	case invariant.Check(restored) != nil:
		return "invariant violated after restore: " + invariant.Check(restored).Error()
	}
	if err := checkExport(restored); err != nil {
		return "export: " + err.Error()
	}
	p.table = restored
	return ""
}

// diffEffects compares the table's effects for a batch with the model's.
func diffEffects(got lockcmd.Effects, want model.Effects) string {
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
			fmt.Fprintf(&b, "result %d: %s", i, diffFields(g, w))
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
			fmt.Fprintf(&b, "event %d (%s, %s): %s", i, g.Kind, w.Kind, diffFields(g, w))
			break
		}
	}
	return b.String()
}

// diffFields lists the fields that differ between two structs of the same type.
func diffFields(got, want any) string {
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

// observable strips the outcomes of decided waits from a dump. Clients cannot observe them until
// they are delivered.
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
		return "lines differ only in order:\n" + got + "\n" + want
	}
	return b.String()
}

func snapshotAndRestore(t locktable.Table, tuning lockcmd.Tuning) (locktable.Table, error) {
	all, err := t.Snapshot().ReadAll()
	if err != nil {
		return nil, err
	}
	return locktable.RestoreWithTuning(tuning, bytes.NewReader(all))
}
