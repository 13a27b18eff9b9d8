package locktable

import (
	"math"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Semantics version 0 (HF-10.20).
//
// Commit 9e9b5447 calls its log and its snapshots version 1, but has other rules and another encoding. Applying
// its log by today's rules would change outcomes that clients have seen, and with them all later tokens. A table
// that holds such data therefore has version 0, in which it reproduces that commit's state byte for byte:
//
//	snapshot or Bootstrap of 9e9b5447    version 0    same hashes as in that commit, also in a backup's archive
//	lockcmd.SetSemantics from a new leader       leaveV0      the same state at the same index on every replica
//
// Version 0 only replays. No client is served in it. The files v0*.go have the old rules and encoding, and every
// other place that differs contains "V0". TestV0ReproducesRecordedStates compares them with the real commit.

func (t *engine) DetectV0(commands []lockcmd.Command) {
	if t.state.Globals.ClusterID == "" && slices.ContainsFunc(commands, func(c lockcmd.Command) bool {
		first, ok := c.(*lockcmd.Bootstrap)
		return ok && first.TokenFloor == 0
	}) {
		t.state.EnterV0()
	}
}

func (t *engine) Migration() *lockcmd.SetSemantics {
	if !t.state.IsV0() {
		return nil
	}
	return &lockcmd.SetSemantics{Version: state.VersionAfterV0}
}

// leaveV0 converts the table to version 1. Its result depends only on the encoded state.
func (t *engine) leaveV0() {
	t.budget = math.MaxInt32
	t.drainBacklog() // a restore cannot tell the namespaces of its completed items
	for e := range t.state.Store.All {
		t.state.Store.Touch(e.Header())
		t.countV0(e, -1)
	}
	t.state.Globals.Version, t.state.Store.V0 = lockcmd.InitialVersion, false
	for e := range t.state.Store.All {
		if r, ok := e.(*state.Request); ok && r.Suspension >= state.FrozenV0 {
			r.Suspension = state.ByFreeze // the review below tells a freeze from a move
		}
		t.countV0(e, +1)
		if g, ok := e.(*state.Grant); ok && g.Ended == lockcmd.NotEnded && g.MayLeaveTombstone() {
			t.state.Reserve(g, g.MissingReservation())
		}
	}
	for _, ns := range t.state.NamespacesByName() {
		for r := ns.Order.First; r != nil; r = r.Order.Next {
			if r.Declaration != nil {
				r.Session.Job(r.Declaration).Update(r.Owner, 0, 0)
			}
		}
		if ns.Order.First != nil {
			t.state.SetReviewCursor(ns, ns.Order.First)
			t.deferGrants(ns, false)
		}
	}
}

// countV0 adds an entity to the derived counts that differ in version 0 if sign is +1, and removes it if sign is -1.
func (t *engine) countV0(e state.Entity, sign int64) {
	switch e := e.(type) {
	case *state.Grant:
		e.Session().Tenant.ChargeBytes(sign * e.Bytes())
	case *state.Tombstone:
		t.state.ChargeTombstone(e, sign)
	case *state.Nonce:
		if e.Session == 0 {
			t.state.ChargeByName(e.Namespace, e.Principal, sign*t.state.NonceBytes(e))
		}
	case *state.Request:
		if !e.IsQueued() {
			return
		}
		e.Session.Tenant.ChargeBytes(sign * e.Bytes())
		if e.Declaration != nil && sign > 0 {
			e.CountInJob()
		} else if e.Declaration != nil {
			e.UncountInJob()
		}
	}
}

// hasV0Tokens reports whether epochs map to tokens as in 9e9b5447. A cluster that has issued such tokens keeps that
// scale for good, because its tokens would otherwise fall.
func (t *engine) hasV0Tokens() bool { return lockcmd.IsV0Token(t.state.Globals.TokenCounter) }

// onTokenScale converts a Unix time in microseconds to a token floor on the scale of this table.
func (t *engine) onTokenScale(now uint64) uint64 {
	if !t.hasV0Tokens() || now < state.MinTokenFloor {
		return now
	}
	epoch := min(now/lockcmd.TokensPerEpoch-lockcmd.EpochOrigin, state.MaxEpochV0)
	return lockcmd.FirstV0Token(uint32(epoch)) - 1 + now%lockcmd.TokensPerEpoch
}

// tokenTime is the inverse of onTokenScale for the token counter.
func (t *engine) tokenTime() int64 {
	counter := int64(t.state.Globals.TokenCounter)
	if !t.hasV0Tokens() {
		return counter
	}
	return (lockcmd.EpochOrigin+counter>>lockcmd.EpochShiftV0)*lockcmd.TokensPerEpoch + min(counter%(1<<lockcmd.EpochShiftV0), lockcmd.TokensPerEpoch-1)
}

func (t *engine) FirstTokenOf(epoch uint32) lockcmd.Token {
	if t.hasV0Tokens() {
		return lockcmd.Token(lockcmd.FirstV0Token(epoch))
	}
	return lockcmd.FirstToken(epoch)
}

func (t *engine) AssumeV0Recovery(epoch uint32) {
	t.state.Store.Touch(t.state.Globals.Header())
	t.state.Globals.TokenCounter = max(t.state.Globals.TokenCounter, lockcmd.FirstV0Token(epoch))
}
