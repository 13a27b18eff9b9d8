package logcodec

import (
	logv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/log/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

func (e *encoder) guard(f lockcmd.IncarnationGuard) *logv1.Fence {
	return &logv1.Fence{Epoch: f.Epoch, DirectoryId: e.str(f.DirectoryID), DirectoryEpoch: f.DirectoryEpoch}
}

func (d *Decoder) guard(m *logv1.Fence) lockcmd.IncarnationGuard {
	return lockcmd.IncarnationGuard{Epoch: m.GetEpoch(), DirectoryID: d.str(m.GetDirectoryId()), DirectoryEpoch: m.GetDirectoryEpoch()}
}

func (e *encoder) setPlacement(c *lockcmd.SetPlacement) *logv1.SetPlacement {
	p := c.Placement
	return &logv1.SetPlacement{
		Fence: e.guard(c.Guard), TokenFloor: c.TokenFloor, Settings: c.Settings, MayDecline: c.MayDecline,
		Namespace: e.str(p.Namespace), Generation: p.Generation, State: uint32(p.State), Home: e.str(p.Home),
	}
}

func (d *Decoder) setPlacement(m *logv1.SetPlacement) *lockcmd.SetPlacement {
	return &lockcmd.SetPlacement{
		Guard: d.guard(m.Fence), TokenFloor: m.TokenFloor, Settings: m.Settings, MayDecline: m.MayDecline,
		Placement: lockcmd.Placement{
			Namespace: d.str(m.Namespace), Generation: m.Generation, State: lockcmd.PlacementState(m.State), Home: d.str(m.Home),
		},
	}
}

func (e *encoder) importTombstones(c *lockcmd.ImportTombstones) *logv1.ImportTombstones {
	return &logv1.ImportTombstones{
		Fence: e.guard(c.Guard), Namespace: e.str(c.Namespace), Generation: c.Generation, Index: c.Index, AgeMs: c.Age, Page: c.Page, Imposed: c.Imposed,
	}
}

func (d *Decoder) importTombstones(m *logv1.ImportTombstones) *lockcmd.ImportTombstones {
	return &lockcmd.ImportTombstones{
		Guard: d.guard(m.Fence), Namespace: d.str(m.Namespace), Generation: m.Generation, Index: m.Index, Age: m.AgeMs, Page: m.Page, Imposed: m.Imposed,
	}
}

func (e *encoder) updateDirectory(c *lockcmd.UpdateDirectory) *logv1.UpdateDirectory {
	m := &logv1.UpdateDirectory{ExpectedRevision: c.ExpectedRevision}
	for _, r := range c.Records {
		m.Records = append(m.Records, &logv1.DirectoryRecord{Key: e.str(r.Key), Value: r.Value})
	}
	return m
}

func (d *Decoder) updateDirectory(m *logv1.UpdateDirectory) *lockcmd.UpdateDirectory {
	c := &lockcmd.UpdateDirectory{ExpectedRevision: m.ExpectedRevision}
	for _, r := range m.Records {
		c.Records = append(c.Records, catalog.DirectoryRecord{Key: d.str(r.Key), Value: r.Value})
	}
	return c
}
