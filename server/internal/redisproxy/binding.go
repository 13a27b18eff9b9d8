package redisproxy

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// clusterCheckGrace is how long the other endpoints have to respond after the first (HF-11.13).
const clusterCheckGrace = 250 * time.Millisecond

// verifyCluster binds a backend to the proxy's cluster, or fails without changing any lock. Each RPCClient keeps to
// the first cluster that responds to it, so two credentials could otherwise hold one lock in different clusters.
func (s *Server) verifyCluster(ctx context.Context, b *backend) error {
	if b.inCluster.Load() {
		return nil
	}
	id, err := s.readClusterID(ctx, b.client)
	if err != nil {
		return err
	}
	if s.clusterID.Load() == nil {
		if err := b.client.CheckCluster(ctx, clusterCheckGrace); err != nil {
			return err
		}
		if _, err := s.readClusterID(ctx, b.client); err != nil { // the check may have found a later epoch
			return err
		}
		s.clusterID.CompareAndSwap(nil, &id)
	}
	if want := *s.clusterID.Load(); id != want {
		return fmt.Errorf("%w: an endpoint is in cluster %s, not %s", holdfast.ErrForked, id, want)
	}
	b.inCluster.Store(true)
	return nil
}

// readClusterID makes a read that every principal may make, and that is never redirected to another cluster.
func (s *Server) readClusterID(ctx context.Context, client *holdfast.RPCClient) (string, error) {
	opts := holdfast.CallOptions{Idempotent: true, KeepTrying: func(err error) bool { return !errors.Is(err, holdfast.ErrForked) }}
	resp, err := holdfast.Call(ctx, client, opts, func(ctx context.Context, n holdfast.Node) (*v1.GetLockResponse, error) {
		resp, err := holdfastv1connect.NewLockServiceClient(n.Client()).GetLock(ctx,
			&v1.GetLockRequest{Name: "holdfast/cluster-id", Stale: true})
		if err != nil {
			return nil, err
		}
		return resp, s.epochs.observe(n, resp.GetCluster())
	})
	return resp.GetCluster().GetClusterId(), err
}

// epochTracker applies HF-11.21 to all credentials together. Each RPCClient knows only the epochs that it has seen
// itself, so after a recovery one could otherwise keep using the old nodes. The zero value is ready to use, and is
// safe for concurrent use.
type epochTracker struct {
	mu      sync.Mutex
	highest map[string]uint32 // by cluster ID
}

// observe records the epoch of a response. If that epoch is out of date, it returns an error after which
// holdfast.Call tries the next endpoint.
func (t *epochTracker) observe(from holdfast.Node, ref *v1.ClusterRef) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if highest := t.highest[ref.GetClusterId()]; ref.GetEpoch() < highest {
		return apierror.ToConnect(&v1.Error{Reason: v1.ErrorReason_ERROR_REASON_NO_QUORUM,
			Message: fmt.Sprintf("%s is in epoch %d, but the cluster has reached epoch %d; stop that node, which serves state from before a recovery",
				from.URL(), ref.GetEpoch(), highest)})
	}
	if t.highest == nil {
		t.highest = map[string]uint32{}
	}
	t.highest[ref.GetClusterId()] = ref.GetEpoch()
	return nil
}
