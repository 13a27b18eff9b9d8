package invariant

import (
	"fmt"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// checkDeclarations verifies that the jobs match the grants and requests, and stay within their declared
// claims (HF-29.5).
func checkDeclarations(st *state.State) error {
	members := map[*state.Job]int{}
	for _, g := range st.GrantsByID() {
		if g.Declaration != nil {
			members[g.Session().Job(g.Declaration)]++
		}
	}
	for _, ns := range st.Namespaces {
		deferred := 0
		for r := ns.Order.First; r != nil; r = r.Order.Next {
			if r.Declaration != nil {
				members[r.Session.Job(r.Declaration)]++
			}
			if r.IsDeferred() {
				deferred++
			}
		}
		if deferred != len(ns.Declarations.Deferred) || ns.Declarations.Due || ns.Declarations.Active.Total != len(ns.Declarations.Jobs) {
			return fmt.Errorf("the %d deferred requests of namespace %s are not listed", deferred, ns.Name)
		}
		if err := checkJobs(&ns.Declarations, members); err != nil {
			return err
		}
	}
	if members[nil] > 0 {
		return fmt.Errorf("%d grants and requests have an inactive declaration", members[nil])
	}
	return nil
}

// recountedNeeds derives the job's needs from all of its members.
func recountedNeeds(j *state.Job) []state.Need {
	var want state.Job
	for _, n := range j.Needs {
		want.Needs = append(want.Needs, state.Need{Claim: n.Claim, Resource: n.Resource})
	}
	add := func(named []lockcmd.Claim, suspended bool) {
		for _, c := range lockcmd.ExpandClaims(nil, named) {
			if n := want.Need(c.Name); n != nil {
				n.Requested += c.Take
				if !suspended {
					n.Held = n.Held.SumClaims(c)
					n.Modes[c.Mode]++
				}
			}
		}
	}
	for _, g := range j.Grants {
		add(g.NamedClaims(nil), false)
	}
	for _, r := range j.Requests {
		add(r.Named, r.IsSuspended())
	}
	return want.Needs
}

func checkJobs(ds *state.Declarations, members map[*state.Job]int) error {
	for _, j := range ds.Jobs {
		if members[j] == 0 || members[j] != len(j.Grants)+len(j.Requests) || !slices.Equal(recountedNeeds(j), j.Needs) {
			return fmt.Errorf("declaration %q does not match its %d members", j.ID, members[j])
		}
	}
	for name, res := range ds.Resources {
		var want state.Resource
		for j, n := range res.Needs {
			if !n.Mode.Covers(n.Held.Mode) || n.Requested > n.Take {
				return fmt.Errorf("declaration %q exceeds its claim on %s", j.ID, name)
			}
			want.Modes[n.Held.Mode]++
			want.Taken += int64(n.Held.Take)
		}
		want.Modes[lockcmd.None] = 0
		if len(res.Needs) == 0 || want.Modes != res.Modes || want.Taken != res.Taken {
			return fmt.Errorf("the allocations of %s are miscounted", name)
		}
	}
	return nil
}
