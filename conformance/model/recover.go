package model

import (
	"cmp"
	"slices"
	"time"
)

// recoverCluster starts the epoch c.Number with a grace period of c.Wait (HF-23.1 to HF-23.3).
func (t *Table) recoverCluster(c Command) Result {
	base := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(c.Number) * time.Second).UnixMicro()
	if base <= t.Counter || c.Number == 0 || c.Number > 4e9 {
		return rejected("INVALID_EPOCH")
	}
	if c.Wait > 0 {
		t.GraceEnd = max(t.GraceEnd, t.T+c.Wait)
	}
	for _, g := range t.Tombstones {
		g.Imposed = true
	}
	for _, s := range t.Sessions {
		if s.Ended == "" {
			t.protect(s)
			t.expire(s, "RESTORED")
		}
	}
	t.Epoch, t.SessionKey, t.Counter = c.Number, c.SessionKey, max(base, t.Counter)+int64(c.TokenOffset)
	t.Sharding.Reconciled = false
	t.Term, t.GraceCause = Term{}, ""
	return Result{Outcome: "DONE"}
}

// protect blocks what a session holds or awaits, if that outlasts the grace period (HF-23.2).
func (t *Table) protect(s *Session) {
	grants := without(t.Grants, func(g *Grant) bool { return g.Session != s })
	ttl := s.TTL
	if len(grants) > 0 {
		ttl = max(ttl, s.Deadline-t.T)
	}
	until := func(c Command) Millis {
		return t.T + min(ttl, cmp.Or(c.MaxHold, ttl)) + c.LockDelay
	}
	options := func(g *Grant) Command {
		return Command{MaxHold: g.maxHold, LockDelay: g.LockDelay}
	}
	for _, r := range sorted(t.Queue, byArrival) {
		end := max(until(r.withDefaults()), t.T+r.withDefaults().MinHold)
		if r.Converts != nil {
			end = until(options(r.Converts))
		}
		if r.Session == s && end > t.GraceEnd {
			t.Tombstones = append(t.Tombstones, &Tombstone{ID: t.nextToken(), Namespace: s.Namespace, Claims: withUnknownSlots(r.Claims), Until: end, Imposed: true})
		}
	}
	for _, g := range grants {
		if end := until(options(g)); g.Ending == "" && end > t.GraceEnd {
			g.LockDelay = end - t.T
		}
	}
}

// endGrace ends a grace period that is due. Namespaces with grantable waiters join the backlog in name
// order.
func (t *Table) endGrace() {
	if t.GraceEnd == 0 || t.T < t.GraceEnd {
		return
	}
	t.GraceEnd, t.GraceCause = 0, ""
	for _, r := range t.Queue {
		t.review(r)
	}
	for _, r := range sorted(t.Queue, func(a, b *Request) int { return cmp.Compare(a.Session.Namespace, b.Session.Namespace) }) {
		if item := (workItem{label: r.Session.Namespace}); t.grantable(r) && !slices.Contains(t.backlog, item) {
			t.backlog = append(t.backlog, item)
		}
	}
}
