package holdfast

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

const (
	clusterCheckGrace    = 250 * time.Millisecond // how long acquires wait for more responses after the first
	clusterCheckInterval = time.Second            // min time between checks while the IDs differ
)

// clusterCheck is the state of the check that all endpoints belong to one cluster (HF-11.13).
type clusterCheck struct {
	passed atomic.Bool

	mu       sync.Mutex
	ready    chan struct{} // closed when acquires stop waiting for the latest check; nil before the first
	running  bool
	nextAt   time.Time
	mismatch string // empty unless the endpoints are known to differ
}

// checkCluster returns ErrForked if the endpoints are known to belong to different clusters. It starts
// a check if one is due, and waits briefly for it.
func (c *Client) checkCluster(ctx context.Context) error {
	check := &c.clusterCheck
	if check.passed.Load() {
		return nil
	}
	c.transport.AwaitAddresses(ctx)
	if len(c.transport.Endpoints()) < 2 {
		return nil
	}
	ready, err := c.startClusterCheck()
	if err != nil {
		return err
	}
	select {
	case <-ready:
	case <-ctx.Done():
		return contextError(ctx, "check endpoints", nil)
	}
	check.mu.Lock()
	defer check.mu.Unlock()
	return forkedError(check.mismatch)
}

func (c *Client) startClusterCheck() (<-chan struct{}, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	check := &c.clusterCheck
	check.mu.Lock()
	defer check.mu.Unlock()
	if c.closed && (check.ready == nil || check.mismatch != "") { // work under a held lock may still acquire
		return nil, errClosed()
	}
	if check.ready == nil || check.mismatch != "" && !check.running && !time.Now().Before(check.nextAt) {
		ready := make(chan struct{})
		check.ready, check.running = ready, true
		c.wg.Go(func() { c.runClusterCheck(sync.OnceFunc(func() { close(ready) })) })
	}
	return check.ready, nil
}

func (c *Client) runClusterCheck(unblock func()) {
	defer unblock()
	ctx, cancel := context.WithTimeout(c.ctx, min(transport.AttemptTimeout, c.cfg.callTimeout))
	defer cancel()
	check := &c.clusterCheck
	endpoints := c.transport.Endpoints()
	urls := mapSlice(endpoints, func(ep *transport.Endpoint) string { return ep.URL })
	first := true
	mismatch := compareClusters(urls, func(i int) string { return c.transport.ProbeClusterID(ctx, endpoints[i]) },
		func(i int, mismatch string) {
			if first || i == 0 { // so that an unresponsive first endpoint costs no attempt
				c.transport.StartAt(endpoints[i])
			}
			first = false
			time.AfterFunc(clusterCheckGrace, unblock)
			check.mu.Lock()
			defer check.mu.Unlock()
			check.mismatch = cmp.Or(mismatch, check.mismatch)
		})
	if mismatch != "" {
		c.log.Error("endpoints belong to different clusters", "detail", mismatch)
	}
	check.mu.Lock()
	defer check.mu.Unlock()
	check.running, check.nextAt, check.mismatch = false, time.Now().Add(clusterCheckInterval), mismatch
	check.passed.Store(mismatch == "")
}

// CheckCluster returns [ErrForked] if the [RPCClient.Nodes] belong to different clusters, each of which would
// grant the same locks (HF-11.13). It ignores those that fail, or that have not responded when ctx is done or
// grace has passed since the first response. Later calls use only the latest epoch that it finds (HF-11.22).
func (c *RPCClient) CheckCluster(ctx context.Context, grace time.Duration) error {
	nodes := c.Nodes()
	if len(nodes) < 2 {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	probe := func(i int) string {
		once := CallOptions{Only: &nodes[i], KeepTrying: func(error) bool { return false }}
		resp, _ := Call(ctx, c, once, func(ctx context.Context, n Node) (*v1.GetLockResponse, error) {
			req := &v1.GetLockRequest{Name: transport.ClusterProbeLockName, Stale: true}
			return holdfastv1connect.NewLockServiceClient(n.Client()).GetLock(ctx, req)
		})
		return resp.GetCluster().GetClusterId()
	}
	return forkedError(compareClusters(mapSlice(nodes, Node.URL), probe, func(int, string) { time.AfterFunc(grace, cancel) }))
}

// compareClusters calls probe concurrently for each URL, and describes the cluster IDs that it returns if they
// differ. probe returns "" for a failure. After each success, responded receives the result so far, one call at a time.
func compareClusters(urls []string, probe func(i int) string, responded func(i int, mismatch string)) (mismatch string) {
	var mu sync.Mutex
	var probes sync.WaitGroup
	clusters, found := map[string]bool{}, make([]string, len(urls))
	for i, url := range urls {
		probes.Go(func() {
			id := probe(i)
			if id == "" {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			clusters[id], found[i] = true, url+" is in "+id
			if len(clusters) > 1 {
				listed := slices.DeleteFunc(slices.Clone(found), func(s string) bool { return s == "" })
				mismatch = "endpoints belong to different clusters: " + strings.Join(listed, ", ")
			}
			responded(i, mismatch)
		})
	}
	probes.Wait()
	return mismatch
}

// forkedError returns nil if there is no mismatch.
func forkedError(mismatch string) error {
	if mismatch == "" {
		return nil
	}
	return &Error{Reason: ErrForked, Message: mismatch, Hint: "correct the endpoints or stop the foreign node"}
}
