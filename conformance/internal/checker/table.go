package checker

import "slices"

// table indexes the held grants by ID and by name and mode. A case may hold thousands of locks, so
// a conflict check must not scan them all.
type table struct {
	grants map[int64]*Grant
	names  map[string]map[string]map[int64]*Grant // by name and mode, implied claims included
}

func newTable() *table {
	return &table{grants: map[int64]*Grant{}, names: map[string]map[string]map[int64]*Grant{}}
}

func (t *table) put(g *Grant) {
	t.grants[g.ID] = g
	for name, mode := range Expand(g.Claims) {
		if t.names[name] == nil {
			t.names[name] = map[string]map[int64]*Grant{}
		}
		if t.names[name][mode] == nil {
			t.names[name][mode] = map[int64]*Grant{}
		}
		t.names[name][mode][g.ID] = g
	}
}

func (t *table) remove(id int64) {
	g := t.grants[id]
	if g == nil {
		return
	}
	delete(t.grants, id)
	for name, mode := range Expand(g.Claims) {
		delete(t.names[name][mode], id)
	}
}

// inheritsToken reports whether g has the token of a parent that is held and covers all of g (HF-5.4).
func (t *table) inheritsToken(g *Grant) bool {
	return slices.ContainsFunc(g.Parents, func(id int64) bool {
		parent := t.grants[id]
		if parent == nil || parent.Token != g.Token {
			return false
		}
		held := Expand(parent.Claims)
		for name, mode := range g.Claims {
			if join(held[name], mode) != held[name] {
				return false
			}
		}
		return true
	})
}

// conflict returns a grant that conflicts with g, other than its parents and those of its owner, and the contested name.
// It skips names whose mode is the same as before, because children of g may hold those.
func (t *table) conflict(g *Grant, before map[string]string) (other *Grant, name string) {
	for name, mode := range Expand(g.Claims) {
		if before[name] == mode {
			continue
		}
		for held, holders := range t.names[name] {
			if compatible[[2]string{mode, held}] {
				continue
			}
			for _, other := range holders {
				sameOwner := other.Session == g.Session && other.Owner == g.Owner
				if !sameOwner && !slices.Contains(g.Parents, other.ID) {
					return other, name
				}
			}
		}
	}
	return nil, ""
}
