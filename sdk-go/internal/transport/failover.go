package transport

import (
	"context"
	"errors"
	"slices"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/failover"
)

var (
	errMissedElection = errors.New("no response since a new leader was elected")
	errForeignWitness = errors.New("the endpoint belongs to another cluster or an older epoch")
)

// newMonitor returns the monitor that aborts the calls at ep if ep misses an election (HF-11.7).
func (t *Transport) newMonitor(ep *Endpoint) *failover.Monitor {
	return &failover.Monitor{
		IsAt: func(leader string) bool { return t.isOnlyEndpointAt(ep, leader) },
		AwaitLeader: func(ctx context.Context, afterTerm uint64) (*v1.ClusterRef, error) {
			return t.awaitLeader(ctx, ep, afterTerm)
		},
		Endpoints: t.monitors,
		// A first call may just be waiting for its connection. A Generic call has no timeout to fall back on.
		Busy:     func(term uint64) bool { return t.Throttle.Busy() || term == 0 && t.cfg.Generic == nil },
		Slow:     func() bool { return t.Throttle.Busy() || t.Timeouts.Level.Load() > 0 },
		Leave:    func(witness *failover.Monitor, leader string) { t.leave(ep, witness, leader) },
		Redirect: t.failOver,
		Go:       t.spawn,
	}
}

func (t *Transport) monitors() []*failover.Monitor {
	var monitors []*failover.Monitor
	for _, ep := range t.Endpoints() {
		monitors = append(monitors, ep.monitor)
	}
	return monitors
}

// awaitLeader bypasses Attempt: a poll must not affect breakers, timeouts or the errors that callers see.
func (t *Transport) awaitLeader(ctx context.Context, ep *Endpoint, afterTerm uint64) (*v1.ClusterRef, error) {
	var resp *v1.AwaitLeaderResponse
	err := t.authenticated(ctx, CallOptions{}, func(ctx context.Context) (err error) {
		resp, err = ep.services(ControlPool).Cluster().AwaitLeader(ctx, &v1.AwaitLeaderRequest{AfterTerm: afterTerm})
		return err
	})
	if err != nil {
		return nil, err
	}
	ref := resp.GetCluster()
	t.observeEpoch(ref)
	if id, epoch := t.incarnation.Current(); id != "" && id != ref.GetClusterId() || ref.GetEpoch() < epoch {
		return nil, errForeignWitness
	}
	return ref, nil
}

// leave routes later calls away from a deposed leader, and moves the event stream if a caller is waiting for it
// there. Both would follow the new leader anyway, so ep need not have failed.
func (t *Transport) leave(ep *Endpoint, witness *failover.Monitor, leader string) {
	if !t.cfg.FollowLeader || t.cfg.Generic != nil { // a Generic transport follows only NOT_LEADER
		return
	}
	t.failOver(witness, leader)
	if stream := t.events.Load(); stream != nil && stream.endpoint == ep && (stream.awaited == nil || stream.awaited()) {
		stream.cancel()
	}
}

// failOver routes the next attempts to the leader if it may be followed, and otherwise to the witness,
// which is the endpoint that reported the election.
func (t *Transport) failOver(witness *failover.Monitor, leader string) {
	t.mu.Lock()
	endpoints := t.Endpoints()
	i := max(slices.IndexFunc(endpoints, func(ep *Endpoint) bool { return ep.monitor == witness }), 0)
	t.leader, t.next = nil, i
	if leader == "" && t.cfg.FollowLeader && t.cfg.Generic == nil && endpoints[i].monitor == witness { // a leader names no URL
		t.leader = endpoints[i]
	}
	t.mu.Unlock()
	t.control.Store(nil)
	t.observeLeader(leader, endpoints[i], true)
}
