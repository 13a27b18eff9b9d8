package stats

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

const second = time.Second

// scriptedNode runs 50 seconds of a workload with every kind of event.
func scriptedNode() *node {
	n := newNode()
	a, b, c, d := n.client("default", "a"), n.client("default", "b"), n.client("default", "c"), n.client("default", "d")
	n.client("other", "e").acquire(0, "orders/1")

	a.acquire(0, "orders/1") // at 0 s
	for range 2 {            // refused, and then retried
		n.apply(&lockcmd.Acquire{Caller: lockcmd.Caller{Session: b.Session, Request: 1}, Claims: claims("orders/1")})
	}
	b.acquire(time.Hour, "orders/1")
	d.acquire(2*second, "orders/1")
	n.sleep(second)
	c.acquire(time.Hour, "orders/1")
	n.sleep(second) // d times out
	n.sleep(2 * second)
	a.release("orders/1") // at 4 s
	n.sleep(16 * second)
	b.release("orders/1") // at 20 s
	n.sleep(second)
	n.apply(&lockcmd.RevokeGrant{Grant: n.grantOf("orders/1")})

	n.apply(&lockcmd.Acquire{Caller: d.Caller, Claims: claims("orders/2", "orders/3"), GrantOptions: lockcmd.GrantOptions{Lease: 3000}})
	n.sleep(3 * second) // the lease expires at 24 s

	a.acquire(0, "jobs/x")
	b.acquire(0, "jobs/y")
	a.acquire(time.Hour, "jobs/y") // still waits at the end
	b.acquire(time.Hour, "jobs/x") // the victim
	d.acquire(time.Hour, "jobs/x")
	n.sleep(second)
	n.apply(&lockcmd.CloseSession{Session: d.Session})
	n.sleep(25 * second)
	return n
}

// HF-9.4, HF-19.1, HF-19.5.
func TestReportMatchesScriptedWorkload(t *testing.T) {
	n := scriptedNode()
	for _, w := range []time.Duration{time.Minute, 5 * time.Minute, 15 * time.Minute, time.Hour} {
		r := n.report("", window(w))
		r.Total.Wait.P50, r.Total.Hold.P50 = r.Total.Wait.P50.Round(second), r.Total.Hold.P50.Round(second)
		expect(t, "total", r.Total, Scope{Namespace: "default", Holders: 2, Waiters: 1, Activity: Activity{
			Counts: [...]uint64{
				Requests: 11, Acquisitions: 6, Contended: 7, Refused: 1, Timeouts: 1, Cancellations: 1, Expirations: 1, Revocations: 1, Deadlocks: 1,
				CachedGrants: 0,
			},
			MaxQueueLength: 3,
			Wait:           Durations{Count: 5, Total: 26 * second, P50: 2 * second, P90: 19 * second, P99: 19 * second, Max: 19 * second},
			Hold:           Durations{Count: 4, Total: 24 * second, P50: 3 * second, P90: 16 * second, P99: 16 * second, Max: 16 * second},
		}})
		expect(t, "children", names(r.Children), []string{"orders", "jobs"})
		expect(t, "most contended", names(r.MostContended), []string{"jobs/y", "orders/1", "jobs/x"})
		expect(t, "waiters of jobs/y", []any{r.MostContended[0].Waiters, r.MostContended[0].Waited}, []any{1, 26 * second})
		expect(t, "longest holders", describe(r.LongestHolders),
			[]string{"a jobs/x 26s holding", "b jobs/y 26s holding", "b orders/1 16s", "d orders/2 3s"})
		// c arrived while a held orders/1, but most of its wait is b's fault.
		expect(t, "worst blockers", describe(r.WorstBlockers), []string{
			"b jobs/y 26s holding blocked 1 for 26s", "b orders/1 16s blocked 1 for 16s",
			"a orders/1 4s blocked 3 for 9s", "a jobs/x 26s holding blocked 1 for 1s",
		})
		expect(t, "exact lists", r.ChildrenExact && r.MostContendedExact && r.LongestHoldersExact, true)
		expect(t, "period", []any{r.Start, r.End, r.Truncated}, []any{epoch, epoch.Add(50 * second), false})
	}
	for prefix, want := range map[string]uint64{"orders": 6, "orders/1": 5, "orders/3": 1, "order": 0, "orders/1/x": 0} {
		got := n.report(prefix).Total
		expect(t, "requests of "+prefix, []any{got.Counts[Requests], got.Accuracy}, []any{want, Exact})
	}
	var requests []uint64
	for _, i := range n.report("").Series {
		requests = append(requests, i.Counts[Requests])
	}
	expect(t, "series", requests, []uint64{5, 0, 6, 0, 0})

	all := n.report("", in("*"), func(q *Query) { q.Limit = 2 })
	expect(t, "cluster", []any{all.Total.Counts[Requests], all.Total.Holders, all.Children[1].Namespace}, []any{uint64(12), 3, "other"})
	expect(t, "holders of the cluster", describe(all.LongestHolders), []string{"e orders/1 50s holding", "a jobs/x 26s holding"})
}

