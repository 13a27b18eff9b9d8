package cli

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// clusterCheckGrace limits how long an unresponsive endpoint delays an acquire.
const clusterCheckGrace = 250 * time.Millisecond

// checkOneCluster returns an error if the configured endpoints belong to different clusters (HF-11.13).
// Endpoints that do not respond within probeLimit, or within grace of the first response, are ignored.
func (a *app) checkOneCluster(ctx context.Context, grace time.Duration) error {
	s, err := a.connectTo()
	if err != nil || len(s.nodes) < 2 {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, min(probeLimit, a.timeout))
	defer cancel()
	ids := make([]string, len(s.nodes))
	var all sync.WaitGroup
	for i, n := range s.nodes {
		all.Go(func() {
			res, err := n.locks.GetLock(ctx, &holdfastv1.GetLockRequest{Name: "holdfast/cluster-id", Stale: true})
			if err == nil {
				ids[i] = res.GetCluster().GetClusterId()
				time.AfterFunc(grace, cancel)
			}
		})
	}
	all.Wait()
	var found []string
	clusters := map[string]bool{}
	for i, id := range ids {
		if id != "" {
			clusters[id] = true
			found = append(found, fmt.Sprintf("%s is in %s", s.nodes[i].url, printable(id)))
		}
	}
	if len(clusters) < 2 {
		return nil
	}
	return failure(exitFailed, "each cluster grants the same locks independently; correct the endpoints or stop the foreign node",
		"endpoints belong to different clusters: %s", strings.Join(found, ", "))
}
