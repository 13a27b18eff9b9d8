package locktable

import "slices"

// maxWaitScan limits the claims that LongestWaits examines, and the blockers that a list of waits
// counts.
const maxWaitScan = 1 << 15

// WaitView describes a queued request and its direct blockers.
type WaitView struct {
	Waiter        WaiterView
	Blockers      []WaitStep // the first maxBlockers
	BlockersTotal int
}

// LongestWaits returns up to limit of the oldest requests with a claim that matches, and the number of
// all such requests (HF-9.7). If incomplete is true, it examined only the front of the wait order.
func (t *Table) LongestWaits(namespace string, match func(Claim) bool, limit int) (waits []WaitView, total int, incomplete bool) {
	ns := t.namespaces[namespace]
	if ns == nil {
		return nil, 0, false
	}
	oldest := smallest[*request]{limit: limit, less: func(a, b *request) bool { return a.arrival.before(b.arrival) }}
	r := ns.order.First
	for work := 0; r != nil && work < maxWaitScan; r = r.order.Next {
		work += len(r.named)
		if slices.ContainsFunc(r.named, match) {
			oldest.add(r)
			total++
		}
	}
	return t.waitViews(oldest.sorted()), total, r != nil
}

// waitViews describes as many of the requests as the limits on a view allow, and at least one.
func (t *Table) waitViews(requests []*request) (views []WaitView) {
	entries, work, scanned := 0, 0, 0
	for _, r := range requests {
		if entries >= maxPageEntries || work >= maxWaitScan || scanned > maxExplainScan {
			break
		}
		scanned += r.blockerScanBound()
		position, blockers, total := r.blockers()
		v := WaitView{Waiter: r.view(), BlockersTotal: total}
		v.Waiter.Position = position
		for _, b := range blockers {
			step, _ := t.explainBlocker(b, 1)
			v.Blockers, entries = append(v.Blockers, step), entries+len(step.Claims)
		}
		views, entries, work = append(views, v), entries+len(r.named), work+position*len(r.entries)
	}
	return views
}

// SessionDetails describes a live or ended session with its oldest grants and waits (HF-9.8).
type SessionDetails struct {
	Session SessionView
	Ended   EndReason
	Detail  string
	Grants  []HolderView
	Waits   []WaitView
}

// SessionDetails lists up to limit grants and limit waits. It returns zero for an unknown session.
func (t *Table) SessionDetails(id SessionID, limit int) SessionDetails {
	s := t.sessions[id]
	if s == nil {
		return SessionDetails{}
	}
	var queued []*request
	for r := s.waits.First; r != nil && s.alive() && len(queued) < limit; r = r.sessionLinks.Next {
		if r.isQueued() {
			queued = append(queued, r)
		}
	}
	return SessionDetails{Session: s.view(), Ended: s.ended, Detail: s.detail, Grants: s.grantViews(limit), Waits: t.waitViews(queued)}
}

func (s *session) grantViews(limit int) (views []HolderView) {
	entries := 0
	for g := range s.eachGrant() {
		if len(views) == limit || entries >= maxPageEntries {
			break
		}
		v := g.view()
		views, entries = append(views, v), entries+len(v.Grant.Claims)
	}
	return views
}
