package holdfast

import (
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

func refusal(retryAfter time.Duration) error {
	return fakecluster.WireError(connect.CodeResourceExhausted,
		&v1.Error{Reason: v1.ErrorReason_ERROR_REASON_RATE_LIMITED, RetryAfter: durationpb.New(retryAfter)})
}

// HF-11.18: the limit applies whether it is shorter than an attempt or longer than the call timeout.
func TestRefusedSessionCountsAgainstTheWaitLimit(t *testing.T) {
	const latency = time.Second
	for _, limit := range []time.Duration{latency / 2, 3 * defaultCallTimeout} {
		withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
			f.Inject(func(fakecluster.Call) fakecluster.Fault {
				return fakecluster.Fault{RequestDelay: latency, Err: refusal(time.Minute)}
			})
			start := time.Now()
			_, err := c.Lock("a").Acquire(t.Context(), WithWaitLimit(limit))
			wantErr(t, err, ErrRateLimited)
			if took, want := time.Since(start), max(limit, latency); took < want || took > want+100*time.Millisecond {
				t.Errorf("failed after %v, want %v", took, want)
			}
		})
	}
}

// HF-11.18
func TestBackoffCountsAgainstTheWaitLimitOfADetachedAcquire(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.N == 1 {
				return fakecluster.Fault{Err: refusal(4 * time.Second)}
			}
			return fakecluster.Fault{}
		})
		must[*Detached](t)(c.AcquireDetached(t.Context(), c.Lock("a"), WithWaitLimit(10*time.Second)))
		if wait := f.Acquired[0].GetWait().AsDuration(); wait < 5*time.Second || wait > 6*time.Second {
			t.Errorf("sent a wait limit of %v, want 5s to 6s", wait)
		}
	})
}

// HF-11.7
func TestRenewalFollowsARedirect(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.Serve("n2")
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		time.Sleep(time.Second)
		redirected := make(chan struct{}, 100)
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.Host == "n1" && call.Method == "RenewSession" {
				redirected <- struct{}{}
				return fakecluster.Fault{Err: fakecluster.NotLeader("http://n2")}
			}
			return fakecluster.Fault{}
		})
		time.Sleep(defaultTTL)
		if n := len(redirected); n != 1 {
			t.Errorf("%d renewals were redirected, want 1", n)
		}
	})
}
