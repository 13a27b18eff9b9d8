package directory

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// HF-31.10
func TestAdmitWaitsForTakeoverButNotForUnreachableDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := movedWorld(t)
		east := w.sites["east"]
		east.down = true
		w.accept(hub, forgetRequest("east"))
		w.run(2 * holderTTL)
		east.down = false

		east.restart()
		start := time.Now()
		if err := east.node.Admit(t.Context()); err != nil || time.Since(start) != startupTimeout {
			t.Fatalf("without a response: Admit returned %v after %v, want nil after %v", err, time.Since(start), startupTimeout)
		}

		const commitTime = 5 * startupTimeout
		east.restart()
		east.node.Local = slowCluster{east, commitTime}
		start = time.Now()
		go east.node.checkMembership(t.Context())
		if err := east.node.Admit(t.Context()); err != nil || time.Since(start) != commitTime {
			t.Errorf("with a takeover: Admit returned %v after %v, want nil after %v", err, time.Since(start), commitTime)
		}
		time.Sleep(commitTime)
		w.wantHome("a", hub)
	})
}

// slowCluster delays every command.
type slowCluster struct {
	*cluster
	delay time.Duration
}

func (c slowCluster) Submit(ctx context.Context, command locktable.Command) (locktable.Result, error) {
	time.Sleep(c.delay)
	return c.cluster.Submit(ctx, command)
}
