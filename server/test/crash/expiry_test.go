package crash

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

var leases = flag.Int("leases", 1, "number of samples per scenario in TestExpiryLatency")

const (
	leaseTTL         = time.Second // the minimum TTL
	pauseDuration    = time.Second
	massExpiryGrants = 50_000 // grants that expire together; the server ends 1,024 per batch
	batchSize        = 1000
)

// TestExpiryLatency measures how long after its TTL an abandoned lock passes to a waiter, and fails
// if it expires early (HF-2.6). Each scenario isolates a source of delay in HF-2.7: the tick
// interval, a new leader's grace period, failover, a pause or the expiry backlog.
func TestExpiryLatency(t *testing.T) {
	h := newHarness(t)
	times := map[string][]time.Duration{}
	scenarios := []struct {
		name        string
		extraGrants int
		fault       func(ctx context.Context) error
	}{
		{name: "no fault"},
		{name: "leadership transfer", fault: h.transferLeadership},
		{name: "leader crash", fault: h.killLeader},
		{name: "all nodes paused for 1s", fault: h.pauseAll},
		{name: "50,000 simultaneous expiries", extraGrants: massExpiryGrants},
	}
	for range *leases {
		for _, s := range scenarios {
			latency, err := h.measureExpiry(t.Context(), s.extraGrants, s.fault)
			if err != nil {
				t.Fatalf("%s: %v", s.name, err)
			}
			if latency < -leaseTTL/100 {
				t.Errorf("%s: lease expired %v early", s.name, -latency)
			}
			times[s.name] = append(times[s.name], latency)
		}
	}
	var b strings.Builder
	row := func(name string, times []time.Duration) {
		slices.Sort(times)
		percentile := func(q int) time.Duration { return times[(len(times)-1)*q/100].Round(time.Millisecond) }
		fmt.Fprintf(&b, "%-32s n=%-4d median %-7v p99 %-7v max %v\n", name, len(times), percentile(50), percentile(99), percentile(100))
	}
	for _, s := range scenarios {
		row(s.name, times[s.name])
	}
	row("(failover time)", h.leaderRecovery)
	t.Logf("expiry latency beyond the TTL:\n%s", &b)
}

// measureExpiry acquires a lock in a session that is never renewed and holds extraGrants other
// locks. It runs the optional fault and returns how long after the TTL a waiter was granted the
// lock.
func (h *harness) measureExpiry(ctx context.Context, extraGrants int, fault func(context.Context) error) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	leader, err := h.leader(ctx)
	if err != nil {
		return 0, err
	}
	node := h.load.endpoints[(leader+1)%nodes] // a follower, which survives every scenario
	name, ttl := "last/"+rand.Text(), leaseTTL
	start, err := holdAndAbandon(ctx, node, name, ttl, extraGrants)
	// The TTL has to outlast each step of the setup, however slow the machine is.
	for apierror.Detail(err).GetReason() == v1.ErrorReason_ERROR_REASON_SESSION_EXPIRED {
		ttl *= 2
		start, err = holdAndAbandon(ctx, node, name, ttl, extraGrants)
	}
	if err != nil {
		return 0, err
	}
	type grant struct {
		at      time.Time
		outcome v1.Outcome
		err     error
	}
	next := make(chan grant, 1)
	go func() {
		wait := &v1.AcquireRequest{Name: name, Wait: durationpb.New(recoveryTimeout), Ttl: durationpb.New(leaseTTL), Nonce: rand.Text()}
		got, err := node.locks.Acquire(ctx, wait)
		// A pause followed by an election can outlast a call's wait for a leader (HF-10.2). Retry
		// as an SDK would.
		for fault != nil && connect.CodeOf(err) == connect.CodeUnavailable && time.Since(start) > pauseDuration {
			time.Sleep(10 * time.Millisecond)
			got, err = node.locks.Acquire(ctx, wait)
		}
		next <- grant{time.Now(), got.GetOutcome(), err}
	}()
	if fault != nil {
		if err := fault(ctx); err != nil {
			return 0, err
		}
	}
	n := <-next
	if n.err != nil || n.outcome != v1.Outcome_OUTCOME_GRANTED {
		return 0, fmt.Errorf("waiter's acquire: %v, %w", n.outcome, n.err)
	}
	return n.at.Sub(start) - ttl, h.restartStopped(ctx)
}

// holdAndAbandon acquires extraGrants locks and then name in a new session. It returns when it sent the last request.
func holdAndAbandon(ctx context.Context, node *endpoint, name string, ttl time.Duration, extraGrants int) (start time.Time, err error) {
	session, err := node.sessions.OpenSession(ctx, &v1.OpenSessionRequest{Ttl: durationpb.New(ttl)})
	if err != nil {
		return start, err
	}
	if err := acquireMany(ctx, node, session.GetSessionId(), extraGrants); err != nil {
		return start, err
	}
	start = time.Now()
	got, err := node.locks.Acquire(ctx, &v1.AcquireRequest{Name: name, SessionId: session.GetSessionId()})
	if err != nil || got.GetOutcome() != v1.Outcome_OUTCOME_GRANTED {
		return start, fmt.Errorf("holder's acquire: %v, %w", got.GetOutcome(), err)
	}
	return start, nil
}

// acquireMany acquires count distinct locks in a session.
func acquireMany(ctx context.Context, node *endpoint, session uint64, count int) error {
	prefix := "bulk/" + rand.Text()
	for done := 0; done < count; done += batchSize {
		request := &v1.ExecuteRequest{SessionId: session}
		for i := range batchSize {
			request.Operations = append(request.Operations, &v1.Operation{Operation: &v1.Operation_Acquire{
				Acquire: &v1.AcquireRequest{Name: fmt.Sprintf("%s/%d", prefix, done+i)},
			}})
		}
		if _, err := node.locks.Execute(ctx, request); err != nil {
			return err
		}
	}
	return nil
}

func (h *harness) transferLeadership(ctx context.Context) error {
	_, err := h.load.endpoints[0].cluster.TransferLeadership(ctx, &v1.TransferLeadershipRequest{})
	return err
}

// killLeader kills the leader and records the failover time.
func (h *harness) killLeader(ctx context.Context) error {
	leader, err := h.leader(ctx)
	if err != nil {
		return err
	}
	killed := time.Now()
	h.cluster.Nodes[leader].Kill()
	elapsed, err := h.awaitFailover(ctx, leader, killed, len(h.leaderRecovery))
	h.leaderRecovery = append(h.leaderRecovery, elapsed)
	return err
}

func (h *harness) pauseAll(context.Context) error {
	for _, n := range h.cluster.Nodes {
		n.Pause()
	}
	time.Sleep(pauseDuration)
	for _, n := range h.cluster.Nodes {
		n.Resume()
	}
	return nil
}

// restartStopped restarts all killed nodes and waits for them to catch up.
func (h *harness) restartStopped(ctx context.Context) error {
	for i, n := range h.cluster.Nodes {
		if n.PID() == 0 {
			if err := h.restart(ctx, i); err != nil {
				return err
			}
		}
	}
	return nil
}
