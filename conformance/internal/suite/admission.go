package suite

import (
	"context"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/engine"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

const (
	maxPingLatency = 100 * time.Millisecond // a slower driver is considered overloaded
	maxAdmitDelay  = 3 * time.Second        // longest delay before a case starts anyway
	pingInterval   = 50 * time.Millisecond
)

// admit delays a case while its drivers are overloaded and other cases are running. The time scale
// does not extend the SDKs' own timeouts (10 s per call), so on a busy machine the suite must
// reduce its concurrency instead.
func (r *runner) admit(ctx context.Context, run *CaseRun) {
	deadline := time.Now().Add(maxAdmitDelay)
	for !r.driversResponsive(ctx, run) && time.Now().Before(deadline) && ctx.Err() == nil {
		if r.isIdle() {
			break
		}
		time.Sleep(pingInterval)
	}
	r.mu.Lock()
	r.running++
	r.mu.Unlock()
}

func (r *runner) isIdle() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.running == 0
}

// driversResponsive reports whether the shared drivers of a run respond within maxPingLatency. The
// ping is a Cancel for an unknown command, which the protocol defines as a no-op.
func (r *runner) driversResponsive(ctx context.Context, run *CaseRun) bool {
	pinged := map[engine.Variant]bool{}
	for _, variant := range run.assignment {
		d, err := r.sharedDriver(ctx, variant)
		if err != nil || pinged[variant] {
			continue // the case itself reports startup errors
		}
		pinged[variant] = true
		start := time.Now()
		if _, err := d.Call(ctx, &pb.Command{Action: &pb.Command_Cancel{Cancel: &pb.Cancel{}}}); err != nil {
			return true
		}
		if time.Since(start) > maxPingLatency {
			return false
		}
	}
	return true
}
