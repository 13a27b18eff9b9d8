package stats

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// node applies commands to a real lock table in virtual time.
type node struct {
	*Recorder
	table    locktable.Table
	registry *prometheus.Registry
	metrics  *Metrics
	elapsed  time.Duration
	skew     time.Duration // of the wall clock
}

func newNode() *node {
	n := &node{Recorder: NewRecorder(), table: locktable.New(), registry: prometheus.NewRegistry()}
	n.metrics = NewMetrics(n.registry)
	return n
}

func (n *node) now() time.Time { return epoch.Add(n.elapsed + n.skew) }

func (n *node) apply(commands ...lockcmd.Command) []lockcmd.Result {
	effects := n.table.Apply(lockcmd.Batch{Index: n.table.Index() + 1, Stamp: n.elapsed.Milliseconds(), Version: n.table.SemanticsVersion(), Commands: commands})
	entry := &journal.Entry{ProposedLocally: true, Appended: n.now(), Commands: commands, Effects: effects}
	n.Applied(entry)
	n.metrics.Applied(entry)
	return effects.Results
}

// emit records events without the cost of a lock table.
func (n *node) emit(events ...lockcmd.Event) {
	n.Applied(&journal.Entry{Appended: n.now(), Effects: lockcmd.Effects{Events: events}})
}

func (n *node) sleep(d time.Duration) {
	n.elapsed += d
	n.apply()
}

func (n *node) report(prefix string, change ...func(*Query)) *Report {
	q := Query{Namespace: "default", Prefix: prefix, Window: DefaultWindow, Limit: 10, Series: true, Access: readable{""}}
	for _, f := range change {
		f(&q)
	}
	return n.Report(n.now(), q, func(read func(locktable.Table)) { read(n.table) })
}

func window(d time.Duration) func(*Query) { return func(q *Query) { q.Window = d } }
func in(namespace string) func(*Query)    { return func(q *Query) { q.Namespace = namespace } }

// readable is an Access to disjoint subtrees.
type readable []string

func (r readable) Visible(name string) bool {
	for _, root := range r {
		if lockname.InSubtree(name, root) {
			return true
		}
	}
	return false
}

func (r readable) Subtrees(prefix string) (roots []string) {
	if r.Visible(prefix) {
		return []string{prefix}
	}
	for _, root := range r {
		if lockname.InSubtree(root, prefix) {
			roots = append(roots, root)
		}
	}
	return roots
}

type client struct {
	*node
	lockcmd.Caller
}

func (n *node) client(namespace, host string) client {
	session := n.apply(&lockcmd.OpenSession{Namespace: namespace, TTL: 1 << 30, Metadata: host})[0].Session
	return client{n, lockcmd.Caller{Session: session}}
}

func claims(names ...string) (out []lockcmd.Claim) {
	for _, name := range names {
		out = append(out, lockcmd.Claim{Name: name, Mode: lockcmd.X})
	}
	return out
}

func (c client) acquire(wait time.Duration, names ...string) {
	c.apply(&lockcmd.Acquire{
		Caller: c.Caller, Claims: claims(names...), WaitLimit: wait.Milliseconds(), GrantOptions: lockcmd.GrantOptions{Metadata: fmt.Sprint(names)},
	})
}

func (n *node) grantOf(name string) lockcmd.GrantID {
	return view.Lock(n.table, "default", name).Holders[0].Grant.ID
}

func (c client) release(name string) {
	c.apply(&lockcmd.Release{Caller: c.Caller, Grant: c.grantOf(name)})
}

func expect[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s:\n got %+v\nwant %+v", what, got, want)
	}
}

func names(scopes []Scope) (out []string) {
	for _, s := range scopes {
		out = append(out, s.Name)
	}
	return out
}

func describe(holders []Holder) (out []string) {
	for _, h := range holders {
		s := fmt.Sprint(h.SessionMetadata, " ", h.Name, " ", duration(h.Held))
		if h.Holding {
			s += " holding"
		}
		if h.Cached {
			s += " cached"
		}
		if h.BlockedRequests > 0 {
			s += fmt.Sprintf(" blocked %d for %s", h.BlockedRequests, duration(h.BlockedTime))
		}
		out = append(out, s)
	}
	return out
}
