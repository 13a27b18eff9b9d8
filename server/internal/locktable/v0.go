package locktable

import (
	"bytes"
	"errors"
	"math"
	"slices"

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

const (
	// minTokenFloor is the lowest token floor of a Bootstrap. That of 9e9b5447 has none, so its tokens start at 1.
	minTokenFloor = lockcmd.EpochOrigin * lockcmd.TokensPerEpoch

	maxEpochV0 = 1<<31 - 1

	// versionAfterV0 is the version that a migration activates. 9e9b5447 refuses its entries as too new.
	versionAfterV0 = lockcmd.Version2
)

func (t *Table) isV0() bool { return t.globals.version == 0 }

// DetectV0 switches a new table to version 0 if the commands, which the caller is about to apply, have a Bootstrap
// of 9e9b5447.
func (t *Table) DetectV0(commands []lockcmd.Command) {
	if t.globals.clusterID == "" && slices.ContainsFunc(commands, func(c lockcmd.Command) bool {
		first, ok := c.(*lockcmd.Bootstrap)
		return ok && first.TokenFloor == 0
	}) {
		t.enterV0()
	}
}

func (t *Table) enterV0() {
	t.store.touch(t.globals.header())
	t.globals.version, t.store.v0 = 0, true
}

// Migration returns the command that ends version 0, or nil if the table has another version.
func (t *Table) Migration() *lockcmd.SetSemantics {
	if !t.isV0() {
		return nil
	}
	return &lockcmd.SetSemantics{Version: versionAfterV0}
}

// checkMigratedCopy is CheckInvariants for version 0, whose states have other invariants.
func (t *Table) checkMigratedCopy() error {
	state, err := t.Snapshot().ReadAll()
	if err != nil {
		return err
	}
	migrated, err := RestoreStored(t.tuning, bytes.NewReader(state))
	if err != nil {
		return err
	}
	migrated.Apply(lockcmd.Batch{Index: t.Index() + 1, Stamp: t.Time(), Version: versionAfterV0, Commands: []lockcmd.Command{t.Migration()}})
	if migrated.isV0() {
		return errors.New("the state cannot be migrated")
	}
	return migrated.CheckInvariants()
}

// leaveV0 converts the table to version 1. Its result depends only on the encoded state.
func (t *Table) leaveV0() {
	t.budget = math.MaxInt32
	t.drainBacklog() // a restore cannot tell the namespaces of its completed items
	for e := range t.store.all {
		t.store.touch(e.header())
		t.countV0(e, -1)
	}
	t.globals.version, t.store.v0 = lockcmd.InitialVersion, false
	for e := range t.store.all {
		if r, ok := e.(*request); ok && r.suspension >= frozenV0 {
			r.suspension = byFreeze // the review below tells a freeze from a move
		}
		t.countV0(e, +1)
		if g, ok := e.(*grant); ok && g.ended == lockcmd.NotEnded && g.MayLeaveTombstone() {
			t.reserve(g, g.missingReservation())
		}
	}
	for _, ns := range t.namespacesByName() {
		for r := ns.order.First; r != nil; r = r.order.Next {
			if r.Declaration != nil {
				r.session.job(r.Declaration).update(r.owner, 0, 0)
			}
		}
		if ns.order.First != nil {
			t.setReviewCursor(ns, ns.order.First)
			t.deferGrants(ns, false)
		}
	}
}

// countV0 adds an entity to the derived counts that differ in version 0 if sign is +1, and removes it if sign is -1.
func (t *Table) countV0(e entity, sign int64) {
	switch e := e.(type) {
	case *grant:
		e.session().tenant.chargeBytes(sign * e.bytes())
	case *tombstone:
		t.chargeTombstone(e, sign)
	case *nonce:
		if e.session == 0 {
			t.chargeByName(e.namespace, e.principal, sign*t.nonceBytes(e))
		}
	case *request:
		if !e.isQueued() {
			return
		}
		e.session.tenant.chargeBytes(sign * e.bytes())
		if e.Declaration != nil && sign > 0 {
			e.countInJob()
		} else if e.Declaration != nil {
			e.uncountInJob()
		}
	}
}

// all yields every entity, in an order that differs between replicas.
func (st *entityStore) all(yield func(entity) bool) {
	var cursor entityCursor
	for {
		e, more := st.next(&cursor)
		if !more || e != nil && !yield(e) {
			return
		}
	}
}

// hasV0Tokens reports whether epochs map to tokens as in 9e9b5447. A cluster that has issued such tokens keeps that
// scale for good, because its tokens would otherwise fall.
func (t *Table) hasV0Tokens() bool { return lockcmd.IsV0Token(t.globals.tokenCounter) }

// onTokenScale converts a Unix time in microseconds to a token floor on the scale of this table.
func (t *Table) onTokenScale(now uint64) uint64 {
	if !t.hasV0Tokens() || now < minTokenFloor {
		return now
	}
	epoch := min(now/lockcmd.TokensPerEpoch-lockcmd.EpochOrigin, maxEpochV0)
	return lockcmd.FirstV0Token(uint32(epoch)) - 1 + now%lockcmd.TokensPerEpoch
}

// tokenTime is the inverse of onTokenScale for the token counter.
func (t *Table) tokenTime() int64 {
	counter := int64(t.globals.tokenCounter)
	if !t.hasV0Tokens() {
		return counter
	}
	return (lockcmd.EpochOrigin+counter>>lockcmd.EpochShiftV0)*lockcmd.TokensPerEpoch + min(counter%(1<<lockcmd.EpochShiftV0), lockcmd.TokensPerEpoch-1)
}

// FirstTokenOf is lockcmd.FirstToken on the scale of this table.
func (t *Table) FirstTokenOf(epoch uint32) lockcmd.Token {
	if t.hasV0Tokens() {
		return lockcmd.Token(lockcmd.FirstV0Token(epoch))
	}
	return lockcmd.FirstToken(epoch)
}

// AssumeV0Recovery raises the token counter of a table that is about to be recovered to where 9e9b5447 would have
// started an epoch.
func (t *Table) AssumeV0Recovery(epoch uint32) {
	t.store.touch(t.globals.header())
	t.globals.tokenCounter = max(t.globals.tokenCounter, lockcmd.FirstV0Token(epoch))
}
