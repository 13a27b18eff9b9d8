package serve_test

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

// HF-10.6 While memory is full nothing new comes in, and all that is there goes on. What was decided outlasts the node.
func TestFullMemoryRefusesOnlyWhatIsNew(t *testing.T) {
	var percent atomic.Int32
	dir := t.TempDir()
	start := func() (*serve.Server, *client) {
		node, err := serve.Start(t.Context(), serve.Config{
			Dir: dir, ClientAddr: anyAddress, PeerAddr: anyAddress, Bootstrap: true, Logger: slog.New(slog.DiscardHandler),
			MemoryInUse: func() float64 { return float64(percent.Load()) / 100 },
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(node.Kill)
		waitForLeader(t, node)
		return node, newClient(t, node.ClientURL())
	}
	node, c := start()
	opens := func() bool {
		_, err := c.sessions.OpenSession(t.Context(), &v1.OpenSessionRequest{})
		return err == nil
	}
	refused := func(r *v1.AcquireRequest) {
		t.Helper()
		_, err := c.Acquire(t.Context(), r)
		if got := detail(t, err); got.GetReason() != v1.ErrorReason_ERROR_REASON_QUOTA_EXCEEDED ||
			!strings.Contains(got.GetMessage(), "memory") {
			t.Errorf("%v is refused with %v", r, got)
		}
	}
	session := c.open()
	first := &v1.AcquireRequest{Name: "a", SessionId: session, RequestId: 1, Owner: "holder"}
	held := c.acquired(first).GetGrant().GetId()
	c.queue(session, 2, "waiter", "a")

	percent.Store(90)
	waitFor(t, "no session is opened", func() bool { return !opens() })
	refused(&v1.AcquireRequest{Name: "b"})
	refused(&v1.AcquireRequest{Name: "b", SessionId: session, RequestId: 3})
	if again := c.acquired(first).GetGrant().GetId(); again != held {
		t.Errorf("a retry has grant %d instead of %d", again, held)
	}
	if _, err := c.Release(t.Context(), &v1.ReleaseRequest{GrantId: held, SessionId: session, RequestId: 4}); err != nil {
		t.Fatal(err)
	}
	c.acquired(&v1.AcquireRequest{Name: "a", SessionId: session, RequestId: 5, Owner: "waiter"}) // who has it now, and enters again

	percent.Store(80) // not enough to begin refusing, nor to end it
	node.Kill()
	_, c = start()
	refused(&v1.AcquireRequest{Name: "b"})

	percent.Store(70)
	waitFor(t, "a session is opened", opens)
	c.acquired(&v1.AcquireRequest{Name: "b", SessionId: session, RequestId: 6})
}
