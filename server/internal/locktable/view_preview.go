package locktable

import (
	"bytes"
	"maps"
	"math"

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
	snapshot []byte
}

// PredictedOutcome is how a queued request would end.
type PredictedOutcome struct {
	Waiter  WaiterView
	Outcome lockcmd.Outcome
	Delay   lockcmd.Millis // time from the revocation to the outcome
}

// ClaimsOf returns the named claims of a session's grant, or nil if the grant is not held.
func (t *Table) ClaimsOf(session lockcmd.SessionID, grant lockcmd.GrantID) []lockcmd.Claim {
	if g := t.liveGrant(t.sessions[session], grant); g != nil {
		return g.namedClaims(nil)
	}
	return nil
}

// PreviewRevoke prepares the preview for a grant, or for the whole session if grant is 0. It lists up to
// limit lost grants. It returns nil if the target does not exist or has ended.
func (t *Table) PreviewRevoke(session lockcmd.SessionID, grant lockcmd.GrantID, limit int) *RevokePreview {
	s := t.sessions[session]
	x, p := newSubtable(t), &RevokePreview{}
	switch g := t.liveGrant(s, grant); {
	case g != nil:
		p.Lost, p.LostTotal, p.command = []HolderView{g.view()}, 1, &lockcmd.RevokeGrant{Session: session, Grant: grant}
		x.add(g)
	case grant == 0 && s != nil && s.alive():
		p.Lost, p.LostTotal, p.command = s.grantViews(limit), int(s.grants.Len), &lockcmd.RevokeSession{Session: session}
		x.addWholeSession(s)
	default:
		return nil
	}
	p.snapshot = x.snapshot()
	p.Incomplete = p.snapshot == nil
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
	t, err := RestoreWithTuning(tuning, bytes.NewReader(p.snapshot))
	if err != nil {
		return nil, err
	}
	start, waiters, earlier := t.Time(), map[lockcmd.Index]WaiterView{}, maps.Clone(t.tombstones)
	for _, ns := range t.namespaces {
		ns.sweepAll() // the subtable omits the backlog, which may have had waiters to grant
		for r := ns.order.First; r != nil; r = r.order.Next {
			waiters[r.arrival] = r.view()
		}
	}
	steps := 0
	apply := func(at lockcmd.Millis, commands ...lockcmd.Command) {
		effects := t.Apply(lockcmd.Batch{Index: t.Index() + 1, Stamp: at, Version: t.globals.version, Commands: commands})
		steps += effects.Steps
		for _, e := range effects.Events {
			if e.Kind == lockcmd.EventOutcome {
				outcomes = append(outcomes, PredictedOutcome{Waiter: waiters[e.Arrival], Outcome: e.Outcome, Delay: at - start})
			}
		}
	}
	apply(start, p.command)
	end := start
	for id, ts := range t.tombstones {
		if earlier[id] == nil {
			end = max(end, ts.deadline)
		}
	}
	for t.skipHolderTimers(); steps <= previewSteps && len(t.deadlines) > 0 && t.deadlines[0].at <= end; t.skipHolderTimers() {
		apply(t.deadlines[0].at)
	}
	if steps > previewSteps {
		p.Incomplete = true
		return nil, nil
	}
	return outcomes, nil
}

// skipHolderTimers removes the timers of sessions and grants that are due no later than the next wait
// limit or lock delay.
func (t *Table) skipHolderTimers() {
	var kept []*timer
	for len(t.deadlines) > 0 && (len(kept) == 0 || t.deadlines[0].at == kept[0].at) {
		d := t.deadlines[0].timer
		t.deadlines.remove(d)
		if d.kind == waitTimer || d.kind == tombstoneTimer {
			kept = append(kept, d)
		}
	}
	for _, d := range kept {
		t.deadlines.set(d, d.at)
	}
}
