package tablefuzz

import (
	"slices"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/input/search"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

const pageSize = 100

// readViews runs the queries of the read RPCs, converts and redacts their results, and checks that they leave
// the table unchanged.
func (w *world) readViews() {
	w.logf("  read the views")
	before := w.table.Hash()
	for _, namespace := range namespaces {
		if view.LockCount(w.table, namespace) > 0 {
			w.readLocks(namespace)
			w.browse(namespace)
		}
		if settings := w.table.ExportSettings(namespace); w.table.Placement(namespace).State == lockcmd.Sealed {
			other := locktable.New()
			other.Apply(lockcmd.Batch{Index: 1, Commands: []lockcmd.Command{&lockcmd.SetSemantics{Version: w.table.SemanticsVersion()}}})
			must("import the settings in another cluster", other.CheckImport(namespace, settings))
		}
		marshal(protoconv.QuotaUsage(w.table, lockcmd.NamespaceScope, namespace))
	}
	for _, s := range w.sessions {
		w.readSession(s)
	}
	for _, r := range w.waiters {
		w.checkExplanation(view.ExplainRequest(w.table, r.session.id, r.request, pageSize))
	}
	if g := newest(len(w.calls), w.grants); g != nil && len(w.waiters) > 0 { // only one, because each builds a table
		w.preview(g.session.id, pick(len(w.sessions), g.id, 0))
	}
	view.Tenants(w.table, lockcmd.PrincipalScope, "", pageSize, func(string) bool { return true })
	w.consumers.readReports(w.table)
	if w.table.Hash() != before {
		failf("a view changed the state hash")
	}
}

func (w *world) readLocks(namespace string) {
	now := w.table.Time()
	locks, _ := view.LocksIn(w.table, namespace, []string{""}, "", pageSize)
	for i := range locks {
		lock := protoconv.Lock(new(view.Lock(w.table, namespace, locks[i].Name)), now)
		if partial.Visible(lock.GetName()) {
			lock.Freeze = nil // may be on a hidden ancestor, whose name is part of the visible one
			checkRedacted(&v1.GetLockResponse{Lock: lock})
		}
		w.checkExplanation(view.ExplainLock(w.table, namespace, locks[i].Name, 3))
	}
	view.LocksIn(w.table, namespace, visibleNames, "", 1)
	for _, d := range view.Deadlocks(w.table, namespace, pageSize) {
		checkRedacted(&v1.ListDeadlocksResponse{Deadlocks: []*v1.Deadlock{protoconv.Deadlock(&d, now)}})
	}
	suspected, _ := view.SuspectedDeadlocks(w.table, namespace)
	for _, d := range suspected {
		checkRedacted(&v1.ListDeadlocksResponse{Suspected: []*v1.SuspectedDeadlock{protoconv.SuspectedDeadlock(d, now)}})
	}
}

func (w *world) browse(namespace string) {
	now, roots := w.table.Time(), partial.Subtrees("")
	view.ScanChildren(w.table, namespace, "", []string{""}, "", 2)
	view.ScanChildren(w.table, namespace, names[0], partial.Subtrees(names[0]), "", pageSize)
	matches, _ := view.ScanMatches(w.table, namespace, search.Matcher("x"), roots, "", pageSize)
	found := &v1.SearchLocksResponse{}
	for i := range matches {
		found.Locks = append(found.Locks, protoconv.LockSummary(&matches[i], now))
	}
	checkRedacted(found)
	waits := view.LongestWaits(w.table, namespace, func(c lockcmd.Claim) bool { return partial.Visible(c.Name) }, lockcmd.Index{}, pageSize).Waits
	checkRedacted(&v1.ListWaitsResponse{Waits: protoconv.Waits(waits, now)})
	view.CurrentWaits(w.table, namespace, "", pageSize)
	view.OldestGrants(w.table, namespace, "", 2, func(string, lockcmd.GrantHolder) {})
	view.SessionsOf(w.table, "", namespace, 0, 2)
}

func (w *world) readSession(s *session) {
	if _, alive := view.Session(w.table, s.id); !alive {
		marshal(protoconv.MissingSessionError(w.table, s.id))
		return
	}
	response := &v1.GetSessionResponse{}
	protoconv.SetSessionDetails(response, new(view.DescribeSession(w.table, s.id, pageSize)), w.table.Time())
	checkRedacted(response)
	for _, g := range view.ReleaseRequests(w.table, s.id, 0) {
		marshal(protoconv.PendingReleaseRequest(&g, nil))
	}
}

func (w *world) checkExplanation(e view.Explanation) {
	if !e.Waiting {
		return
	}
	if len(e.Steps) == 0 && !w.backlog {
		failf("nothing explains why a request waits: %s\n%s", describe(e.Waiter), view.Dump(w.table))
	}
	response := &v1.ExplainWaitResponse{Waiting: true, Waiter: protoconv.Waiter(&e.Waiter, w.table.Time())}
	for i := range e.Steps {
		response.Steps = append(response.Steps, protoconv.WaitStep(&e.Steps[i], w.table.Time()))
	}
	checkRedacted(response)
}

// preview simulates the revocation of a grant or, if id is 0, of a session.
func (w *world) preview(session lockcmd.SessionID, id lockcmd.GrantID) {
	preview := view.PreviewRevoke(w.table, session, id, pageSize)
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
