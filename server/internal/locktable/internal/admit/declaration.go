package admit

import (
	"cmp"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// waitersPerDeclaration is the ratio of the limits on declared waiters and on declarations (HF-29.10).
const waitersPerDeclaration = 4

// checkPrevention applies section 29 to a new acquire, and gives spec the declaration to store.
func checkPrevention(st *state.State, spec *GrantSpec, wait lockcmd.Millis, orders *[]lockcmd.LockOrder) *Rejection {
	if wait > 0 && (spec.Owner.Grants.Len > 0 || spec.Parents != nil) {
		if no := checkRanks(st, spec.Owner, spec.Parents, spec.Named, orders); no != nil {
			return no
		}
		if spec.Declaration == nil {
			observeOrder(st, spec.Owner, spec.Parents, spec.Named, orders)
		}
	}
	if spec.Declaration == nil || reentersUndeclaredParent(st, spec) {
		spec.Declaration = nil
		return nil
	}
	if no := resolveDeclaration(st, spec); no != nil {
		return no
	}
	return checkDeclared(st, spec.Owner.Session, spec.Declaration, spec.Expanded)
}

func reentersUndeclaredParent(st *state.State, spec *GrantSpec) bool {
	for g := range st.LiveGrants(spec.Parents) {
		if g.Declaration == nil && g.Covers(spec.Expanded) {
			return true
		}
	}
	return false
}

// resolveDeclaration replaces the declaration in spec with the active one that has its ID, or else with a sorted
// copy that has the policy's numbers of permits.
func resolveDeclaration(st *state.State, spec *GrantSpec) *Rejection {
	s, id := spec.Owner.Session, spec.Declaration.ID
	active, member := s.Job(spec.Declaration), s.NS.Declarations.Owners[spec.Owner].Job
	mixed := member != nil && member != active
	for g := range st.LiveGrants(spec.Parents) {
		mixed = mixed || g.Declaration != nil && g.Declaration.ID != id
	}
	if mixed {
		return because(lockcmd.DeclarationViolated, &lockcmd.Cause{Code: lockcmd.MixedDeclarations})
	}
	claims := lockcmd.SortClaims(spec.Declaration.Claims)
	if active != nil {
		if !slices.EqualFunc(claims, active.Claims, func(c, stored lockcmd.Claim) bool {
			c.Permits = cmp.Or(c.Permits, stored.Permits)
			return c == stored
		}) {
			return because(lockcmd.DeclarationViolated, &lockcmd.Cause{Code: lockcmd.DeclarationIDInUse})
		}
		spec.Declaration = active.Declaration
		return nil
	}
	claims = lockcmd.CloneClaims(claims)
	for i := range claims {
		if c := &claims[i]; c.Take > 0 && c.Permits == 0 {
			c.Permits = cmp.Or(st.Admission.Policy.Resize(s.Namespace, c.Name), st.Admission.Policy.Lock(s.Namespace, c.Name).Permits)
			if c.Take > c.Permits {
				return because(lockcmd.DeclarationViolated, lockcmd.NewCause(lockcmd.DeclaresTooMany, c.Name, int64(c.Take), int64(c.Permits)))
			}
		}
	}
	spec.Declaration = &lockcmd.Declaration{ID: strings.Clone(id), Claims: claims}
	return nil
}

// checkDeclared checks a new request against its declaration and the limits (HF-29.5, HF-29.10).
func checkDeclared(st *state.State, s *state.Session, d *lockcmd.Declaration, expanded []lockcmd.Claim) *Rejection {
	ds, limit := &s.NS.Declarations, st.Tuning.Declarations
	isAvailable := s.Job(d) != nil || ds.Active.Available(s.Principal, limit) > 0
	if st.IsV0() {
		isAvailable = s.Job(d) != nil || len(ds.Jobs) < limit
	}
	j := s.EnsureJob(d)
	defer ds.RemoveIfIdle(j)
	for _, c := range slices.Backward(expanded) { // so that the error has a requested name and not its ancestor
		switch n := j.Need(c.Name); {
		case n == nil || !n.Mode.Covers(c.Mode):
			return because(lockcmd.DeclarationViolated, lockcmd.NewCause(lockcmd.ClaimNotDeclared, c.Name, int64(c.Mode)))
		case c.Take > 0 && (n.Requested+c.Take > n.Take || c.Permits != n.Permits && n.Resource.Resize == 0):
			return because(lockcmd.DeclarationViolated,
				lockcmd.NewCause(lockcmd.PermitsNotDeclared, c.Name, int64(n.Requested+c.Take), int64(c.Permits), int64(n.Take), int64(n.Permits)))
		}
	}
	switch {
	case !isAvailable:
		return because(lockcmd.DeclarationLimit, lockcmd.NewCause(lockcmd.TooManyDeclarations, "", int64(limit)))
	case len(j.Grants)+len(j.Requests) >= limit:
		return because(lockcmd.DeclarationLimit, lockcmd.NewCause(lockcmd.TooManyDeclaredMembers, "", int64(limit)))
	}
	return nil
}

// checkDeclaredWait limits the waiters with a declaration (HF-29.10). Admitted ones count too, because they can be
// deferred after a freeze.
func checkDeclaredWait(st *state.State, r *state.Request) *Rejection {
	if st.IsV0() {
		return checkDeclaredWaitV0(st, r)
	}
	if limit := waitersPerDeclaration * st.Tuning.Declarations; r.Declaration != nil && r.NS.Declarations.Waiters.Available(r.Session.Principal, limit) <= 0 {
		return because(lockcmd.DeclarationLimit, lockcmd.NewCause(lockcmd.TooManyDeclaredWaiters, "", int64(limit)))
	}
	return nil
}

// checkDeclaredWaitV0 limits only the deferred requests.
func checkDeclaredWaitV0(st *state.State, r *state.Request) *Rejection {
	if limit := st.Tuning.Declarations; r.IsDeferred() && len(r.NS.Declarations.Deferred) >= limit {
		return because(lockcmd.DeclarationLimit, lockcmd.NewCause(lockcmd.TooManyDeclaredWaiters, "", int64(limit)))
	}
	return nil
}
