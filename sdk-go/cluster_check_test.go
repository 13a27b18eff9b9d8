package holdfast

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

// HF-11.13: the first acquire fails although every endpoint that responds works, and a frozen one
// delays it by no more than the grace period.
func TestEndpointsOfDifferentClusters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, foreign := newFakeCluster(t), newFakeCluster(t)
		foreign.ClusterID = "c2"
		foreign.Serve("n2")
		f.Hosts["n2"] = foreign.Hosts["n2"]
		f.Inject(func(call fakecluster.Call) fakecluster.Fault { return fakecluster.Fault{Hang: call.Host == "n3"} })
		c := f.client([]string{"n1", "n2", "n3"})
		defer f.stop(c)

		start := time.Now()
		_, err := c.Lock("a").Acquire(t.Context())
		wantErr(t, err, ErrForked)
		if !strings.Contains(err.Error(), "http://n2 is in c2, http://n1 is in c1") || time.Since(start) != clusterCheckGrace {
			t.Errorf("after %v: %v", time.Since(start), err)
		}
		_, err = c.AcquireDetached(t.Context(), c.Lock("a"))
		wantErr(t, err, ErrForked)
		if f.Held()+foreign.Held() != 0 {
			t.Error("a lock was granted")
		}
	})
}

// HF-11.13
func TestCheckClusterOfAnRPCClient(t *testing.T) {
	for second, want := range map[string]error{"c1": nil, "c2": ErrForked} {
		synctest.Test(t, func(t *testing.T) {
			f, other := newFakeCluster(t), newFakeCluster(t)
			other.ClusterID = second
			other.Serve("n2")
			f.Hosts["n2"] = other.Hosts["n2"]
			f.Serve("n1")
			f.Serve("n3")
			f.Inject(func(call fakecluster.Call) fakecluster.Fault { return fakecluster.Fault{Hang: call.Host == "n3"} })
			defer f.stop()
			c := must[*RPCClient](t)(NewRPCClient(Endpoints("n1", "n2", "n3", "refused"), WithTransport(f.Transport), withClock(f.Clock())))
			defer c.Close()

			start := time.Now()
			wantErr(t, c.CheckCluster(t.Context(), time.Second), want)
			if took := time.Since(start); took != time.Second {
				t.Errorf("took %v, want the grace period of 1s", took)
			}
		})
	}
}
