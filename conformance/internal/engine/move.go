package engine

import (
	"context"
	"fmt"
	"slices"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// move starts to move the case's namespace, unless it is already on its way. Without the option start,
// it waits until the move has completed and the history follows the new home.
func (ex *execution) move(s *scenario.Step) error {
	ctx, cancel := context.WithTimeout(ex.ctx, ex.scaled(defaultTimeout))
	defer cancel()
	req := &v1.MoveNamespaceRequest{Namespace: ex.env.Namespace, Cluster: s.Args[0]}
	if text := s.Opt("revoke-after"); text != "" {
		req.Revoke, req.DrainTimeout = true, durationpb.New(scenario.Duration(text))
	}
	client := ex.env.Servers.Namespaces()
	_, err := client.MoveNamespace(ctx, req)
	for connect.CodeOf(err) == connect.CodeUnavailable && ex.sleep(50*time.Millisecond) == nil {
		_, err = client.MoveNamespace(ctx, req) // a recovered cluster has to reconcile first
	}
	if err != nil || s.Opt("start") != "" {
		return err
	}
	for move := (*v1.NamespaceMove)(nil); ; {
		directory, err := client.GetDirectory(ctx, &v1.GetDirectoryRequest{})
		if err != nil {
			return fmt.Errorf("%w; the move was {%v}", err, move)
		}
		for _, entry := range directory.GetNamespaces() {
			if entry.GetNamespace() == req.GetNamespace() {
				move = entry.GetMove()
			}
		}
		followed := slices.ContainsFunc(directory.GetClusters(), func(c *v1.DirectoryCluster) bool {
			return c.GetName() == req.GetCluster() && c.GetClusterId() == ex.history.ClusterID()
		})
		if followed && move.GetPhase() == v1.MovePhase_MOVE_PHASE_COMPLETED {
			return nil
		}
		_ = ex.sleep(50 * time.Millisecond) // the next call reports cancellation
	}
}
