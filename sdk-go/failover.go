package holdfast

import (
	"context"
	"errors"
	"slices"

	"github.com/holdfast-dev/holdfast/proto/failover"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

var (
	errMissedElection = errors.New("no response since a new leader was elected")
	errForeignWitness = errors.New("the endpoint belongs to another cluster")
)

// newMonitor returns the monitor that aborts the calls at n if n misses an election (HF-11.7).
func (t *transport) newMonitor(n *node) *failover.Monitor {
	return &failover.Monitor{
		URL: n.url,
		AwaitLeader: func(ctx context.Context, afterTerm uint64) (*v1.ClusterRef, error) {
			return t.awaitLeader(ctx, n, afterTerm)
		},
		Endpoints: func() []*failover.Monitor {
			return each(t.nodes, func(n *node) *failover.Monitor { return n.monitor })
		},
		Redirect: t.redirect,
		Go: func(run func(context.Context)) {
			t.logging.Lock()
			defer t.logging.Unlock()
			if t.checking.Err() == nil {
				t.checks.Go(func() { run(t.checking) })
			}
		},
	}
}

// awaitLeader bypasses attempt: a poll must not affect breakers, timeouts or the errors that callers see.
func (t *transport) awaitLeader(ctx context.Context, n *node, afterTerm uint64) (*v1.ClusterRef, error) {
	res, err := n.clients(callKind{control: true}).cluster().AwaitLeader(ctx, &v1.AwaitLeaderRequest{AfterTerm: afterTerm})
	if err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.clusterID != "" && t.clusterID != res.GetCluster().GetClusterId() {
		return nil, errForeignWitness
	}
	return res.GetCluster(), nil
}

// redirect sends the next attempts to the leader if it may be followed, and otherwise to the witness.
func (t *transport) redirect(witness, leader string) {
	i := slices.IndexFunc(t.nodes, func(n *node) bool { return n.url == witness })
	t.mu.Lock()
	t.leader, t.next = nil, i
	t.mu.Unlock()
	t.heard(leader, t.nodes[i])
}

// missedElection is the error of a call that the monitor of n aborted.
func (n *node) missedElection() error {
	return &Error{Reason: ReasonUnavailable, Message: n.url, cause: errMissedElection}
}

// hasWaiters reports whether a caller depends on the session's event stream.
func (s *session) hasWaiters() bool {
	s.lock()
	defer s.unlock()
	return len(s.waits) > 0
}
