package locktable

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Recovery (HF-23).
//
// A recovered table is a copy of the past. Its holders may have renewed until the moment of the
// recovery, its waiters may have become holders, and it knows nothing of later acquires. Tombstones
// protect the first two groups, and the grace period protects the third.
//
// For example, with a grace period of 30 s:
//
//	holder of a, session TTL 10 s                   no tombstone; the grace period outlasts it
//	holder of b, session TTL 60 s, lock delay 5 s   b is blocked for 65 s
//	waiter for c, session TTL 5 m, max hold 2 m     c is blocked for 2 m

// recoverCluster starts a new epoch and ends all sessions (HF-23.1).
func (t *Table) recoverCluster(c *lockcmd.Recover) {
	if c.Epoch < t.MinNextEpoch() || c.Epoch > lockcmd.MaxEpoch {
		t.reject(lockcmd.InvalidEpoch)
		return
	}
	t.succeed()
	if c.Grace > t.GraceRemaining() {
		t.globals.graceEnd = t.globals.time + c.Grace
	}
	for _, ts := range t.tombstonesByGrant() { // they may have expired long ago, because cluster time stood still
		t.imposeTombstone(ts)
	}
	for _, s := range t.sessionsByID() {
		if s.alive() {
			t.blockNamesOf(s)
			t.endSession(s, lockcmd.Restored, "")
			t.enqueueBacklog(s.ns, &backlogItem{kind: itemEndSession, sessionID: s.id})
		}
	}
	t.globals.epoch, t.globals.sessionKey = c.Epoch, c.SessionKey
	t.globals.graceCause, t.globals.term = lockcmd.NoGrace, termState{} // its ranges belong to the old key
	t.globals.tokenCounter = max(t.globals.tokenCounter, uint64(t.FirstTokenOf(c.Epoch)-1))
	t.globals.tokenCounter += uint64(c.TokenOffset)
	t.globals.sharding.Reconciled = false // its namespaces may have moved since (HF-30.9)
	t.publishSharding()
}

// blockNamesOf keeps the names that a session holds or awaits blocked for as long as its client may
// trust them (HF-23.2). A grant gets a longer lock delay, and leaves its tombstone when it is removed.
func (t *Table) blockNamesOf(s *session) {
	ttl := t.trustedFor(s)
	for g := range s.eachGrant() {
		if delay := recoveryDelay(&g.grantExtras.GrantOptions, ttl); !g.isEnding() && delay > t.GraceRemaining() {
			t.store.touch(g.header())
			g.mutableExtras().LockDelay = delay
		}
	}
	for r := s.waits.First; r != nil; r = r.sessionLinks.Next {
		if r.isQueued() {
			t.blockAwaitedNames(r, ttl)
		}
	}
}

// blockAwaitedNames leaves a tombstone for the grant that a waiter may have received.
func (t *Table) blockAwaitedNames(r *request, ttl lockcmd.Millis) {
	delay := max(recoveryDelay(&r.GrantOptions, ttl), r.MinHold)
	if r.grant != nil {
		delay = r.grant.LockDelay // already extended if it outlasts the grace period
	}
	if delay <= t.GraceRemaining() {
		return
	}
	claims, _ := t.claimsAndLocks(r)
	ts := &tombstone{
		grant: lockcmd.GrantID(t.nextToken()), namespace: r.session.namespace, principal: r.session.principal,
		claims: slices.Clone(claims), deadline: t.globals.time + delay, imposed: true,
	}
	t.attachTombstone(ts)
	t.store.add(ts)
}

// trustedFor returns how long a client that has just renewed its session trusts it. An implicit session
// that holds a grant while it waits can have a deadline beyond its TTL (HF-4.12).
func (t *Table) trustedFor(s *session) lockcmd.Millis {
	if s.grants.Len == 0 {
		return s.ttl
	}
	return max(s.ttl, s.deadline-t.globals.time)
}

// recoveryDelay returns how long a grant with these options would exclude others if it were made now,
// in a session with the given TTL, and never renewed. Its lease is no bound, because a lost re-entry or
// renewal may have lengthened it.
func recoveryDelay(o *lockcmd.GrantOptions, ttl lockcmd.Millis) lockcmd.Millis {
	if o.MaxHold > 0 {
		ttl = min(ttl, o.MaxHold)
	}
	return ttl + o.LockDelay
}

// LongestTTL returns the longest TTL of a live session.
func (t *Table) LongestTTL() (ttl lockcmd.Millis) {
	for _, s := range t.sessions {
		if s.alive() {
			ttl = max(ttl, s.ttl)
		}
	}
	return ttl
}

// BlockedAfterGrace counts the tombstones that outlast the grace period, and returns the time until the
// last of them expires.
func (t *Table) BlockedAfterGrace() (count int, longest lockcmd.Millis) {
	for _, ts := range t.tombstones {
		if remaining := ts.deadline - t.globals.time; remaining > t.GraceRemaining() {
			count, longest = count+1, max(longest, remaining)
		}
	}
	return count, longest
}

// Interrupted returns the position in its batch of the command during which Apply panicked. ok is false if
// there was no panic, or if it occurred before the first command or after the last.
func (t *Table) Interrupted() (offset uint32, ok bool) { return t.at.Offset, t.result != nil }

// HasAccessState reports whether a policy or an API token is stored.
func (t *Table) HasAccessState() bool { return t.policy != nil || len(t.catalogStore.tokens) > 0 }
