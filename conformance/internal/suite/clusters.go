package suite

import (
	"context"
	"slices"

	"github.com/holdfast-dev/holdfast/conformance/internal/servers"
)

// clusterKind is what a run requires of its cluster.
type clusterKind struct {
	nodes  int
	secure bool
}

// startServers starts the shared clusters of one size: an open one and, if a run needs it, a secured one.
func (r *runner) startServers(ctx context.Context, nodes int) error {
	kinds := []clusterKind{{nodes: nodes}}
	if slices.ContainsFunc(r.report.Runs, func(run *CaseRun) bool { return run.testCase.Secure && run.Nodes == nodes }) {
		kinds = append(kinds, clusterKind{nodes: nodes, secure: true})
	}
	for _, kind := range kinds {
		cluster, err := r.startCluster(ctx, kind)
		if err != nil {
			return err
		}
		r.clusters[kind] = cluster
	}
	return nil
}

func (r *runner) startCluster(ctx context.Context, kind clusterKind) (*servers.Cluster, error) {
	switch {
	case r.cfg.Server != "":
		return servers.External(r.cfg.Server), nil
	case kind.secure:
		return servers.StartSecure(ctx, r.cfg.Binary, kind.nodes)
	}
	return servers.Start(ctx, r.cfg.Binary, kind.nodes)
}
