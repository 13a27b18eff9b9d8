package locktable

import (
	"cmp"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// waitersPerDeclaration is the ratio of the limits on declared waiters and on declarations (HF-29.10).
const waitersPerDeclaration = 4

func (e *encoder) declaration(d *lockcmd.Declaration) {
	e.Text(d.ID)
	encodeList(e, lockcmd.SortClaims(d.Claims), func(e *encoder, c lockcmd.Claim) {
		e.Text(c.Name)
		e.Uint(uint64(c.Mode))
		e.Uint(uint64(c.Permits))
		e.Uint(uint64(c.Take))
	})
}

func (d *decoder) declaration() *lockcmd.Declaration {
	return &lockcmd.Declaration{ID: d.Text(), Claims: decodeList(d, func(d *decoder) lockcmd.Claim {
		return lockcmd.Claim{Name: d.Text(), Mode: d.mode(), Permits: uint32(d.Uint()), Take: uint32(d.Uint())}
	})}
}

// checkPrevention applies section 29 to a new acquire. If it returns false, it has rejected the command.
// Otherwise spec has the declaration to store.
func (t *Table) checkPrevention(spec *grantSpec, wait lockcmd.Millis) bool {
	if wait > 0 && (spec.owner.grants.Len > 0 || spec.parents != nil) {
		if !t.checkRanks(spec.owner, spec.parents, spec.named) {
			return false
		}
		if spec.Declaration == nil {
			t.observeOrder(spec.owner, spec.parents, spec.named)
		}
	}
	if spec.Declaration == nil || t.reentersUndeclaredParent(spec) {
		spec.Declaration = nil
		return true
	}
	spec.Declaration = t.resolveDeclaration(spec)
	if spec.Declaration == nil {
		return false
	}
	return t.checkDeclared(spec.owner.session, spec.Declaration, spec.expanded)
}

// checkUpgradePrevention is checkPrevention for an upgrade, which has the declaration of its grant.
func (t *Table) checkUpgradePrevention(r *request, wait lockcmd.Millis) bool {
	if wait > 0 && !t.checkRanks(r.owner, r.parents, r.named) {
		return false
	}
	r.Declaration = r.grant.Declaration
	if r.Declaration == nil {
		return true
	}
	return t.checkDeclared(r.session, r.Declaration, lockcmd.ExpandClaims(nil, r.named))
}

func (t *Table) reentersUndeclaredParent(spec *grantSpec) bool {
	for g := range t.liveGrants(spec.parents) {
		if g.Declaration == nil && g.covers(spec.expanded) {
			return true
		}
	}
	return false
}

// resolveDeclaration returns the active declaration with the acquire's ID, or else a sorted copy of the
// acquire's own with the policy's numbers of permits. It returns nil if it has rejected the command.
func (t *Table) resolveDeclaration(spec *grantSpec) *lockcmd.Declaration {
	s, id := spec.owner.session, spec.Declaration.ID
	active, member := s.job(spec.Declaration), s.ns.declarations.owners[spec.owner].job
	mixed := member != nil && member != active
	for g := range t.liveGrants(spec.parents) {
		mixed = mixed || g.Declaration != nil && g.Declaration.ID != id
	}
	if mixed {
		t.rejectBecause(lockcmd.DeclarationViolated, &lockcmd.Cause{Code: lockcmd.MixedDeclarations})
		return nil
	}
	claims := lockcmd.SortClaims(spec.Declaration.Claims)
	if active != nil {
		if !slices.EqualFunc(claims, active.Claims, func(c, stored lockcmd.Claim) bool {
			c.Permits = cmp.Or(c.Permits, stored.Permits)
			return c == stored
		}) {
			t.rejectBecause(lockcmd.DeclarationViolated, &lockcmd.Cause{Code: lockcmd.DeclarationIDInUse})
			return nil
		}
		return active.Declaration
	}
	claims = lockcmd.CloneClaims(claims)
	for i := range claims {
		if c := &claims[i]; c.Take > 0 && c.Permits == 0 {
			c.Permits = t.admission.Policy.Lock(s.namespace, c.Name).Permits
			if c.Take > c.Permits {
				t.rejectBecause(lockcmd.DeclarationViolated, lockcmd.NewCause(lockcmd.DeclaresTooMany, c.Name, int64(c.Take), int64(c.Permits)))
				return nil
			}
		}
	}
	return &lockcmd.Declaration{ID: strings.Clone(id), Claims: claims}
}

// checkDeclared checks a new request against its declaration and the limits (HF-29.5, HF-29.10).
func (t *Table) checkDeclared(s *session, d *lockcmd.Declaration, expanded []lockcmd.Claim) bool {
	ds, limit := &s.ns.declarations, t.tuning.Declarations
	isAvailable := s.job(d) != nil || ds.active.available(s.principal, limit) > 0
	if t.isV0() {
		isAvailable = s.job(d) != nil || len(ds.jobs) < limit
	}
	j := s.ensureJob(d)
	defer ds.removeIfIdle(j)
	for _, c := range slices.Backward(expanded) { // so that the error has a requested name and not its ancestor
		switch n := j.need(c.Name); {
		case n == nil || !n.Mode.Covers(c.Mode):
			t.rejectBecause(lockcmd.DeclarationViolated, lockcmd.NewCause(lockcmd.ClaimNotDeclared, c.Name, int64(c.Mode)))
			return false
		case c.Take > 0 && (n.requested+c.Take > n.Take || c.Permits != n.Permits):
			t.rejectBecause(lockcmd.DeclarationViolated,
				lockcmd.NewCause(lockcmd.PermitsNotDeclared, c.Name, int64(n.requested+c.Take), int64(c.Permits), int64(n.Take), int64(n.Permits)))
			return false
		}
	}
	switch {
	case !isAvailable:
		t.rejectBecause(lockcmd.DeclarationLimit, lockcmd.NewCause(lockcmd.TooManyDeclarations, "", int64(limit)))
	case len(j.grants)+len(j.requests) >= limit:
		t.rejectBecause(lockcmd.DeclarationLimit, lockcmd.NewCause(lockcmd.TooManyDeclaredMembers, "", int64(limit)))
	default:
		return true
	}
	return false
}

// checkDeclaredWait rejects the command and returns false if the namespace has too many waiters with a
// declaration (HF-29.10). Admitted ones count too, because they can be deferred after a freeze.
func (t *Table) checkDeclaredWait(r *request) bool {
	if t.isV0() {
		return t.checkDeclaredWaitV0(r)
	}
	if limit := waitersPerDeclaration * t.tuning.Declarations; r.Declaration != nil && r.ns.declarations.waiters.available(r.session.principal, limit) <= 0 {
		t.rejectBecause(lockcmd.DeclarationLimit, lockcmd.NewCause(lockcmd.TooManyDeclaredWaiters, "", int64(limit)))
		return false
	}
	return true
}
