package controls

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

func TestAdvanceKeepsConnectedSessions(t *testing.T) {
	n := startNode(t)
	direct, linked := acquire(t, n.client(""), "a"), acquire(t, n.client("l"), "b")
	n.advance(10 * 365 * 24 * time.Hour) // ten million TTLs
	must(t, direct.Renew(t.Context()))
	must(t, linked.Renew(t.Context()))
}

func TestAdvanceEndsALeaseUnlessItIsRenewed(t *testing.T) {
	n := startNode(t)
	c := n.client("")
	h := acquire(t, c, "a", holdfast.WithLease(time.Hour))
	for range 3 {
		n.advance(40 * time.Minute)
		must(t, h.Renew(t.Context()))
	}
	n.advance(time.Hour)
	expectFree(t, c, "a", true)
	expectExpiry(t, h)
}

func TestAdvanceEndsAWait(t *testing.T) {
	n := startNode(t)
	c := n.client("")
	n.do("hold?name=a")
	result := enqueue(t, c, c, "a", holdfast.WithWaitLimit(10*time.Minute))
	n.advance(10 * time.Minute)
	if err := receive(t, "the end of the wait", result); !errors.Is(err, holdfast.ErrWaitLimit) {
		t.Errorf("got %v, want the wait limit", err)
	}
}

// The lease ends at 10 minutes, its lock delay at 11, and the waiter's maximum hold at 31.
func TestAdvanceAppliesConsequencesInOrder(t *testing.T) {
	n := startNode(t)
	c := n.client("")
	acquire(t, n.client(""), "a", holdfast.WithLease(10*time.Minute), holdfast.WithLockDelay(time.Minute))
	enqueue(t, c, c, "a", holdfast.WithMaxHold(20*time.Minute))
	n.advance(30*time.Minute + 10*time.Second)
	expectFree(t, c, "a", false)
	n.advance(50 * time.Second)
	expectFree(t, c, "a", true)
}

func TestAdvanceEndsSessionsWithoutAClient(t *testing.T) {
	n := startNode(t)
	sessions := holdfastv1connect.NewSessionServiceClient(rpcclient.New(ownClient, n.ClientURL()))
	locks := holdfastv1connect.NewLockServiceClient(rpcclient.New(ownClient, n.ClientURL()))
	opened, err := sessions.OpenSession(t.Context(), &v1.OpenSessionRequest{})
	must(t, err)
	for name, session := range map[string]uint64{"exited": opened.GetSessionId(), "detached": 0} {
		_, err = locks.Acquire(t.Context(), &v1.AcquireRequest{Name: name, SessionId: session, RequestId: min(session, 1)})
		must(t, err)
	}
	ctx, exit := context.WithCancel(t.Context())
	defer exit()
	events, err := sessions.Events(ctx, &v1.EventsRequest{SessionId: opened.GetSessionId()})
	must(t, err)
	_, err = events.Receive()
	must(t, err)
	exit()
	wait.Until(t, "the disconnection", func() bool { return !n.controls.sessions.connected(lockcmd.SessionID(opened.GetSessionId())) })
	n.advance(30 * time.Second)
	c := n.client("")
	expectFree(t, c, "exited", true)
	expectFree(t, c, "detached", true)
}

// One entry ends at most 1,024 grants (HF-2.3a).
func TestAdvanceFinishesTheBacklog(t *testing.T) {
	n := startNode(t)
	c := n.client("l")
	const locks = 3000
	results := make(chan error, locks)
	handles := make([]*holdfast.Handle, locks)
	for i := range handles {
		go func() {
			var err error
			handles[i], err = c.Lock(fmt.Sprint("many/", i)).Acquire(t.Context())
			results <- err
		}()
	}
	for range locks {
		must(t, receive(t, "a grant", results))
	}
	n.cut("l")
	n.advance(30 * time.Second)
	expectFree(t, n.client(""), "many", true)
	expectExpiry(t, handles[0])
}

// Deadlines are odd numbers of minutes and advances even ones, so real time does not matter.
func TestLocksAreFreeExactlyAfterTheirDeadlines(t *testing.T) {
	n := startNode(t)
	c := n.client("")
	random := rand.New(rand.NewPCG(1, 2))
	var now time.Duration
	freeAt := map[string]time.Duration{}
	for i := range 25 {
		name, d := fmt.Sprint("lock-", i), time.Duration(2*random.IntN(15)+1)*time.Minute
		freeAt[name] = now + d
		switch random.IntN(3) {
		case 0:
			acquire(t, c, name, holdfast.WithLease(d))
		case 1:
			acquire(t, c, name, holdfast.WithMaxHold(d))
		default:
			must(t, acquire(t, c, name, holdfast.WithMinHold(d)).Release(t.Context()))
		}
		step := time.Duration(2*random.IntN(5)) * time.Minute
		n.advance(step)
		now += step
		for name, at := range freeAt {
			expectFree(t, c, name, at < now)
		}
	}
}
