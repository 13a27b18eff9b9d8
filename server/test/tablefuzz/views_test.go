package tablefuzz

import (
	"slices"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/input/search"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

const pageSize = 100

// readViews runs the queries of the read RPCs, converts and redacts their results, and checks that they leave
// the table unchanged.
func (w *world) readViews() {
	w.logf("  read the views")
	before := w.table.Hash()
	for _, namespace := range namespaces {
		if w.table.LockCount(namespace) > 0 {
			w.readLocks(namespace)
			w.browse(namespace)
		}
		if settings := w.table.ExportSettings(namespace); w.table.Placement(namespace).State == lockcmd.Sealed {
			must("import the settings in another cluster", locktable.New().CheckImport(namespace, settings))
		}
		marshal(protoconv.QuotaUsage(w.table, lockcmd.NamespaceScope, namespace))
	}
	for _, s := range w.sessions {
		w.readSession(s)
	}
	for _, r := range w.waiters {
		w.checkExplanation(w.table.ExplainRequest(r.session.id, r.request, pageSize))
	}
	if g := newest(len(w.calls), w.grants); g != nil && len(w.waiters) > 0 { // only one, because each builds a table
		w.preview(g.session.id, pick(len(w.sessions), g.id, 0))
	}
	w.table.Tenants(lockcmd.PrincipalScope, "", pageSize, func(string) bool { return true })
	w.consumers.readReports(w.table)
	if w.table.Hash() != before {
		failf("a view changed the state hash")
	}
}

func (w *world) readLocks(namespace string) {
	now := w.table.Time()
	locks, _ := w.table.Locks(namespace, "", "", pageSize)
	for i := range locks {
		lock := protoconv.Lock(new(w.table.Lock(namespace, locks[i].Name)), now)
		if partial.Visible(lock.GetName()) {
			lock.Freeze = nil // may be on a hidden ancestor, whose name is part of the visible one
			checkRedacted(&v1.GetLockResponse{Lock: lock})
		}
		w.checkExplanation(w.table.ExplainLock(namespace, locks[i].Name, 3))
	}
	w.table.LocksIn(namespace, visibleNames, "", 1)
	for _, d := range w.table.Deadlocks(namespace, pageSize) {
		checkRedacted(&v1.ListDeadlocksResponse{Deadlocks: []*v1.Deadlock{protoconv.Deadlock(&d, now)}})
	}
	suspected, _ := w.table.SuspectedDeadlocks(namespace)
	for _, d := range suspected {
		checkRedacted(&v1.ListDeadlocksResponse{Suspected: []*v1.SuspectedDeadlock{protoconv.SuspectedDeadlock(d, now)}})
	}
}

func (w *world) browse(namespace string) {
	now, roots := w.table.Time(), partial.Subtrees("")
	w.table.ScanChildren(namespace, "", []string{""}, "", 2)
	w.table.ScanChildren(namespace, names[0], partial.Subtrees(names[0]), "", pageSize)
	matches, _ := w.table.ScanMatches(namespace, search.Matcher("x"), roots, "", pageSize)
	found := &v1.SearchLocksResponse{}
	for i := range matches {
		found.Locks = append(found.Locks, protoconv.LockSummary(&matches[i], now))
	}
	checkRedacted(found)
	waits := w.table.LongestWaits(namespace, func(c lockcmd.Claim) bool { return partial.Visible(c.Name) }, lockcmd.Index{}, pageSize).Waits
	checkRedacted(&v1.ListWaitsResponse{Waits: protoconv.Waits(waits, now)})
	w.table.CurrentWaits(namespace, "", pageSize)
	w.table.OldestGrants(namespace, "", 2, func(string, lockcmd.GrantHolder) {})
	w.table.Sessions(namespace, 0, 2)
}

func (w *world) readSession(s *session) {
	if _, alive := w.table.Session(s.id); !alive {
		marshal(protoconv.MissingSessionError(w.table, s.id))
		return
	}
	response := &v1.GetSessionResponse{}
	protoconv.SetSessionDetails(response, new(w.table.SessionDetails(s.id, pageSize)), w.table.Time())
	checkRedacted(response)
	for _, g := range w.table.ReleaseRequests(s.id, 0) {
		marshal(protoconv.PendingReleaseRequest(&g, nil))
	}
}

func (w *world) checkExplanation(e locktable.Explanation) {
	if !e.Waiting {
		return
	}
	if len(e.Steps) == 0 && !w.backlog {
		failf("nothing explains why a request waits: %s\n%s", describe(e.Waiter), w.table.Dump())
	}
	response := &v1.ExplainWaitResponse{Waiting: true, Waiter: protoconv.Waiter(&e.Waiter, w.table.Time())}
	for i := range e.Steps {
		response.Steps = append(response.Steps, protoconv.WaitStep(&e.Steps[i], w.table.Time()))
	}
	checkRedacted(response)
}

// preview simulates the revocation of a grant or, if id is 0, of a session.
func (w *world) preview(session lockcmd.SessionID, id lockcmd.GrantID) {
	preview := w.table.PreviewRevoke(session, id, pageSize)
	if preview == nil {
		return
	}
	outcomes, err := preview.Simulate()
	must("preview a revocation", err)
	response := &v1.PreviewRevokeResponse{Lost: protoconv.HeldGrants(preview.Lost, w.table.Time())}
	for i := range outcomes {
		if !slices.ContainsFunc(w.waiters, func(r *waiter) bool { return r.arrival == outcomes[i].Waiter.Arrival }) {
			failf("a preview predicts the outcome of a request that is not waiting: %s", describe(outcomes[i]))
		}
		response.Next = append(response.Next, protoconv.PredictedOutcome(&outcomes[i], w.table.Time()))
	}
	checkRedacted(response)
	if !w.backlog && !preview.Incomplete { // a preview ignores the backlog
		w.comparePreview(session, id, outcomes)
	}
}
