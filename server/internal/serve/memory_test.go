package serve_test

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

// memoryFixture is a node whose reported memory usage is set by the test.
type memoryFixture struct {
	*client
	node    *serve.Server
	dir     string
	percent atomic.Int32
}

func newMemoryFixture(t *testing.T) *memoryFixture {
	f := &memoryFixture{dir: memdir.New(t)}
	f.start(t, func() float64 { return float64(f.percent.Load()) / 100 })
	return f
}

func (f *memoryFixture) start(t *testing.T, inUse func() float64) {
	t.Helper()
	node, err := serve.StartInMemory(t.Context(), serve.Config{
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

func (f *memoryFixture) fill() {
	f.t.Helper()
	f.percent.Store(90)
	waitFor(f.t, "memory is full", f.node.MemoryFull)
}

func (f *memoryFixture) waitUntilNotFull() {
	f.t.Helper()
	waitFor(f.t, "memory is no longer full", func() bool { return !f.node.MemoryFull() })
}

func (f *memoryFixture) wantRejected(r *v1.AcquireRequest) {
	f.t.Helper()
	_, err := f.Acquire(f.t.Context(), r)
	if got := errorDetail(f.t, err); got.GetReason() != v1.ErrorReason_ERROR_REASON_QUOTA_EXCEEDED ||
		!strings.Contains(got.GetMessage(), "memory") {
		f.t.Errorf("acquire %v: got %v, want QUOTA_EXCEEDED due to memory", r, got)
	}
}

func (f *memoryFixture) release(session uint64, grant int64) {
	f.t.Helper()
	if _, err := f.Release(f.t.Context(), &v1.ReleaseRequest{GrantId: grant, SessionId: session}); err != nil {
		f.t.Fatal(err)
	}
}

// HF-10.6: retries, releases, existing waiters and reentrant acquires keep working.
func TestMemoryFullRejectsOnlyNewState(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		f := newMemoryFixture(t)
		session := f.openSession()
		first := &v1.AcquireRequest{Name: "a", SessionId: session, RequestId: 1, Owner: "holder"}
		held := f.mustAcquire(first).GetGrant().GetId()
		f.queue(session, 2, "waiter", "a")

		f.fill()
		if status, err := f.cluster.GetStatus(t.Context(), &v1.GetStatusRequest{}); !status.GetMemoryFull() {
			t.Errorf("status = %v, %v; want memory_full", status, err)
		}
		f.wantRejected(&v1.AcquireRequest{Name: "b"})
		f.wantRejected(&v1.AcquireRequest{Name: "b", SessionId: session, RequestId: 3})
		if again := f.mustAcquire(first).GetGrant().GetId(); again != held {
			t.Errorf("retry returned grant %d, want %d", again, held)
		}
		f.release(session, held)
		f.mustAcquire(&v1.AcquireRequest{Name: "a", SessionId: session, RequestId: 4, Owner: "waiter"}) // reentrant

		f.percent.Store(70)
		f.waitUntilNotFull()
		f.mustAcquire(&v1.AcquireRequest{Name: "b", SessionId: session, RequestId: 5})
	})
}

// Freed slots still count as used memory, so usage need not fall to the low watermark.
func TestMemoryFullClearsAfterTableShrinks(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		f := newMemoryFixture(t)
		session := f.openSession()
		held := f.mustAcquire(&v1.AcquireRequest{Name: "a", SessionId: session}).GetGrant().GetId()
		f.fill()
		f.release(session, held)
		f.percent.Store(80)
		f.waitUntilNotFull()
	})
}

// Ended sessions are purged by cluster time, so it must advance even if no session is open.
func TestClusterTimeAdvancesWhileMemoryFull(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		f := newMemoryFixture(t)
		f.fill()
		f.percent.Store(80)
		since := f.node.ClusterTime()
		waitFor(t, "a second of cluster time", func() bool { return f.node.ClusterTime() > since+time.Second })
		if !f.node.MemoryFull() {
			t.Error("flag was cleared above the low watermark although the table did not shrink")
		}
	})
}

func TestLeaderWithoutMemoryInUseClearsFlag(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		f := newMemoryFixture(t)
		f.fill()
		f.node.Kill()
		f.start(t, nil)
		f.waitUntilNotFull()
		f.mustAcquire(&v1.AcquireRequest{Name: "a"})
	})
}
