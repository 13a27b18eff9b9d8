package locktable

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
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
func (t *engine) recoverCluster(c *lockcmd.Recover) {
	if c.Epoch < t.MinNextEpoch() || c.Epoch > lockcmd.MaxEpoch {
		t.reject(lockcmd.InvalidEpoch)
		return
	}
	t.succeed()
	if c.Grace > t.state.GraceRemaining() {
		t.state.Globals.GraceEnd = t.state.Globals.Time + c.Grace
	}
	for _, ts := range t.state.TombstonesByGrant() { // they may have expired long ago, because cluster time stood still
		t.state.ImposeTombstone(ts)
	}
	for _, s := range t.state.SessionsByID() {
		if s.Alive() {
			t.blockNamesOf(s)
			t.endSession(s, lockcmd.Restored, "")
			t.state.EnqueueBacklog(s.NS, &state.BacklogItem{Kind: state.ItemEndSession, SessionID: s.ID})
		}
	}
	t.state.Globals.Epoch, t.state.Globals.SessionKey = c.Epoch, c.SessionKey
	t.state.Globals.GraceCause, t.state.Globals.Term = lockcmd.NoGrace, state.TermState{} // its ranges belong to the old key
	t.state.Globals.TokenCounter = max(t.state.Globals.TokenCounter, uint64(t.FirstTokenOf(c.Epoch)-1))
	t.state.Globals.TokenCounter += uint64(c.TokenOffset)
	t.state.Globals.Sharding.Reconciled = false // its namespaces may have moved since (HF-30.9)
	t.state.PublishSharding()
}

// blockNamesOf keeps the names that a session holds or awaits blocked for as long as its client may
// trust them (HF-23.2). A grant gets a longer lock delay, and leaves its tombstone when it is removed.
func (t *engine) blockNamesOf(s *state.Session) {
	ttl := t.trustedFor(s)
	for g := range s.EachGrant() {
		if delay := recoveryDelay(&g.GrantExtras.GrantOptions, ttl); !g.IsEnding() && delay > t.state.GraceRemaining() {
			t.state.Store.Touch(g.Header())
			g.MutableExtras().LockDelay = delay
		}
	}
	for r := s.Waits.First; r != nil; r = r.SessionLinks.Next {
		if r.IsQueued() {
			t.blockAwaitedNames(r, ttl)
		}
	}
}

// blockAwaitedNames leaves a tombstone for the grant that a waiter may have received.
func (t *engine) blockAwaitedNames(r *state.Request, ttl lockcmd.Millis) {
	delay := max(recoveryDelay(&r.GrantOptions, ttl), r.MinHold)
	if r.Grant != nil {
		delay = r.Grant.LockDelay // already extended if it outlasts the grace period
	}
	if delay <= t.state.GraceRemaining() {
		return
	}
	claims, _ := t.state.ClaimsAndLocks(r)
	ts := &state.Tombstone{
		Grant: lockcmd.GrantID(t.state.NextToken()), Namespace: r.Session.Namespace, Principal: r.Session.Principal,
		Claims: slices.Clone(claims), Deadline: t.state.Globals.Time + delay, Imposed: true,
	}
	for _, c := range r.Named {
		if at, _ := lockcmd.FindClaim(ts.Claims, c.Name); c.Numbered { // it may have received any slots
			ts.Claims[at].Numbered, ts.Claims[at].Take = true, c.Permits
		}
	}
	t.state.AttachTombstone(ts)
	t.state.Store.Add(ts)
}

// trustedFor returns how long a client that has just renewed its session trusts it. An implicit session
// that holds a grant while it waits can have a deadline beyond its TTL (HF-4.12).
func (t *engine) trustedFor(s *state.Session) lockcmd.Millis {
	if s.Grants.Len == 0 {
		return s.TTL
	}
	return max(s.TTL, s.Deadline-t.state.Globals.Time)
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

func (t *engine) LongestTTL() (ttl lockcmd.Millis) {
	for _, s := range t.state.Sessions {
		if s.Alive() {
			ttl = max(ttl, s.TTL)
		}
	}
	return ttl
}

func (t *engine) BlockedAfterGrace() (count int, longest lockcmd.Millis) {
	for _, ts := range t.state.Tombstones {
		if remaining := ts.Deadline - t.state.Globals.Time; remaining > t.state.GraceRemaining() {
			count, longest = count+1, max(longest, remaining)
		}
	}
	return count, longest
}

func (t *engine) Interrupted() (offset uint32, ok bool) { return t.state.At.Offset, t.result != nil }

func (t *engine) HasAccessState() bool {
	return t.state.Policy != nil || len(t.state.CatalogStore.Tokens) > 0
}
