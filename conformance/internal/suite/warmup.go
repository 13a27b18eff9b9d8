package suite

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/driver"
	"github.com/holdfast-dev/holdfast/conformance/internal/engine"
	"github.com/holdfast-dev/holdfast/conformance/internal/servers"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// warmUpNamespace is not used by any case.
const warmUpNamespace = "conformance-warm"

// warmUpDrivers starts and warms up the shared drivers in parallel.
func (r *runner) warmUpDrivers(ctx context.Context) {
	var wg sync.WaitGroup
	for _, info := range r.infos {
		for _, flavor := range info.GetFlavors() {
			wg.Go(func() {
				d, err := r.sharedDriver(ctx, engine.Variant{SDK: info.GetSdk(), Flavor: flavor})
				if err == nil { // the cases report startup errors
					warmUp(ctx, d, flavor, r.clusters[clusterKind{nodes: slices.Min(r.cfg.Nodes)}])
				}
			})
		}
	}
	wg.Wait()
}

const (
	warmUpTimeout  = time.Minute
	warmUpAttempts = 5
)

// warmUp makes a driver acquire and release a lock. A new process can spend seconds on class
// loading and JIT compilation, which would break cases with short leases. Errors are ignored,
// because a persistent error also fails the cases.
func warmUp(ctx context.Context, d *driver.Driver, flavor string, c *servers.Cluster) {
	ctx, cancel := context.WithTimeout(ctx, warmUpTimeout)
	defer cancel()
	for i := range warmUpAttempts {
		if !warmUpTimedOut(ctx, d, flavor, c, fmt.Sprintf("warm-%s-%d", flavor, i)) {
			return
		}
	}
}

// warmUpTimedOut makes one attempt with a new client and reports whether it failed in a way that
// slowness can explain.
func warmUpTimedOut(ctx context.Context, d *driver.Driver, flavor string, c *servers.Cluster, client string) bool {
	var urls []string
	for _, n := range c.Nodes {
		urls = append(urls, n.URL)
	}
	for _, command := range []*pb.Command{
		{Action: &pb.Command_Open{Open: &pb.Open{Client: client, Flavor: flavor, Endpoints: urls, Namespace: warmUpNamespace}}},
		{Action: &pb.Command_Acquire{Acquire: &pb.Acquire{Client: client, Handle: client,
			Claims: []*pb.Claim{{Name: "warm/" + client, Mode: "S"}}}}},
		{Action: &pb.Command_Release{Release: &pb.Release{Handle: client}}},
		{Action: &pb.Command_Close{Close: &pb.Close{Client: client, Release: true}}},
	} {
		if r, err := d.Call(ctx, command); err != nil || r.GetReason() != "" {
			return err == nil && (r.GetFailure().GetUnavailable() || r.GetReason() == "SESSION_EXPIRED")
		}
	}
	return false
}
