package serve_test

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

// filling is a node whose memory is as full as the test says.
type filling struct {
	*client
	node    *serve.Server
	dir     string
	percent atomic.Int32
}

func startFilling(t *testing.T) *filling {
	f := &filling{dir: t.TempDir()}
	f.start(t, func() float64 { return float64(f.percent.Load()) / 100 })
	return f
}

func (f *filling) start(t *testing.T, inUse func() float64) {
	t.Helper()
	node, err := serve.Start(t.Context(), serve.Config{
		Dir: f.dir, ClientAddr: anyAddress, PeerAddr: anyAddress, Bootstrap: true, Logger: slog.New(slog.DiscardHandler),
		MemoryInUse: inUse,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(node.Kill)
	waitForLeader(t, node)
	f.node, f.client = node, newClient(t, node.ClientURL())
}

func (f *filling) fill() {
	f.t.Helper()
	f.percent.Store(90)
	waitFor(f.t, "memory is full", f.node.Full)
}

func (f *filling) awaitRoom() {
	f.t.Helper()
	waitFor(f.t, "memory has room", func() bool { return !f.node.Full() })
}

func (f *filling) refused(r *v1.AcquireRequest) {
	f.t.Helper()
	_, err := f.Acquire(f.t.Context(), r)
	if got := detail(f.t, err); got.GetReason() != v1.ErrorReason_ERROR_REASON_QUOTA_EXCEEDED ||
		!strings.Contains(got.GetMessage(), "memory") {
		f.t.Errorf("%v is refused with %v", r, got)
	}
}

func (f *filling) release(session uint64, grant int64) {
	f.t.Helper()
	if _, err := f.Release(f.t.Context(), &v1.ReleaseRequest{GrantId: grant, SessionId: session}); err != nil {
		f.t.Fatal(err)
	}
}

// HF-10.6 While memory is full nothing new comes in, and all that is there goes on.
func TestFullMemoryRefusesOnlyWhatIsNew(t *testing.T) {
	f := startFilling(t)
	session := f.open()
	first := &v1.AcquireRequest{Name: "a", SessionId: session, RequestId: 1, Owner: "holder"}
	held := f.acquired(first).GetGrant().GetId()
	f.queue(session, 2, "waiter", "a")

	f.fill()
	if status, err := f.cluster.GetStatus(t.Context(), &v1.GetStatusRequest{}); !status.GetMemoryFull() {
		t.Errorf("the status does not say so: %v, %v", status, err)
	}
	f.refused(&v1.AcquireRequest{Name: "b"})
	f.refused(&v1.AcquireRequest{Name: "b", SessionId: session, RequestId: 3})
	if again := f.acquired(first).GetGrant().GetId(); again != held {
		t.Errorf("a retry has grant %d instead of %d", again, held)
	}
	f.release(session, held)
	f.acquired(&v1.AcquireRequest{Name: "a", SessionId: session, RequestId: 4, Owner: "waiter"}) // who has it now, and enters again

	f.percent.Store(70)
	f.awaitRoom()
	f.acquired(&v1.AcquireRequest{Name: "b", SessionId: session, RequestId: 5})
}

// What is released here and there leaves gaps, which count as memory in use until they are filled again.
func TestThereIsRoomWhereMuchWasReleased(t *testing.T) {
	f := startFilling(t)
	session := f.open()
	held := f.acquired(&v1.AcquireRequest{Name: "a", SessionId: session}).GetGrant().GetId()
	f.fill()
	f.release(session, held)
	f.percent.Store(80)
	f.awaitRoom()
}

// Sessions that have ended are forgotten by cluster time, which stands still where nothing has a deadline.
func TestTimeGoesOnWhileMemoryIsFull(t *testing.T) {
	f := startFilling(t)
	f.fill()
	f.percent.Store(80)
	since := f.node.Time()
	waitFor(t, "a second of cluster time", func() bool { return f.node.Time() > since+time.Second })
	if !f.node.Full() {
		t.Error("there is room again, although nothing has gone")
	}
}

func TestALeaderThatDoesNotWatchItsMemoryRefusesNothing(t *testing.T) {
	f := startFilling(t)
	f.fill()
	f.node.Kill()
	f.start(t, nil)
	f.awaitRoom()
	f.acquired(&v1.AcquireRequest{Name: "a"})
}
