package model

import (
	"cmp"
	"strings"
)

type (
	// LockPolicy gives settings to the locks under a prefix (HF-28.5).
	LockPolicy struct {
		Namespace, Prefix string
		LockSettings
	}
	// LockSettings are limits and defaults. A zero field is not set.
	LockSettings struct {
		MinTTL, MaxTTL, MinHold, MaxHold, LockDelay Millis
		MaxWaiters, Permits, Rank                   uint32
		Ordering                                    string
		Resize                                      uint32 // not inherited (HF-27.11)
	}
)

func under(name, prefix string) bool { return prefix == "" || strings.HasPrefix(name+"/", prefix+"/") }

// lockSettings overlays the matching policies, the most specific one last. "*" sorts before any namespace.
func (t *Table) lockSettings(namespace, name string) (s LockSettings) {
	for _, p := range sorted(t.Policy.Locks, func(a, b LockPolicy) int {
		return cmp.Or(len(a.Prefix)-len(b.Prefix), strings.Compare(a.Namespace, b.Namespace))
	}) {
		if (p.Namespace == "*" || p.Namespace == namespace) && under(name, p.Prefix) {
			s = LockSettings{cmp.Or(p.MinTTL, s.MinTTL), cmp.Or(p.MaxTTL, s.MaxTTL), cmp.Or(p.MinHold, s.MinHold),
				cmp.Or(p.MaxHold, s.MaxHold), cmp.Or(p.LockDelay, s.LockDelay), cmp.Or(p.MaxWaiters, s.MaxWaiters),
				cmp.Or(p.Permits, s.Permits), cmp.Or(p.Rank, s.Rank), cmp.Or(p.Ordering, s.Ordering), 0}
		}
	}
	return s
}

// claimSettings adds the max_hold of the entries below a subtree lock to the settings of its name.
func (t *Table) claimSettings(s *Session, c Claim) LockSettings {
	settings := t.lockSettings(s.Namespace, c.Name)
	for _, p := range t.Policy.Locks {
		if (p.Namespace == "*" || p.Namespace == s.Namespace) && !isIntention(c.Mode) && strings.HasPrefix(p.Prefix, c.Name+"/") {
			settings.MaxHold = earliest(settings.MaxHold, p.MaxHold)
		}
	}
	return settings
}

// atMost returns a value reduced to a limit, where a limit of 0 means none.
func atMost[T Millis | uint32](value, limit T) T { return min(value, cmp.Or(limit, value)) }

func violates(field string) Result {
	return Result{Outcome: "REJECTED", Rejection: "POLICY_VIOLATED", Detail: field}
}

// violation returns the first field of c that the policies of the claims do not allow, or "" (HF-28.6).
func (t *Table) violation(s *Session, claims []Claim, c Command, withTTL bool) string {
	for _, claim := range sorted(claims, byName) {
		p, ttl := t.claimSettings(s, claim), atMost(s.TTL, c.Lease)
		badTTL := withTTL && (ttl < p.MinTTL || atMost(ttl, p.MaxTTL) != ttl)
		switch {
		case badTTL && ttl == s.TTL:
			return "ttl"
		case badTTL:
			return "lease"
		case atMost(c.MaxHold, p.MaxHold) != c.MaxHold:
			return "max_hold"
		case atMost(c.MinHold, p.MaxHold) != c.MinHold:
			return "min_hold"
		}
	}
	return ""
}

func (t *Table) renewalViolation(g *Grant, c Command) string {
	if c.MinHold > 0 {
		c.MinHold += t.T - g.Since
	}
	return t.violation(g.Session, g.Explicit, c, c.Lease > 0 && g.Lease > 0)
}

func (t *Table) strictestDefaults(r *Request) (d LockSettings) {
	for _, c := range r.Command.Claims {
		p := t.claimSettings(r.Session, c)
		d.MinHold, d.LockDelay = max(d.MinHold, p.MinHold), max(d.LockDelay, p.LockDelay)
		if p.MaxHold > 0 {
			d.MaxHold = atMost(p.MaxHold, d.MaxHold)
		}
	}
	return d
}

// withDefaults returns the request's command with the options that its grant gets.
func (r *Request) withDefaults() Command {
	c, d := r.Command, r.defaults
	c.MinHold = cmp.Or(c.MinHold, atMost(d.MinHold, d.MaxHold))
	c.MaxHold, c.LockDelay = cmp.Or(c.MaxHold, d.MaxHold), cmp.Or(c.LockDelay, d.LockDelay)
	return c
}

func (t *Table) maxWaiters(r *Request, name string) uint32 {
	if modeOf(r.named(), name) == None {
		return t.Limits.WaitersPerName
	}
	return atMost(t.Limits.WaitersPerName, t.lockSettings(r.Session.Namespace, name).MaxWaiters)
}

// named returns the explicit claims of an acquire or conversion, sorted by name.
func (r *Request) named() []Claim {
	if r.Converts != nil {
		return []Claim{{Name: r.ConvertedName(), Mode: r.Command.Mode}}
	}
	return r.Explicit()
}
