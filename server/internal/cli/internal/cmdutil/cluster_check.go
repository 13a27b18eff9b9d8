package cmdutil

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

// ProbeTimeout bounds a check of one endpoint.
const ProbeTimeout = 2 * time.Second

// ClusterCheckGrace limits how long an unresponsive endpoint delays an acquire.
const ClusterCheckGrace = 250 * time.Millisecond

// CheckOneCluster returns an error if the configured endpoints belong to different clusters
// (HF-11.13). It ignores endpoints that do not respond within ProbeTimeout, or within grace of the
// first response. Later calls use only the latest epoch that it finds (HF-11.22).
func (env *Env) CheckOneCluster(ctx context.Context, grace time.Duration) error {
	nodes, err := env.Nodes()
	if err != nil || len(nodes) < 2 {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, min(ProbeTimeout, env.Timeout))
	defer cancel()
	ids := make([]string, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			once := holdfast.CallOptions{Only: &n.Node, KeepTrying: func(error) bool { return false }}
			res, err := Call(ctx, env, once, func(ctx context.Context, n *Node) (*holdfastv1.GetLockResponse, error) {
				return n.Locks().GetLock(ctx, &holdfastv1.GetLockRequest{Name: "holdfast/cluster-id", Stale: true})
			})
			if err == nil {
				ids[i] = res.GetCluster().GetClusterId()
				time.AfterFunc(grace, cancel)
			}
		})
	}
	wg.Wait()
	var found []string
	clusters := map[string]bool{}
	for i, id := range ids {
		if id != "" {
			clusters[id] = true
			found = append(found, fmt.Sprintf("%s is in %s", nodes[i].URL(), output.Printable(id)))
		}
	}
	if len(clusters) < 2 {
		return nil
	}
	return exit.Errorf(exit.Failed, "each cluster grants the same locks independently; correct the endpoints or stop the foreign node",
		"endpoints belong to different clusters: %s", strings.Join(found, ", "))
}
