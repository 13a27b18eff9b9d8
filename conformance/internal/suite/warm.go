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

// warmNamespace is where drivers get warm; no case has it.
const warmNamespace = "conformance-warm"

// warmDrivers makes the common drivers warm, all at once.
func (r *run) warmDrivers(ctx context.Context) {
	var all sync.WaitGroup
	for _, info := range r.infos {
		for _, flavor := range info.GetFlavors() {
			all.Go(func() {
				t, err := r.common(ctx, engine.Role{SDK: info.GetSdk(), Flavor: flavor})
				if err == nil { // else its cases tell
					warm(ctx, t, flavor, r.stage[slices.Min(r.cfg.Nodes)])
				}
			})
		}
	}
	all.Wait()
}

// How long a driver may take to get warm, and how often it begins anew.
const (
	warmLimit = time.Minute
	warmTries = 5
)

// warm has a driver take a lock and give it back before a story begins, until it can. A process that has just
// started loads and compiles for seconds at its first calls, and stories of short leases are not about that.
// Nothing is judged here: what goes wrong for good, goes wrong in the story too.
func warm(ctx context.Context, t *driver.Driver, flavor string, c *servers.Cluster) {
	ctx, cancel := context.WithTimeout(ctx, warmLimit)
	defer cancel()
	for i := range warmTries {
		if !tooSlow(ctx, t, flavor, c, fmt.Sprintf("warm-%s-%d", flavor, i)) {
			return
		}
	}
}

// tooSlow has a new client take a lock and give it back, and says whether it failed because it took too long.
func tooSlow(ctx context.Context, t *driver.Driver, flavor string, c *servers.Cluster, client string) bool {
	var urls []string
	for _, n := range c.Nodes {
		urls = append(urls, n.URL)
	}
	for _, command := range []*pb.Command{
		{Action: &pb.Command_Open{Open: &pb.Open{Client: client, Flavor: flavor, Endpoints: urls, Namespace: warmNamespace}}},
		{Action: &pb.Command_Acquire{Acquire: &pb.Acquire{Client: client, Handle: client,
			Claims: []*pb.Claim{{Name: "warm/" + client, Mode: "S"}}}}},
		{Action: &pb.Command_Release{Release: &pb.Release{Handle: client}}},
		{Action: &pb.Command_Close{Close: &pb.Close{Client: client}}},
	} {
		if r, err := t.Call(ctx, command); err != nil || r.GetReason() != "" {
			return err == nil && (r.GetFailure().GetUnavailable() || r.GetReason() == "SESSION_EXPIRED")
		}
	}
	return false
}
