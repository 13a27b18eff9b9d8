package locktable

import (
	"cmp"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// rejectViolation rejects the command and returns true if there is a violation of a lock policy (HF-28.6).
func (t *Table) rejectViolation(violation *lockcmd.Cause) bool {
	if violation != nil {
		t.rejectBecause(lockcmd.PolicyViolated, violation)
	}
	return violation != nil
}

// lockSettings returns the settings of a named claim. A subtree lock also holds the names below it, so it is
// subject to their max_hold (HF-28.5).
func (t *Table) lockSettings(namespace string, c lockcmd.Claim) policy.LockSettings {
	t.meter.add(lookupSteps * lockcmd.Segments([]lockcmd.Claim{c}))
	s := t.admission.Policy.Lock(namespace, c.Name)
	if c.Mode.Covers(lockcmd.S) && !t.isV0() {
		s.MaxHold = lockcmd.EarlierDeadline(s.MaxHold, t.admission.Policy.MaxHoldBelow(namespace, c.Name))
	}
	return s
}

// upgradeViolation rules out an upgrade to a subtree lock with a shorter max_hold. The grant's deadline cannot
// be advanced instead, because its holder relies on it (HF-2.6).
func (t *Table) upgradeViolation(namespace string, from, to lockcmd.Claim) *lockcmd.Cause {
	if limit := t.lockSettings(namespace, to).MaxHold; limit != t.lockSettings(namespace, from).MaxHold {
		return lockcmd.NewCause(lockcmd.UpgradeNotAllowed, to.Name, 0, limit)
	}
	return nil
}

// applyLockPolicies checks the options of a new grant and fills in their defaults. It returns false if it
// has rejected the command.
func (t *Table) applyLockPolicies(s *session, named []lockcmd.Claim, o *lockcmd.GrantOptions) bool {
	if t.rejectViolation(t.firstViolation(s, named, o, true)) {
		return false
	}
	var minHold, maxHold, lockDelay lockcmd.Millis
	for _, c := range named {
		p := t.lockSettings(s.namespace, c)
		minHold, maxHold, lockDelay = max(minHold, p.MinHold), lockcmd.EarlierDeadline(maxHold, p.MaxHold), max(lockDelay, p.LockDelay)
	}
	o.MinHold = cmp.Or(o.MinHold, min(minHold, cmp.Or(maxHold, minHold)))
	o.MaxHold, o.LockDelay = cmp.Or(o.MaxHold, maxHold), cmp.Or(o.LockDelay, lockDelay)
	return true
}

func (t *Table) firstViolation(s *session, named []lockcmd.Claim, o *lockcmd.GrantOptions, checkTTL bool) *lockcmd.Cause {
	code, ttl := lockcmd.TTLNotAllowed, s.ttl
	if o.Lease > 0 && o.Lease < ttl {
		code, ttl = lockcmd.LeaseNotAllowed, o.Lease
	}
	for _, c := range named {
		switch p := t.lockSettings(s.namespace, c); {
		case checkTTL && ttl < p.MinTTL:
			return lockcmd.NewCause(code, c.Name, ttl, p.MinTTL)
		case checkTTL && p.MaxTTL > 0 && ttl > p.MaxTTL:
			return lockcmd.NewCause(code, c.Name, ttl, p.MaxTTL)
		case p.MaxHold > 0 && o.MaxHold > p.MaxHold:
			return lockcmd.NewCause(lockcmd.MaxHoldNotAllowed, c.Name, o.MaxHold, p.MaxHold)
		case p.MaxHold > 0 && o.MinHold > p.MaxHold:
			return lockcmd.NewCause(lockcmd.MinHoldNotAllowed, c.Name, o.MinHold, p.MaxHold)
		}
	}
	return nil
}

// changeViolation checks a new lease duration, and a new minimum hold that counts from now, for an existing
// grant. Either may be 0.
func (t *Table) changeViolation(g *grant, lease, minHold lockcmd.Millis) *lockcmd.Cause {
	if lease == 0 && minHold == 0 || !t.admission.Policy.HasLockPolicies() {
		return nil
	}
	if minHold > 0 {
		minHold += t.globals.time - g.grantedAt
	}
	return t.firstViolation(g.session(), g.namedClaims(nil), &lockcmd.GrantOptions{Lease: lease, MinHold: minHold}, lease > 0 && g.Lease > 0)
}

// queueLimit returns the maximum number of waiters on one of a request's locks.
func (t *Table) queueLimit(r *request, name string) uint32 {
	limit := t.globals.limits.WaitersPerName
	if !t.admission.Policy.HasLockPolicies() {
		return limit
	}
	if _, named := lockcmd.FindClaim(r.named, name); named {
		return min(limit, cmp.Or(t.admission.Policy.Lock(r.ns.name, name).MaxWaiters, limit))
	}
	return limit
}
