package locktable

// This file declares and encodes the state of a sharded cluster.

// storedPlacement is shared with AdmissionState, so it is replaced instead of modified.
type storedPlacement struct {
	entityHeader
	Placement
	arrivedAt uint64 // see AdmissionState.ArrivedAt
}

func (p *storedPlacement) encode(to []byte) []byte {
	e := encoder(to)
	e.kind(recordPlacement)
	e.string(p.Namespace)
	e.uint(p.Generation)
	e.uint(uint64(p.State))
	e.string(p.Home)
	e.uint(p.arrivedAt)
	return e
}

func (d *decoder) placement() *storedPlacement {
	p := &storedPlacement{Placement: Placement{d.string(), d.uint(), PlacementState(d.uint()), d.string()}, arrivedAt: d.uint()}
	d.failed = d.failed || p.State > Away
	return p
}

type storedDirectoryRecord struct {
	entityHeader
	DirectoryRecord
}

func (r *storedDirectoryRecord) encode(to []byte) []byte {
	e := encoder(to)
	e.kind(recordDirectory)
	e.string(r.Key)
	e.string(string(r.Value))
	return e
}

func (d *decoder) directoryRecord() DirectoryRecord {
	return DirectoryRecord{d.string(), []byte(d.borrowString())}
}

func (g *globals) encodeSharding(e *encoder) {
	if s := g.sharding; e.extension(extSharding, s != Sharding{} || g.directoryRevision != 0 || g.apiTokenVersion != 0) {
		e.string(s.Name)
		e.bool(s.IsDirectory)
		e.string(s.DirectoryID)
		e.uint(uint64(s.DirectoryEpoch))
		e.bool(s.Reconciled)
		e.uint(g.directoryRevision)
		e.uint(g.apiTokenVersion)
	}
}

func (g *globals) decodeSharding(d *decoder) {
	if d.extension(extSharding) {
		g.sharding = Sharding{d.string(), d.bool(), d.string(), uint32(d.uint()), d.bool()}
		g.directoryRevision, g.apiTokenVersion = d.uint(), d.uint()
	}
}
