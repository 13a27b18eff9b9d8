package modelcheck

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/conformance/model"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// moves is the generator's state for the commands of HF-30.
type moves struct {
	percent    int // of all commands
	guard      lockcmd.IncarnationGuard
	generation uint64
	namespace  string
	remaining  []lockcmd.PlacementState // of the current move
}

// move generates the next step of a move, which always ends with the namespace in service again.
func (g *generator) move() lockcmd.Command {
	m := &g.moves
	guard, floor := m.guard, uint64(g.IntN(500))
	if g.chance(5) {
		guard.DirectoryEpoch++
	}
	switch n := g.IntN(100); {
	case m.generation == 0 || n < 3:
		m.generation++
		return &lockcmd.EnableSharding{Name: "east", IsDirectory: g.chance(90)}
	case n < 6:
		return &lockcmd.AttachDirectory{Guard: guard, DirectoryID: "d", DirectoryEpoch: uint32(g.IntN(3))}
	case n < 15:
		return &lockcmd.Reconcile{Guard: guard, TokenFloor: floor}
	case len(m.remaining) == 0:
		m.namespace = pick(g, []string{"default", "default", "other"})
		for state := lockcmd.Draining; state <= lockcmd.Away; state++ {
			if g.chance(90 - 12*int(state)) {
				m.remaining = append(m.remaining, state)
			}
		}
		m.remaining = append(m.remaining, lockcmd.Serving)
	}
	p := lockcmd.Placement{Namespace: m.namespace, Generation: m.generation, State: m.remaining[0]}
	if g.chance(10) { // delayed
		p.Generation--
	} else {
		m.remaining = m.remaining[1:]
		if p.State == lockcmd.Serving {
			m.generation++
			p.Generation++
		}
	}
	return &lockcmd.SetPlacement{Guard: guard, Placement: p, TokenFloor: floor}
}

// observe follows the table's guard.
func (m *moves) observe(command lockcmd.Command, outcome lockcmd.Outcome) {
	if c, ok := command.(*lockcmd.Recover); ok && outcome == lockcmd.Done {
		m.guard.Epoch = c.Epoch
	}
	if c, ok := command.(*lockcmd.AttachDirectory); ok && outcome == lockcmd.Done {
		m.guard.DirectoryID, m.guard.DirectoryEpoch = c.DirectoryID, c.DirectoryEpoch
	}
}

func guardedCommand(kind string, f lockcmd.IncarnationGuard, floor uint64) model.Command {
	return model.Command{Kind: kind, Sharding: &model.ShardingArguments{
		Epoch: f.Epoch, Directory: model.Incarnation{ID: f.DirectoryID, Epoch: f.DirectoryEpoch}, TokenFloor: int64(floor),
	}}
}

func dumpPlacements(b *strings.Builder, m *model.Table) {
	if s := m.Sharding; s.Name != "" {
		fmt.Fprintf(b, "sharding %s directory=%v attached=%s,%d reconciled=%v\n", s.Name, s.IsDirectory, s.Directory.ID, s.Directory.Epoch, s.Reconciled)
	}
	for _, namespace := range slices.Sorted(maps.Keys(m.Placements)) {
		fmt.Fprintf(b, "placement %s %d %s\n", namespace, m.Placements[namespace].Generation, m.Placements[namespace].State)
	}
}

// checkExport verifies that a new member accepts the settings of any state, with all tombstones and freezes
// (HF-30.7).
func checkExport(source locktable.Table) error {
	const namespace = "default"
	commands := []lockcmd.Command{&lockcmd.EnableSharding{Name: "west"}}
	for page := source.ExportTombstones(namespace, 0, 100); page.Data != nil; page = source.ExportTombstones(namespace, page.Last, 100) {
		commands = append(commands, &lockcmd.ImportTombstones{Namespace: namespace, Generation: 1, Index: uint32(len(commands) - 1), Page: page.Data})
	}
	commands = append(commands, &lockcmd.SetPlacement{
		Placement: lockcmd.Placement{Namespace: namespace, Generation: 1}, Settings: source.ExportSettings(namespace),
	})
	target := locktable.New()
	target.Apply(lockcmd.Batch{Index: 1, Commands: []lockcmd.Command{&lockcmd.SetSemantics{Version: source.SemanticsVersion()}}})
	for _, result := range target.Apply(lockcmd.Batch{Index: 2, Version: source.SemanticsVersion(), Commands: commands}).Results {
		if result.Outcome != lockcmd.Done {
			return fmt.Errorf("the import was refused: %w", result.Err)
		}
	}
	got, gotErr := target.CheckExport(namespace, false)
	want, wantErr := source.CheckExport(namespace, false)
	if got != want || len(view.Freezes(target, namespace)) != len(view.Freezes(source, namespace)) {
		return fmt.Errorf("imported %d of %d bytes of tombstones and the freezes %v", got, want, view.Freezes(target, namespace))
	}
	return errors.Join(gotErr, wantErr, invariant.Check(target))
}
