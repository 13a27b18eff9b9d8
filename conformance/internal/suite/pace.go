package suite

import (
	"context"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/engine"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

const (
	promptly    = 100 * time.Millisecond // how soon a driver answers that has time for another case
	paceLimit   = 3 * time.Second        // how long a case is held back at most
	paceRecheck = 50 * time.Millisecond
)

// begin holds a case back for a while if the drivers of its cast answer slowly and other cases are under
// way. SDKs have limits of their own (a call may take 10 s), which no time scale stretches: on a machine
// that has much else to do the suite must become slower, and not the calls.
func (r *run) begin(ctx context.Context, p *Performance) {
	until := time.Now().Add(paceLimit)
	for !r.prompt(ctx, p) && time.Now().Before(until) && ctx.Err() == nil {
		if r.alone() {
			break
		}
		time.Sleep(paceRecheck)
	}
	r.mu.Lock()
	r.underWay++
	r.mu.Unlock()
}

func (r *run) alone() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.underWay == 0
}

// prompt says whether the common drivers of a cast answer soon. They are asked to cancel what is not there,
// which does nothing (rule 7 of PROTOCOL.md).
func (r *run) prompt(ctx context.Context, p *Performance) bool {
	asked := map[engine.Role]bool{}
	for _, role := range p.cast {
		t, err := r.common(ctx, role)
		if err != nil || asked[role] {
			continue // a driver that does not start is told by the case
		}
		asked[role] = true
		begun := time.Now()
		if _, err := t.Call(ctx, &pb.Command{Action: &pb.Command_Cancel{Cancel: &pb.Cancel{}}}); err != nil {
			return true
		}
		if time.Since(begun) > promptly {
			return false
		}
	}
	return true
}
