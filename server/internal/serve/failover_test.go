package serve_test

import (
	"cmp"
	"context"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

// HF-7.5: when the leader is killed or stopped, a follower resumes its forwarded blocking calls on
// the new leader. Commands sent during the election wait for it to finish (HF-10.2).
func TestBlockedAcquireSurvivesFailover(t *testing.T) {
	for name, stop := range map[string]func(*holdfasttest.Server){
		"killed": (*holdfasttest.Server).Kill, "stopped": (*holdfasttest.Server).Stop,
	} {
		t.Run(name, func(t *testing.T) {
			serve.InBubble(t, func(t *testing.T) {
				testBlockedAcquireSurvivesFailover(t, stop)
			})
		})
	}
}

func testBlockedAcquireSurvivesFailover(t *testing.T, stop func(*holdfasttest.Server)) {
	cluster := startCluster(t)
	leader, follower := cluster.Leader(), cluster.Follower()
	c := newClient(t, follower.URL())
	session := c.openSession()
	held := c.mustAcquire(&v1.AcquireRequest{Name: "a", SessionId: session, RequestId: 1})
	var waits sync.WaitGroup
	for _, r := range []*v1.AcquireRequest{
		{Name: "a", Wait: durationpb.New(time.Minute), SessionId: c.openSession(), RequestId: 1, Metadata: "with a session"},
		{Name: "a", Wait: durationpb.New(time.Minute), Metadata: "without a session"},
	} {
		waits.Go(func() {
			got, err := c.Acquire(t.Context(), r)
			if err != nil || got.GetOutcome() != v1.Outcome_OUTCOME_GRANTED {
				t.Errorf("%s: %v, %v", r.GetMetadata(), got, err)
				return
			}
			release := &v1.ReleaseRequest{GrantId: got.GetGrant().GetId(), SessionId: cmp.Or(r.GetSessionId(), got.GetSessionId())}
			if _, err := c.Release(t.Context(), release); err != nil {
				t.Errorf("%s: %v", r.GetMetadata(), err)
			}
		})
	}
	c.waitForWaiters(2)

	stop(leader)
	released, err := c.Release(t.Context(), &v1.ReleaseRequest{
		GrantId: held.GetGrant().GetId(), SessionId: session, RequestId: 2,
	})
	if err != nil || released.GetDepth() != 0 {
		t.Errorf("release during failover: %v, %v", released, err)
	}
	waits.Wait()
}

// waitForWaiters blocks until the cluster has exactly n waiting requests.
func (c *client) waitForWaiters(n uint64) {
	c.t.Helper()
	waitFor(c.t, "the waiter count matches", func() bool {
		status, err := c.cluster.GetStatus(c.t.Context(), &v1.GetStatusRequest{})
		return err == nil && status.GetWaiting() == n
	})
}

// HF-10.2: without a quorum, a command fails within 2s with NO_QUORUM or OUTCOME_UNKNOWN. Later
// commands and linearizable reads fail immediately, and stale reads still work.
func TestNoQuorum(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		nodes := startCluster(t).Servers()
		leader, others := nodes[0], nodes[1:] // the first node bootstraps the cluster
		c := newClient(t, others[0].URL())
		session := c.openSession()
		c.mustAcquire(&v1.AcquireRequest{Name: "a", SessionId: session, RequestId: 1})
		// A linearizable read ensures that this follower has applied the acquire.
		if _, err := c.GetLock(t.Context(), &v1.GetLockRequest{Name: "a"}); err != nil {
			t.Fatal(err)
		}
		leader.Kill()
		others[1].Kill()
		acquire := func(request uint64) error {
			_, err := c.Acquire(t.Context(), &v1.AcquireRequest{Name: "b", SessionId: session, RequestId: request})
			return err
		}
		getLock := func() error {
			_, err := c.GetLock(t.Context(), &v1.GetLockRequest{Name: "a"})
			return err
		}
		within := func(limit time.Duration, call func() error) v1.ErrorReason {
			start := time.Now()
			got := errorDetail(t, call()).GetReason()
			if took := time.Since(start); took > limit {
				t.Errorf("%v returned too late, after %v", got, took)
			}
			return got
		}
		const noQuorum = v1.ErrorReason_ERROR_REASON_NO_QUORUM
		got := within(2*time.Second, func() error { return acquire(2) })
		if got != noQuorum && got != v1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN {
			t.Errorf("first acquire: got %v, want NO_QUORUM or OUTCOME_UNKNOWN", got)
		}
		if got := within(2*time.Second, getLock); got != noQuorum {
			t.Errorf("first read: got %v, want NO_QUORUM", got)
		}
		if got := within(time.Second, func() error { return acquire(3) }); got != noQuorum {
			t.Errorf("second acquire: got %v, want NO_QUORUM", got)
		}
		if got := within(time.Second, getLock); got != noQuorum {
			t.Errorf("second read: got %v, want NO_QUORUM", got)
		}
		read, err := c.GetLock(t.Context(), &v1.GetLockRequest{Name: "a", Stale: true})
		if err != nil || read.GetLock().GetHoldersTotal() != 1 {
			t.Errorf("stale read: got %v, %v; want one holder", read, err)
		}
	})
}

