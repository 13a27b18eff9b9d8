package holdfast

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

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
	if check.mismatch == "" {
		return nil
	}
	return &Error{Reason: ErrForked, Message: check.mismatch, Hint: "correct the endpoints or stop the foreign node"}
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
	clusters := map[string]bool{}
	var found []string
	var probes sync.WaitGroup
	for i, ep := range c.transport.Endpoints() {
		probes.Go(func() {
			id := c.transport.ProbeClusterID(ctx, ep)
			if id == "" {
				return
			}
			check.mu.Lock()
			defer check.mu.Unlock()
			if len(found) == 0 || i == 0 { // so that an unresponsive first endpoint costs no attempt
				c.transport.StartAt(ep)
			}
			time.AfterFunc(clusterCheckGrace, unblock)
			clusters[id], found = true, append(found, fmt.Sprintf("%s is in %s", ep.URL, id))
			if len(clusters) > 1 {
				slices.Sort(found)
				check.mismatch = "endpoints belong to different clusters: " + strings.Join(found, ", ")
			}
		})
	}
	probes.Wait()
	if len(clusters) > 1 {
		c.log.Error("endpoints belong to different clusters", "endpoints", found)
	}
	check.mu.Lock()
	defer check.mu.Unlock()
	check.running, check.nextAt = false, time.Now().Add(clusterCheckInterval)
	if len(clusters) < 2 {
		check.mismatch = ""
		check.passed.Store(true)
	}
}