func (n *node) gather() map[string]float64 {
	got := map[string]float64{}
	for _, family := range must(n.registry.Gather()) {
		for _, m := range family.GetMetric() {
			name := strings.TrimPrefix(family.GetName(), "holdfast_lock_")
			for _, label := range m.GetLabel() {
				name += " " + label.GetValue()
			}
			got[name] = m.GetCounter().GetValue() + m.GetHistogram().GetSampleSum()
		}
	}
	return got
}

func TestMetricsMatchScriptedWorkload(t *testing.T) {
	expect(t, "metrics", scriptedNode().gather(), map[string]float64{
		"requests_total": 12, "contended_total": 7, "timeouts_total": 1, "revocations_total": 1,
		"acquisitions_total granted": 7, "acquisitions_total held": 1, "acquisitions_total timeout": 1,
		"acquisitions_total deadlock": 1, "acquisitions_total cancelled": 1, "acquisitions_total suspended": 0,
		"expirations_total lease": 1, "expirations_total session": 0, "expirations_total max_hold": 0,
		"deadlocks_total aborted": 1, "deadlocks_total reordered": 0,
		"order_violations_total allowed": 0, "order_violations_total rejected": 0,
		"wait_duration_seconds": 26, "hold_duration_seconds": 24, "queue_length": 9, "cached_grants_total": 0,
	})
}

// HF-19.1, HF-19.5.
func TestCachedGrantsAreNotTimedAsHolds(t *testing.T) {
	n := newNode()
	n.apply(&lockcmd.SetSemantics{Version: lockcmd.Version5})
	a := n.client("default", "a")
	for _, name := range []string{"idle", "confirmed", "open"} {
		request := &lockcmd.Acquire{Caller: a.Caller, Owner: name, Claims: claims(name)}
		request.Cached = true
		if result := n.apply(request)[0]; !result.Grant.Cached {
			t.Fatalf("got %+v, want a cached grant", result)
		}
	}
	n.apply(&lockcmd.Renew{Caller: a.Caller, Grant: n.grantOf("confirmed")})
	n.sleep(4 * second)
	a.acquire(0, "plain")
	n.sleep(second)
	for _, name := range []string{"idle", "confirmed", "plain"} {
		a.release(name)
	}
	n.sleep(second)
	r := n.report("")
	expect(t, "totals", []any{r.Total.Counts[CachedGrants], r.Total.Hold.Count, r.Total.Hold.Max}, []any{uint64(2), uint64(1), second})
	expect(t, "longest holders", describe(r.LongestHolders), []string{"a open 6s holding cached", "a confirmed 5s cached", "a plain 1s"})
	metrics := n.gather()
	expect(t, "metrics", []float64{metrics["cached_grants_total"], metrics["hold_duration_seconds"]}, []float64{2, 1})
}

// HF-19.1, HF-4.14.
func TestSuspendedRequestsAreCountedOnce(t *testing.T) {
	n := newNode()
	a := n.client("default", "a")
	n.apply(&lockcmd.Freeze{Namespace: "default", Reason: "repairs"})
	a.acquire(0, "doc")
	a.acquire(second, "doc")
	n.sleep(second)
	expect(t, "counts", n.report("doc").Total.Counts, [...]uint64{Requests: 2, Contended: 2, Refused: 1, Timeouts: 1, CachedGrants: 0})
}

func TestConversionsAreRequestsButNotAcquisitions(t *testing.T) {
	n := newNode()
	a, b := n.client("default", "a"), n.client("default", "b")
	shared := []lockcmd.Claim{{Name: "doc", Mode: lockcmd.S}}
	grant := n.apply(&lockcmd.Acquire{Caller: a.Caller, Claims: shared}, &lockcmd.Acquire{Caller: b.Caller, Claims: shared})[1].Grant.ID
	for _, wait := range []lockcmd.Millis{0, 5000} {
		n.apply(&lockcmd.Convert{Caller: b.Caller, Grant: grant, Mode: lockcmd.X, WaitLimit: wait})
	}
	n.sleep(second)
	a.release("doc")
	r := n.report("doc")
	expect(t, "counts", r.Total.Counts, [...]uint64{Requests: 4, Acquisitions: 2, Contended: 2, Refused: 1, CachedGrants: 0})
	expect(t, "blockers", describe(r.WorstBlockers), []string{"a doc 1s blocked 1 for 1s"})
}

// HF-19.4.
func TestPercentilesAreWithinTwoPercent(t *testing.T) {
	n := newNode()
	for i := range int64(1000) {
		n.sleep(second)
		n.emit(lockcmd.Event{Kind: lockcmd.EventGrantEnded, Namespace: "default", Claims: claims("a"), Held: (i + 1) * 10})
	}
	hold := n.report("a", window(time.Hour)).Total.Hold
	for want, got := range map[time.Duration]time.Duration{5 * second: hold.P50, 9 * second: hold.P90, 9900 * time.Millisecond: hold.P99} {
		if (got - want).Abs() > want/50 {
			t.Errorf("percentile is %s, want %s", got, want)
		}
	}
}

