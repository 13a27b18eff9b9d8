package tenants

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth/authn"
)

// These are a container's memory and the GOMEMLIMIT that a node sets in it (see TestSetMemoryLimit).
const (
	containerMiB = 320
	goLimitMiB   = 224
)

// HF-16.10: no attack takes a node beyond its container's memory or costs another client its lock.
// In a secured cluster, the attacks on the transport use TLS and have no credentials.
func TestMemoryStaysBounded(t *testing.T) {
	const (
		contentType, json = "content-type", "application/json"
		acquire, watch    = holdfastv1connect.LockServiceAcquireProcedure, holdfastv1connect.LockServiceWatchLocksProcedure
	)
	unknownToken := "Bearer " + authn.GenerateToken().Secret // makes the node wait for the leader
	for _, tc := range []struct {
		name   string
		nodes  int
		attack attack
	}{
		{"no_credit", 1, send(60, "h2", http2Requests(acquire, endStream, contentType, json))},
		{"no_credit_streams", 1, send(60, "h2", http2Requests(watch, endStream, contentType, "application/connect+json"))},
		{"no_credit_malformed", 1, send(60, "h2", http2Requests(acquire, endStream, "upgrade", "x"))},
		{"many_trailers", 1, send(20, "h2", http2Requests(acquire, 0, contentType, json, "trailer", shortNames(350, ",")))},
		{"unknown_tokens", 1, send(60, "h2", http2Requests(acquire, endStream, contentType, json, "authorization", unknownToken))},
		{"large_frames", 1, send(500, "h2", appendFrame(withoutCredit(), data, 0, 1, make([]byte, 1<<20))[:1<<20])},
		{"unfinished_headers", 1, send(3000, "http/1.1", http1Header(3000))},
		{"unfinished_bodies", 1, send(3000, "http/1.1", append(http1Header(3000), '\n'))},
		{"largest_accepted_headers", 1, send(3000, "http/1.1", append(http1Header(350), '\n'))},
		{"unfinished_handshakes", 1, send(4000, "", unfinishedHandshake())},
		{"largest_accepted_handshakes", 1, send(4000, "", unfinishedHandshake()[:32_000])},
		{"huge_responses", 1, renewLargeGrant(1024, 100)},
		{"forwarded_responses", 3, renewLargeGrant(8, 2000)},
		{"unacknowledged_results", 1, neverAcknowledge},
	} {
		for _, mode := range []string{"open", "secure"} {
			t.Run(tc.name+"/"+mode, func(t *testing.T) {
				survive(t, tc.attack, startCluster(t, devcluster.Config{
					Nodes: tc.nodes, Secure: mode == "secure",
					Env: []string{fmt.Sprintf("GOMEMLIMIT=%dMiB", goLimitMiB), "GOGC="},
				}))
			})
		}
	}
}

func survive(t *testing.T, attack attack, c *cluster) {
	verifyLock := c.holdLock()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	peak := make(chan uint64, 1)
	go func() {
		defer cancel()
		peak <- c.watchMemory(ctx)
	}()
	delivered := attack(ctx, c)
	select {
	case <-time.After(quietTTL):
	case <-ctx.Done():
	}
	cancel()
	peakMiB := <-peak
	t.Logf("delivered %d payloads; peak memory %d MiB", delivered, peakMiB)
	if peakMiB == 0 || peakMiB > containerMiB || delivered == 0 {
		t.Fatalf("want at least one payload, and running nodes with at most %d MiB", containerMiB)
	}
	verifyLock()
}

// watchMemory returns the highest resident memory of any node in MiB, once ctx is done or a
// container would have been killed. It returns 0 if a node has exited.
func (c *cluster) watchMemory(ctx context.Context) (peakMiB uint64) {
	for tick := time.Tick(50 * time.Millisecond); ctx.Err() == nil && peakMiB <= containerMiB; {
		<-tick
		peakMiB = c.peakMemory()
		if peakMiB == 0 {
			return 0
		}
	}
	return peakMiB
}

// peakMemory returns the highest resident memory that any node has had in MiB, or 0 if a node has exited.
func (c *cluster) peakMemory() (peakMiB uint64) {
	for _, node := range c.Nodes {
		process, err := procfs.NewProc(node.PID())
		if err != nil {
			return 0
		}
		status, err := process.NewStatus()
		if err != nil {
			return 0
		}
		peakMiB = max(peakMiB, status.VmHWM>>20)
	}
	return peakMiB
}
