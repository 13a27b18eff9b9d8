package locktable

// Grants get their ids in order, and most of those that anybody names are young. The low bits of an
// id are its place in Table.latest, without a hash, and grants that were made together are beside each
// other there. One that is held for so long that its place comes round again goes into the index.

const latestGrants = 1 << 14

func (t *Table) latestAt(id GrantID) *grantRef { return &t.latest[uint64(id)%latestGrants] }

// grant finds a grant that lives, nil if there is none.
func (t *Table) grant(id GrantID) *grant {
	if id == 0 { // as of all waits that convert nothing
		return nil
	}
	if n := *t.latestAt(id); n != 0 {
		if g := t.es.grants.at(n); g.id == id {
			return g
		}
	}
	n := t.grantIndex.find(grantHash(id), func(n uint32) bool { return t.es.grants.at(grantRef(n)).id == id })
	if n == 0 {
		return nil
	}
	return t.es.grants.at(grantRef(n))
}

// indexGrant makes a grant one that is found.
func (t *Table) indexGrant(g *grant) {
	if t.isOld(g.id) { // as most of a snapshot are
		t.grantIndex.add(grantHash(g.id), g.place)
		return
	}
	place := t.latestAt(g.id)
	if old := *place; old != 0 {
		t.grantIndex.add(grantHash(t.es.grants.at(old).id), uint32(old))
	}
	*place = grantRef(g.place)
}

func (t *Table) unindexGrant(g *grant) {
	if place := t.latestAt(g.id); *place == grantRef(g.place) {
		*place = 0
	} else {
		t.grantIndex.remove(grantHash(g.id), g.place)
	}
}

// grantsTogether grants that were made one after the other share a bucket of the index, and differ in their tags. If more
// did, too many buckets would be full.
const grantsTogether = 4

func grantHash(id GrantID) uint32 {
	return hashNumbers(uint64(id)/grantsTogether, 0) ^ uint32(id)%grantsTogether<<tagShift
}