// HF-9.1: a linearizable read on any node sees every acknowledged write.
func TestLinearizableReadsOnFollowers(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		cluster := startCluster(t)
		writer := newClient(t, cluster.Leader().URL())
		session := writer.openSession()
		var readers []*client
		for _, url := range cluster.URLs() {
			readers = append(readers, newClient(t, url))
		}
		for i := range uint64(30) {
			got := writer.mustAcquire(&v1.AcquireRequest{Name: "a", SessionId: session, RequestId: 2*i + 1})
			var wg sync.WaitGroup
			for _, r := range readers {
				wg.Go(func() {
					read, err := r.GetLock(t.Context(), &v1.GetLockRequest{Name: "a"})
					if err != nil || len(read.GetLock().GetHolders()) != 1 ||
						read.GetLock().GetHolders()[0].GetGrant().GetToken() != got.GetGrant().GetToken() {
						t.Errorf("round %d: %v, %v", i, read, err)
					}
				})
			}
			wg.Wait()
			if _, err := writer.Release(t.Context(), &v1.ReleaseRequest{
				GrantId: got.GetGrant().GetId(), SessionId: session, RequestId: 2*i + 2,
			}); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// A graceful shutdown fails blocked calls and streams. Retrying with the same request ID on another
// node resumes the wait.
func TestShutdownFailsBlockedCalls(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		cluster := startCluster(t)
		leader, follower := cluster.Leader(), cluster.Follower()
		c, other := newClient(t, leader.URL()), newClient(t, follower.URL())
		held := c.mustAcquire(&v1.AcquireRequest{Name: "a"})
		waiting := &v1.AcquireRequest{Name: "a", Wait: durationpb.New(time.Minute), SessionId: c.openSession(), RequestId: 1}
		var wg sync.WaitGroup
		wg.Go(func() {
			_, err := c.Acquire(t.Context(), waiting)
			if got := errorDetail(t, err); got.GetReason() != v1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN {
				t.Errorf("with a session: %v", got)
			}
			got, err := other.Acquire(t.Context(), waiting)
			if err != nil || got.GetOutcome() != v1.Outcome_OUTCOME_GRANTED {
				t.Errorf("retry on another node: %v, %v", got, err)
			}
		})
		wg.Go(func() {
			got, err := c.Acquire(t.Context(), &v1.AcquireRequest{Name: "a", Wait: durationpb.New(time.Minute)})
			if err == nil {
				t.Errorf("without a session: %v", got)
			}
		})
		stream, err := c.WatchLocks(t.Context(), &v1.WatchLocksRequest{})
		if err != nil {
			t.Fatal(err)
		}
		receive(t, stream) // the first message confirms the subscription
		wg.Go(func() {
			if got := errorDetail(t, drain(stream)); got.GetReason() != v1.ErrorReason_ERROR_REASON_SHUTTING_DOWN {
				t.Errorf("stream: %v", got)
			}
		})
		c.waitForWaiters(2)
		start := time.Now()
		leader.Stop()
		if took := time.Since(start); took > 5*time.Second {
			t.Errorf("Stop took %v, want at most 5s", took)
		}
		if _, err := other.Release(t.Context(), &v1.ReleaseRequest{GrantId: held.GetGrant().GetId(), SessionId: held.GetSessionId()}); err != nil {
			t.Error(err)
		}
		wg.Wait()
		other.waitForWaiters(0)
	})
}

// HF-4.12: the request is cancelled even if the leader has changed since it was queued.
func TestDisconnectCancelsSessionlessAcquire(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		cluster := startCluster(t)
		for i, node := range []*holdfasttest.Server{cluster.Leader(), cluster.Follower(), cluster.Leader(), cluster.Follower()} {
			c := newClient(t, node.URL())
			held := c.mustAcquire(&v1.AcquireRequest{Name: "a"})
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan error, 1)
			go func() {
				_, err := c.Acquire(ctx, &v1.AcquireRequest{Name: "a", Wait: durationpb.New(time.Minute)})
				done <- err
			}()
			c.waitForWaiters(1)
			if i >= 2 {
				if _, err := c.cluster.TransferLeadership(t.Context(), &v1.TransferLeadershipRequest{}); err != nil {
					t.Error(err)
				}
			}
			cancel()
			if err := <-done; connect.CodeOf(err) != connect.CodeCanceled {
				t.Errorf("got %v, want code canceled", err)
			}
			c.waitForWaiters(0)
			if _, err := c.Release(t.Context(), &v1.ReleaseRequest{GrantId: held.GetGrant().GetId(), SessionId: held.GetSessionId()}); err != nil {
				t.Error(err)
			}
		}
	})
}
