package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

// This file declares and encodes the state of a sharded cluster.

// storedPlacement is the entity of a placement. It is replaced instead of modified.
type storedPlacement struct {
	entityHeader
	lockcmd.Placement
	arrivedAt uint64 // see AdmissionState.ArrivedAt

	// The progress of lockcmd.ImportTombstones. The next placement resets it.
	importGeneration uint64
	importedPages    uint32
}

func (p *storedPlacement) encode(to []byte) []byte {
	e := encoder{to}
	e.kind(recordPlacement)
	e.Text(p.Namespace)
	e.Uint(p.Generation)
	e.Uint(uint64(p.State))
	e.Text(p.Home)
	e.Uint(p.arrivedAt)
	e.Uint(p.importGeneration)
	e.Uint(uint64(p.importedPages))
	return e.Encoder
}

func (d *decoder) placement() *storedPlacement {
	p := &storedPlacement{Placement: lockcmd.Placement{Namespace: d.Text(), Generation: d.Uint(), State: lockcmd.PlacementState(d.Uint()), Home: d.Text()}, arrivedAt: d.Uint()}
	if d.v0 {
		p.State = swapStateV0(p.State)
	} else {
		p.importGeneration, p.importedPages = d.Uint(), uint32(d.Uint())
	}
	d.FailIf(p.State > lockcmd.Away)
	return p
}

func (g *globals) encodeSharding(e *encoder) {
	if s := g.sharding; e.extension(extSharding, s != lockcmd.Sharding{} || g.directoryRevision != 0 || g.apiTokenVersion != 0) {
		e.Text(s.Name)
		e.Bool(s.IsDirectory)
		e.Text(s.DirectoryID)
		e.Uint(uint64(s.DirectoryEpoch))
		e.Bool(s.Reconciled)
		e.Uint(g.directoryRevision)
		e.Uint(g.apiTokenVersion)
	}
}

func (g *globals) decodeSharding(d *decoder) {
	if d.extension(extSharding) {
		g.sharding = lockcmd.Sharding{Name: d.Text(), IsDirectory: d.Bool(), DirectoryID: d.Text(), DirectoryEpoch: uint32(d.Uint()), Reconciled: d.Bool()}
		g.directoryRevision, g.apiTokenVersion = d.Uint(), d.Uint()
	}
}
