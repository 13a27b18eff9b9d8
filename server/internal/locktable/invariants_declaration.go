package locktable

import (
	"fmt"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// checkDeclarations verifies that the jobs match the grants and requests, and stay within their declared
// claims (HF-29.5).
func (t *Table) checkDeclarations() error {
	members := map[*job]int{}
	for _, g := range t.grantsByID() {
		if g.Declaration != nil {
			members[g.session().job(g.Declaration)]++
		}
	}
	for _, ns := range t.namespaces {
		deferred := 0
		for r := ns.order.First; r != nil; r = r.order.Next {
			if r.Declaration != nil {
				members[r.session.job(r.Declaration)]++
			}
			if r.isDeferred() {
				deferred++
			}
		}
		if deferred != len(ns.declarations.deferred) || ns.declarations.due || ns.declarations.active.total != len(ns.declarations.jobs) {
			return fmt.Errorf("the %d deferred requests of namespace %s are not listed", deferred, ns.name)
		}
		if err := ns.declarations.check(members); err != nil {
			return err
		}
	}
	if members[nil] > 0 {
		return fmt.Errorf("%d grants and requests have an inactive declaration", members[nil])
	}
	return nil
}

func (ds *declarations) check(members map[*job]int) error {
	for _, j := range ds.jobs {
		if members[j] == 0 || members[j] != len(j.grants)+len(j.requests) || !slices.Equal(j.recountedNeeds(), j.needs) {
			return fmt.Errorf("declaration %q does not match its %d members", j.ID, members[j])
		}
	}
	for name, res := range ds.resources {
		var want resource
		for j, n := range res.needs {
			if !n.Mode.Covers(n.held.Mode) || n.requested > n.Take {
				return fmt.Errorf("declaration %q exceeds its claim on %s", j.ID, name)
			}
			want.modes[n.held.Mode]++
			want.taken += int64(n.held.Take)
		}
		want.modes[lockcmd.None] = 0
		if len(res.needs) == 0 || want.modes != res.modes || want.taken != res.taken {
			return fmt.Errorf("the allocations of %s are miscounted", name)
		}
	}
	return nil
}

// recountedNeeds derives the job's needs from all of its members.
func (j *job) recountedNeeds() []need {
	var want job
	for _, n := range j.needs {
		want.needs = append(want.needs, need{Claim: n.Claim, resource: n.resource})
	}
	add := func(named []lockcmd.Claim, suspended bool) {
		for _, c := range lockcmd.ExpandClaims(nil, named) {
			if n := want.need(c.Name); n != nil {
				n.requested += c.Take
				if !suspended {
					n.held = n.held.SumClaims(c)
					n.modes[c.Mode]++
				}
			}
		}
	}
	for _, g := range j.grants {
		add(g.namedClaims(nil), false)
	}
	for _, r := range j.requests {
		add(r.named, r.isSuspended())
	}
	return want.needs
}
