package redisproxy

import (
	"context"
	"errors"
	"fmt"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// clusterCheckGrace is how long the other endpoints have to respond after the first (HF-11.13).
const clusterCheckGrace = 250 * time.Millisecond

// verifyCluster binds a backend to the proxy's cluster, or fails without changing any lock. Each RPCClient keeps to
// the first cluster that responds to it, so two credentials could otherwise hold one lock in different clusters.
func (s *Server) verifyCluster(ctx context.Context, b *backend) error {
	if b.inCluster.Load() {
		return nil
	}
	keepTrying := func(err error) bool { return !errors.Is(err, holdfast.ErrForked) }
	id, err := clusterID(ctx, b.client, holdfast.CallOptions{Idempotent: true, KeepTrying: keepTrying})
	if err != nil {
		return err
	}
	if s.clusterID.Load() == nil {
		if err := compareEndpoints(ctx, b.client, id); err != nil {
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

// compareEndpoints fails if an endpoint reports another cluster than id. It ignores those that do not respond.
func compareEndpoints(ctx context.Context, client *holdfast.RPCClient, id string) error {
	ctx, cancel := context.WithTimeout(ctx, clusterCheckGrace)
	defer cancel()
	nodes := client.Nodes()
	results := make(chan error, len(nodes))
	for _, n := range nodes {
		go func() {
			other, err := clusterID(ctx, client, holdfast.CallOptions{Only: &n, KeepTrying: func(error) bool { return false }})
			if err != nil || other == id {
				results <- nil
				return
			}
			results <- fmt.Errorf("%w: %s is in cluster %s, but another endpoint is in %s", holdfast.ErrForked, n.URL(), other, id)
		}()
	}
	for range nodes {
		if err := <-results; err != nil {
			return err
		}
	}
	return nil
}

// clusterID makes a read that every principal may make, and that is never redirected to another cluster.
func clusterID(ctx context.Context, client *holdfast.RPCClient, opts holdfast.CallOptions) (string, error) {
	resp, err := holdfast.Call(ctx, client, opts, func(ctx context.Context, n holdfast.Node) (*v1.GetLockResponse, error) {
		return holdfastv1connect.NewLockServiceClient(n, n.URL()).GetLock(ctx, &v1.GetLockRequest{Name: "holdfast/cluster-id", Stale: true})
	})
	return resp.GetCluster().GetClusterId(), err
}
