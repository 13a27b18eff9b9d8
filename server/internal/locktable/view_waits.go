package locktable

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// maxWaitScan limits the claims that a list of waits examines, and the blockers that it counts.
const maxWaitScan = 1 << 15

// WaitView describes a queued request and its direct blockers.
type WaitView struct {
	Waiter        WaiterView
	Blockers      []WaitStep // the first maxBlockers
	BlockersTotal int
	GroupSize     int // see SampleWaits
}

// WaitList is some of the requests with a claim that matches (HF-9.7).
type WaitList struct {
	Waits      []WaitView
	Total      int  // of all matching requests
	More       bool // later requests follow on another page
	Incomplete bool // only the front of the wait order was examined
}

// LongestWaits lists up to limit of the oldest matching requests that arrived after a position.
func (t *Table) LongestWaits(namespace string, match func(lockcmd.Claim) bool, after lockcmd.Index, limit int) WaitList {
	oldest := smallest[*request]{limit: limit, less: func(a, b *request) bool { return a.arrival.Before(b.arrival) }}
	remaining := 0
	list := t.visitWaits(namespace, match, func(r *request) {
		if after.Before(r.arrival) {
			oldest.add(r)
			remaining++
		}
	})
	list.Waits = t.waitViews(oldest.sorted())
	list.More = len(list.Waits) < remaining
	return list
}

// SampleWaits groups the matching requests by where they wait, and takes the oldest from each group in turn.
// The first of a group has its size.
func (t *Table) SampleWaits(namespace string, match func(lockcmd.Claim) bool, limit int) WaitList {
	type member struct {
		*request
		group waitGroup
		rank  int
	}
	var members []member
	list := t.visitWaits(namespace, match, func(r *request) { members = append(members, member{request: r, group: r.waitGroup()}) })
	slices.SortFunc(members, func(a, b member) int { return a.arrival.Compare(b.arrival) })
	sizes := map[waitGroup]int{}
	first := smallest[member]{limit: limit, less: func(a, b member) bool {
		return a.rank < b.rank || a.rank == b.rank && a.arrival.Before(b.arrival)
	}}
	for _, m := range members {
		m.rank = sizes[m.group]
		sizes[m.group]++
		first.add(m)
	}
	members = first.sorted()
	requests := make([]*request, len(members))
	for i, m := range members {
		requests[i] = m.request
	}
	list.Waits = t.waitViews(requests)
	for i, m := range members[:len(list.Waits)] {
		if m.rank == 0 {
			list.Waits[i].GroupSize = sizes[m.group]
		}
	}
	return list
}

func (t *Table) visitWaits(namespace string, match func(lockcmd.Claim) bool, visit func(*request)) (list WaitList) {
	ns := t.namespaces[namespace]
	if ns == nil {
		return list
	}
	r := ns.order.First
	for work := 0; r != nil && work < maxWaitScan; r = r.order.Next {
		work += len(r.named)
		if slices.ContainsFunc(r.named, match) {
			visit(r)
			list.Total++
		}
	}
	list.Incomplete = r != nil
	return list
}

// waitGroup is where a request is held up. Requests with the same one wait for the same holders there.
type waitGroup struct {
	name string
	mode lockcmd.Mode
}

// waitGroup returns the first lock whose holders or tombstones conflict with r, or else its first claim. It
// reads only counts, because finding the blockers of every request would take quadratic time.
func (r *request) waitGroup() waitGroup {
	for i := range r.entries {
		if qe := &r.entries[i]; !qe.satisfied && qe.lock.conflictingHolds(qe.mode)+qe.lock.delayed.conflicting(qe.mode) > 0 {
			return waitGroup{qe.lock.name, qe.mode}
		}
	}
	return waitGroup{r.named[0].Name, r.named[0].Mode}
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
	Ended   lockcmd.EndReason
	Detail  string
	Grants  []HolderView
	Waits   []WaitView
}

// SessionDetails lists up to limit grants and limit waits. It returns zero for an unknown session.
func (t *Table) SessionDetails(id lockcmd.SessionID, limit int) SessionDetails {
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

// maxSearchedRequests is how many of a session's grants, and of its waits, MatchSession examines.
const maxSearchedRequests = 16

// MatchSession reports whether a live session has a match in its description or, failing that, in the metadata
// of a grant or wait, which it then returns (HF-9.1).
func (t *Table) MatchSession(id lockcmd.SessionID, match func(text string) bool) (metadata string, ok bool) {
	s := t.sessions[id]
	if v := s.view(); match(v.Metadata) || match(v.Principal) {
		return "", true
	}
	for _, g := range s.grantViews(maxSearchedRequests) {
		if match(g.Metadata) {
			return g.Metadata, true
		}
	}
	for r, n := s.waits.First, 0; r != nil && n < maxSearchedRequests; r, n = r.sessionLinks.Next, n+1 {
		if r.isQueued() && match(r.Metadata) {
			return r.Metadata, true
		}
	}
	return "", false
}

// SessionClient returns the principal and metadata of a session, which may have ended.
func (t *Table) SessionClient(id lockcmd.SessionID) (principal, metadata string, known bool) {
	s := t.sessions[id]
	if s == nil {
		return "", "", false
	}
	v := s.view()
	return v.Principal, v.Metadata, true
}
