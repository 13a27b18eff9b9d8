package view

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// maxHoldRecordWork bounds HoldRecords. Examining a hold or queue entry costs one unit, and copying a
// claim costs holdRecordClaimWork.
const (
	maxHoldRecordWork   = 50_000
	holdRecordClaimWork = 9
)

func holdRecord(r *state.Request) lockcmd.HoldRecord {
	s := r.Session
	return lockcmd.HoldRecord{
		Since: r.ArrivedAt, Arrival: r.Arrival, Grant: r.Converts, Claims: r.Named,
		Principal: s.Principal, Session: s.ID, SessionMetadata: s.Metadata, Owner: r.OwnerKey, Metadata: r.Metadata,
	}
}

// HoldRecords returns at least the grants and requests that claim name, cover it from an ancestor or, with
// subtree, claim one of its descendants. It may repeat one. truncated is true if it stopped early, which
// it does after about 5,000 results or 50,000 holds. It is also true while the namespace has a backlog, because a
// request that has left its queue remains unfinished until the backlog emits its outcome (HF-2.3a).
func HoldRecords(t locktable.Table, namespace, name string, subtree bool) (records []lockcmd.HoldRecord, truncated bool) {
	st := locktable.StateOf(t)
	ns := st.Namespaces[namespace]
	if ns == nil {
		return nil, hasBacklogIn(st, namespace)
	}
	var scan holdRecordScan
	for _, c := range lockcmd.ExpandClaims(nil, []lockcmd.Claim{{Name: name, Mode: lockcmd.X}}) {
		if l := ns.Find(c.Name); l != nil {
			scan.addHolders(l, c.Mode, subtree)
			scan.addWaiters(l, c.Mode)
		}
	}
	return scan.records, scan.work > maxHoldRecordWork || hasBacklogIn(st, namespace)
}

// holdRecordScan collects the grants and requests that conflict with the claims of an exclusive acquire.
type holdRecordScan struct {
	records []lockcmd.HoldRecord
	work    int
}

func (s *holdRecordScan) add(t lockcmd.HoldRecord) {
	s.records = append(s.records, t)
	s.work += holdRecordClaimWork * len(t.Claims)
}

func (s *holdRecordScan) proceed() bool {
	s.work++
	return s.work <= maxHoldRecordWork
}

func (s *holdRecordScan) addHolders(l *state.Lock, mode lockcmd.Mode, implied bool) {
	if l.ConflictingHolds(mode) == 0 {
		return
	}
	for h := range l.EachHold() {
		if !s.proceed() {
			return
		}
		if mode.Compatible(h.Mode) || h.Named == lockcmd.None && !implied {
			continue
		}
		g := l.NS.State.GrantOf(h)
		s.add(g.HoldRecord())
		if g.PendingConvert != nil { // an upgrade is queued only on the locks whose mode it changes
			s.add(holdRecord(g.PendingConvert))
		}
	}
}

func (s *holdRecordScan) addWaiters(l *state.Lock, mode lockcmd.Mode) {
	for m := range lockcmd.ModeCount {
		if m != lockcmd.None && mode.Compatible(m) { // suspended requests are listed under None (HF-4.13)
			continue
		}
		for qe := l.FirstOf[m]; qe != nil && s.proceed(); qe = qe.NextInMode {
			if !mode.Compatible(qe.Wanted) {
				s.add(holdRecord(qe.Request))
			}
		}
	}
}
