package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

// maxHoldRecordWork bounds Table.HoldRecords. Examining a hold or queue entry costs one unit, and copying a
// claim costs holdRecordClaimWork.
const (
	maxHoldRecordWork   = 50_000
	holdRecordClaimWork = 9
)

func (g *grant) holdRecord() lockcmd.HoldRecord {
	s := g.session()
	return lockcmd.HoldRecord{
		Since: g.grantedAt, Grant: g.id, Token: g.token(), Claims: g.namedClaims(nil),
		Principal: s.principal, Session: s.id, SessionMetadata: s.metadata, Owner: g.owner.key, Metadata: g.Metadata,
	}
}

func (r *request) holdRecord() lockcmd.HoldRecord {
	s := r.session
	return lockcmd.HoldRecord{
		Since: r.arrivedAt, Arrival: r.arrival, Grant: r.converts, Claims: r.named,
		Principal: s.principal, Session: s.id, SessionMetadata: s.metadata, Owner: r.ownerKey, Metadata: r.Metadata,
	}
}

// HoldRecords returns at least the grants and requests that claim name, cover it from an ancestor or, with
// subtree, claim one of its descendants. It may repeat one. truncated is true if it stopped early, which
// it does after about 5,000 results or 50,000 holds. It is also true while the namespace has a backlog, because a
// request that has left its queue remains unfinished until the backlog emits its outcome (HF-2.3a).
func (t *Table) HoldRecords(namespace, name string, subtree bool) (records []lockcmd.HoldRecord, truncated bool) {
	ns := t.namespaces[namespace]
	if ns == nil {
		return nil, t.hasBacklogIn(namespace)
	}
	var scan holdRecordScan
	for _, c := range lockcmd.ExpandClaims(nil, []lockcmd.Claim{{Name: name, Mode: lockcmd.X}}) {
		if l := ns.find(c.Name); l != nil {
			scan.addHolders(l, c.Mode, subtree)
			scan.addWaiters(l, c.Mode)
		}
	}
	return scan.records, scan.work > maxHoldRecordWork || t.hasBacklogIn(namespace)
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

func (s *holdRecordScan) addHolders(l *lock, mode lockcmd.Mode, implied bool) {
	if l.conflictingHolds(mode) == 0 {
		return
	}
	for h := range l.eachHold() {
		if !s.proceed() {
			return
		}
		if mode.Compatible(h.mode) || h.named == lockcmd.None && !implied {
			continue
		}
		g := l.ns.t.grantOf(h)
		s.add(g.holdRecord())
		if g.pendingConvert != nil { // an upgrade is queued only on the locks whose mode it changes
			s.add(g.pendingConvert.holdRecord())
		}
	}
}

func (s *holdRecordScan) addWaiters(l *lock, mode lockcmd.Mode) {
	for m := range lockcmd.ModeCount {
		if m != lockcmd.None && mode.Compatible(m) { // suspended requests are listed under None (HF-4.13)
			continue
		}
		for qe := l.firstOf[m]; qe != nil && s.proceed(); qe = qe.nextInMode {
			if !mode.Compatible(qe.wanted) {
				s.add(qe.request.holdRecord())
			}
		}
	}
}
