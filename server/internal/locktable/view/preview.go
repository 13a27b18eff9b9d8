package view

import (
	"bytes"
	"maps"
	"math"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// A preview predicts a revocation by applying it to a copy of the affected part of the table (HF-9.9).
// It therefore has no grant rule of its own that could disagree with the real one.

// previewSteps limits a whole simulation, which can have a batch for every waiter. It suffices for any
// revocation in a subtable, unless its deadlocks or declarations are contrived.
const previewSteps = 8 << 20

// RevokePreview is a revocation that can be simulated without access to the table.
type RevokePreview struct {
	Lost       []HolderView // the oldest of the grants that would be revoked
	LostTotal  int
	Incomplete bool // too much state is involved, so Simulate returns nothing

	command  lockcmd.Command
	Snapshot []byte
}

// PredictedOutcome is how a queued request would end.
type PredictedOutcome struct {
	Waiter  WaiterView
	Outcome lockcmd.Outcome
	Delay   lockcmd.Millis // time from the revocation to the outcome
}

// ClaimsOf returns the named claims of a session's grant, or nil if the grant is not held.
func ClaimsOf(t locktable.Table, session lockcmd.SessionID, grant lockcmd.GrantID) []lockcmd.Claim {
	st := locktable.StateOf(t)
	if g := st.LiveGrant(st.Sessions[session], grant); g != nil {
		return g.NamedClaims(nil)
	}
	return nil
}

// PreviewRevoke prepares the preview for a grant, or for the whole session if grant is 0. It lists up to
// limit lost grants. It returns nil if the target does not exist or has ended.
func PreviewRevoke(t locktable.Table, session lockcmd.SessionID, grant lockcmd.GrantID, limit int) *RevokePreview {
	st := locktable.StateOf(t)
	s := st.Sessions[session]
	x, p := newSubtable(st), &RevokePreview{}
	switch g := st.LiveGrant(s, grant); {
	case g != nil:
		p.Lost, p.LostTotal, p.command = []HolderView{grantView(g)}, 1, &lockcmd.RevokeGrant{Session: session, Grant: grant}
		x.add(g)
	case grant == 0 && s != nil && s.Alive():
		p.Lost, p.LostTotal, p.command = grantViews(s, limit), int(s.Grants.Len), &lockcmd.RevokeSession{Session: session}
		x.addWholeSession(s)
	default:
		return nil
	}
	p.Snapshot = x.snapshot()
	p.Incomplete = p.Snapshot == nil
	return p
}

// Simulate returns the outcomes of requests, in order, until the revocation's last lock delay has
// expired. It assumes that no other grant ends. It may run concurrently with Apply. If it runs out of steps,
// it sets Incomplete.
func (p *RevokePreview) Simulate() (outcomes []PredictedOutcome, err error) {
	if p.Incomplete {
		return nil, nil
	}
	tuning := lockcmd.DefaultTuning
	tuning.BatchWork, tuning.Steps = math.MaxInt32, previewSteps
	t, err := locktable.RestoreWithTuning(tuning, bytes.NewReader(p.Snapshot))
	if err != nil {
		return nil, err
	}
	st := locktable.StateOf(t)
	start, waiters, earlier := t.Time(), map[lockcmd.Index]WaiterView{}, maps.Clone(st.Tombstones)
	for _, ns := range st.Namespaces {
		ns.SweepAll() // the subtable omits the backlog, which may have had waiters to grant
		for r := ns.Order.First; r != nil; r = r.Order.Next {
			waiters[r.Arrival] = waiterView(r)
		}
	}
	steps := 0
	apply := func(at lockcmd.Millis, commands ...lockcmd.Command) {
		effects := t.Apply(lockcmd.Batch{Index: t.Index() + 1, Stamp: at, Version: st.Globals.Version, Commands: commands})
		steps += effects.Steps
		for _, e := range effects.Events {
			if e.Kind == lockcmd.EventOutcome {
				outcomes = append(outcomes, PredictedOutcome{Waiter: waiters[e.Arrival], Outcome: e.Outcome, Delay: at - start})
			}
		}
	}
	apply(start, p.command)
	end := start
	for id, ts := range st.Tombstones {
		if earlier[id] == nil {
			end = max(end, ts.Deadline)
		}
	}
	for skipHolderTimers(st); steps <= previewSteps && len(st.Deadlines) > 0 && st.Deadlines[0].At <= end; skipHolderTimers(st) {
		apply(st.Deadlines[0].At)
	}
	if steps > previewSteps {
		p.Incomplete = true
		return nil, nil
	}
	return outcomes, nil
}

// skipHolderTimers removes the timers of sessions and grants that are due no later than the next wait
// limit or lock delay.
func skipHolderTimers(st *state.State) {
	var kept []*state.Timer
	for len(st.Deadlines) > 0 && (len(kept) == 0 || st.Deadlines[0].At == kept[0].At) {
		d := st.Deadlines[0].Timer
		st.Deadlines.Remove(d)
		if d.Kind == state.WaitTimer || d.Kind == state.TombstoneTimer {
			kept = append(kept, d)
		}
	}
	for _, d := range kept {
		st.Deadlines.Set(d, d.At)
	}
}