// HF-19.6.
func TestReportOmitsHiddenLocks(t *testing.T) {
	n := newNode()
	spy, mixed, tenant := n.client("default", "secret host"), n.client("default", "mixed"), n.client("default", "tenant")
	spy.acquire(0, "team", "secret/1")
	mixed.acquire(0, "open/1", "secret/2")
	n.client("secret", "secret host").acquire(0, "open/1")
	n.client("default", "secret waiter").acquire(time.Hour, "secret/2")
	tenant.acquire(time.Hour, "team/mine/1")
	tenant.acquire(time.Hour, "open/1", "secret/3")
	n.sleep(second)
	for _, state := range []string{" holding", ""} {
		r := n.report("", func(q *Query) { q.Access = readable{"open", "team/mine"} })
		if text := fmt.Sprintf("%+v", r); strings.Contains(text, "secret") {
			t.Errorf("the report reveals a secret: %s", text)
		}
		expect(t, "requests", []any{r.Total.Counts[Requests], r.Restricted}, []any{uint64(3), true})
		expect(t, "children", names(r.Children), []string{"open", "team/mine"})
		expect(t, "blockers", describe(r.WorstBlockers), []string{"mixed open/1 1s" + state + " blocked 1 for 1s"})
		expect(t, "metadata for an administrator", n.report("team/mine").WorstBlockers[0].Metadata, "[team secret/1]")
		n.apply(&lockcmd.CloseSession{Session: spy.Session}, &lockcmd.CloseSession{Session: mixed.Session})
	}
}

func TestLongQueueIsNotScannedCompletely(t *testing.T) {
	n := newNode()
	c := n.client("default", "a")
	const waiters = maxWaiterClaims / 2
	for i := range waiters + 1 {
		n.apply(&lockcmd.Acquire{Caller: c.Caller, Owner: fmt.Sprint(i), Claims: claims("a/b"), WaitLimit: 5000})
	}
	n.sleep(second)
	r := n.report("a")
	expect(t, "waiters and exactness", []any{r.Total.Waiters, r.MostContendedExact}, []any{waiters, false})
	c.release("a/b")
	expect(t, "blocked time", n.report("a").WorstBlockers[0].BlockedTime, waiters*1000)
}

// Sessionless acquires leave many ended sessions behind.
func TestLongestHolderIsFoundAmongManySessions(t *testing.T) {
	n := newNode()
	n.client("default", "stuck").acquire(0, "a")
	for range 25_000 {
		n.apply(&lockcmd.Acquire{Namespace: "default", TTL: 1000, Claims: claims("a")})
	}
	r := n.report("")
	expect(t, "holders", []any{describe(r.LongestHolders), r.LongestHoldersExact}, []any{[]string{"stuck a 0s holding"}, true})
	expect(t, "refused", r.Total.Counts[Refused], 25_000)
}

// HF-19.4: another cluster served the namespace for a part of the period.
func TestNothingIsExactAcrossAMove(t *testing.T) {
	n := newNode()
	n.apply(&lockcmd.EnableSharding{Name: "west"}, &lockcmd.Reconcile{})
	n.sleep(time.Minute)
	n.apply(&lockcmd.SetPlacement{Placement: lockcmd.Placement{Namespace: "default", Generation: 1}})
	n.sleep(time.Minute)
	n.client("default", "a").acquire(0, "used")
	marks := func(r *Report) []any {
		return []any{r.Total.Accuracy, r.Series[0].Accuracy, r.Series[len(r.Series)-1].Accuracy, r.ChildrenExact, r.MostContendedExact, r.LongestHoldersExact}
	}
	expect(t, "across the move", marks(n.report("")), []any{LowerBound, Untracked, Exact, false, false, false})
	expect(t, "arrival", []time.Time{n.report("").Arrival, n.report("", window(30*second)).Arrival}, []time.Time{epoch.Add(time.Minute), {}})
	expect(t, "unused name", n.report("unused").Total.Accuracy, Untracked)
	expect(t, "after the move", marks(n.report("", window(30*second))), []any{Exact, Exact, Exact, true, true, true})
}

// HF-19.5: an upgrade that leaves its grant's mode on the prefix unchanged is not in the prefix's queue.
func TestUpgradeBelowThePrefixIsContended(t *testing.T) {
	n := newNode()
	a, b := n.client("default", "a"), n.client("default", "b")
	share := func(c client) lockcmd.GrantID {
		return n.apply(&lockcmd.Acquire{Caller: c.Caller, Claims: []lockcmd.Claim{{Name: "db/t", Mode: lockcmd.IX}}})[0].Grant.ID
	}
	share(a)
	n.apply(&lockcmd.Convert{Caller: b.Caller, Grant: share(b), Mode: lockcmd.X, WaitLimit: 60_000})
	n.sleep(5 * second)
	r := n.report("db")
	expect(t, "waiting time", []any{r.MostContended[0].Waited, r.MostContendedExact}, []any{5 * second, true})
}
