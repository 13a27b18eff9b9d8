package holdfast

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

const electionTime = 850 * time.Millisecond

// freezeLeader makes new calls to n1 hang, and starts the next term after electionTime.
func freezeLeader(f *fakeCluster) {
	f.Inject(func(call fakecluster.Call) fakecluster.Fault { return fakecluster.Fault{Hang: call.Host == "n1"} })
	time.AfterFunc(electionTime, f.Elect)
}

// HF-11.7
func TestAcquireAtAFrozenLeaderIsGrantedRightAfterTheElection(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*Client)
		want    time.Duration
	}{
		"fast cluster": {func(*Client) {}, electionTime},
		"slow cluster": {func(c *Client) { c.transport.Timeouts.Level.Store(1) }, electionTime + 500*time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster(t)
				f.Elect()
				client := f.client([]string{"n2", "n1"})
				defer f.stop(client)
				awaitEventStream(t, client)
				c.prepare(client)
				freezeLeader(f)
				start := time.Now()
				must[*Handle](t)(client.Lock("a").Acquire(t.Context()))
				if took := time.Since(start); took < c.want || took > c.want+transport.InitialBackoff {
					t.Errorf("granted after %v, want %v and one backoff", took, c.want)
				}
			})
		})
	}
}

// HF-11.7
func TestWaiterLeavesAFrozenLeaderRightAfterTheElection(t *testing.T) {
	for follow, want := range map[bool]time.Duration{true: electionTime, false: electionTime + 500*time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster(t)
			f.Elect()
			holder, waiter := f.client([]string{"n2"}), f.client([]string{"n2", "n1"}, WithLeaderFollowing(follow))
			defer f.stop(holder, waiter)
			h := must[*Handle](t)(holder.Lock("a").Acquire(t.Context()))
			synctest.Wait()
			f.Mute(true) // the waiter's stream at n1 delivers only its first message
			awaitEventStream(t, waiter)
			f.Mute(false)
			got := acquireAsync(waiter, "a")
			time.Sleep(time.Second)
			freezeLeader(f)
			start := time.Now()
			wantErr(t, h.Release(t.Context()), nil)
			wantErr(t, (<-got).err, nil)
			if took := time.Since(start); took < want || took > want+transport.InitialBackoff {
				t.Errorf("following %v: granted after %v, want %v and one backoff", follow, took, want)
			}
		})
	}
}
