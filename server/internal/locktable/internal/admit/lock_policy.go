package admit

import (
	"cmp"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// violation returns the rejection for a duration that a lock policy does not allow (HF-28.6).
func violation(code lockcmd.CauseCode, name string, duration, limit lockcmd.Millis) *Rejection {
	return because(lockcmd.PolicyViolated, lockcmd.NewCause(code, name, duration, limit))
}

// lockSettings returns the settings of a named claim. A subtree lock also holds the names below it, so it is
// subject to their max_hold (HF-28.5).
func lockSettings(st *state.State, namespace string, c lockcmd.Claim) policy.LockSettings {
	st.Meter.Add(state.LookupSteps * lockcmd.Segments([]lockcmd.Claim{c}))
	s := st.Admission.Policy.Lock(namespace, c.Name)
	if c.Mode.Covers(lockcmd.S) && !st.IsV0() {
		s.MaxHold = lockcmd.EarlierDeadline(s.MaxHold, st.Admission.Policy.MaxHoldBelow(namespace, c.Name))
	}
	return s
}

// applyLockPolicies checks the options of a new grant and fills in their defaults.
func applyLockPolicies(st *state.State, s *state.Session, named []lockcmd.Claim, o *lockcmd.GrantOptions) *Rejection {
	if no := firstViolation(st, s, named, o, true); no != nil {
		return no
	}
	var minHold, maxHold, lockDelay lockcmd.Millis
	for _, c := range named {
		p := lockSettings(st, s.Namespace, c)
		minHold, maxHold, lockDelay = max(minHold, p.MinHold), lockcmd.EarlierDeadline(maxHold, p.MaxHold), max(lockDelay, p.LockDelay)
	}
	o.MinHold = cmp.Or(o.MinHold, min(minHold, cmp.Or(maxHold, minHold)))
	o.MaxHold, o.LockDelay = cmp.Or(o.MaxHold, maxHold), cmp.Or(o.LockDelay, lockDelay)
	return nil
}

func firstViolation(st *state.State, s *state.Session, named []lockcmd.Claim, o *lockcmd.GrantOptions, checkTTL bool) *Rejection {
	code, ttl := lockcmd.TTLNotAllowed, s.TTL
	if o.Lease > 0 && o.Lease < ttl {
		code, ttl = lockcmd.LeaseNotAllowed, o.Lease
	}
	for _, c := range named {
		switch p := lockSettings(st, s.Namespace, c); {
		case checkTTL && ttl < p.MinTTL:
			return violation(code, c.Name, ttl, p.MinTTL)
		case checkTTL && p.MaxTTL > 0 && ttl > p.MaxTTL:
			return violation(code, c.Name, ttl, p.MaxTTL)
		case p.MaxHold > 0 && o.MaxHold > p.MaxHold:
			return violation(lockcmd.MaxHoldNotAllowed, c.Name, o.MaxHold, p.MaxHold)
		case p.MaxHold > 0 && o.MinHold > p.MaxHold:
			return violation(lockcmd.MinHoldNotAllowed, c.Name, o.MinHold, p.MaxHold)
		}
	}
	return nil
}

// queueLimit returns the maximum number of waiters on one of a request's locks.
func queueLimit(st *state.State, r *state.Request, name string) uint32 {
	limit := st.Globals.Limits.WaitersPerName
	if !st.Admission.Policy.HasLockPolicies() {
		return limit
	}
	if _, named := lockcmd.FindClaim(r.Named, name); named {
		return min(limit, cmp.Or(st.Admission.Policy.Lock(r.NS.Name, name).MaxWaiters, limit))
	}
	return limit
}

// UpgradePolicy rules out an upgrade to a subtree lock with a shorter max_hold. The grant's deadline cannot
// be advanced instead, because its holder relies on it (HF-2.6).
func UpgradePolicy(st *state.State, namespace string, from, to lockcmd.Claim) *Rejection {
	if limit := lockSettings(st, namespace, to).MaxHold; limit != lockSettings(st, namespace, from).MaxHold {
		return violation(lockcmd.UpgradeNotAllowed, to.Name, 0, limit)
	}
	return nil
}

// Durations checks a new lease duration, and a new minimum hold that counts from now, for an existing
// grant. Either may be 0.
func Durations(st *state.State, g *state.Grant, lease, minHold lockcmd.Millis) *Rejection {
	if lease == 0 && minHold == 0 || !st.Admission.Policy.HasLockPolicies() {
		return nil
	}
	if minHold > 0 {
		minHold += st.Globals.Time - g.GrantedAt
	}
	return firstViolation(st, g.Session(), g.NamedClaims(nil), &lockcmd.GrantOptions{Lease: lease, MinHold: minHold}, lease > 0 && g.Lease > 0)
}
