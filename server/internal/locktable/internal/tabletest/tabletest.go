// Package tabletest has the fixture that the tests of the lock table's packages share.
package tabletest

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

const (
	Day        = 86_400_000 // ms
	ManyGrants = 1 << 14
)

// Fixture wraps a table and assigns log indexes and request IDs. Cluster time equals the log index.
type Fixture struct {
	locktable.Table
	LastIndex      uint64
	Requests       []uint64 // last request ID of each session
	ActiveSessions int      // benchmark workers use sessions 1 to ActiveSessions
}

// NewFixture returns a fixture with sessions 1 to n, each with a TTL of one day.
func NewFixture(n int) *Fixture {
	f := &Fixture{Table: locktable.New(), LastIndex: 1, Requests: make([]uint64, n+1), ActiveSessions: min(n, 1000)}
	commands := []lockcmd.Command{&lockcmd.Bootstrap{ClusterID: "bench"}}
	for range n {
		commands = append(commands, &lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: Day})
	}
	for batch := range slices.Chunk(commands, 4096) {
		f.Send(batch)
	}
	return f
}

// NewFixtureWithLocks returns a fixture whose sessions hold locks with three ancestors. The results
// are left unacknowledged.
func NewFixtureWithLocks(sessions, locks int) *Fixture {
	f := NewFixture(sessions)
	for at := 0; at < locks; {
		var commands []lockcmd.Command
		for ; at < locks && len(commands) < 1000; at++ {
			commands = append(commands, &lockcmd.Acquire{
				Caller: f.Caller(lockcmd.SessionID(at%sessions+1), 1000),
				Claims: []lockcmd.Claim{{Name: fmt.Sprintf("tenants/%d/rows/%d", at%1000, at), Mode: lockcmd.X}},
			})
		}
		f.Send(commands)
	}
	return f
}

func (f *Fixture) Send(commands []lockcmd.Command) lockcmd.Effects {
	f.LastIndex++
	return f.Apply(lockcmd.Batch{Index: f.LastIndex, Stamp: lockcmd.Millis(f.LastIndex), Version: f.SemanticsVersion(), Commands: commands})
}

// Caller assigns a session's next request ID and acknowledges all but the n previous ones.
func (f *Fixture) Caller(s lockcmd.SessionID, n uint64) lockcmd.Caller {
	f.Requests[s]++
	id := f.Requests[s]
	return lockcmd.Caller{Session: s, Request: id, Acked: id - min(id, n+1)}
}

// MustApply applies one command and fails the test unless it has the wanted outcome.
func (f *Fixture) MustApply(b testing.TB, command lockcmd.Command, want lockcmd.Outcome) lockcmd.Result {
	r := f.Send([]lockcmd.Command{command}).Results[0]
	if r.Outcome != want {
		b.Fatalf("%+v returned %+v", command, r)
	}
	return r
}

func (f *Fixture) AcquireX(s lockcmd.SessionID, owner, name string) *lockcmd.Acquire {
	return f.AcquireIn(lockcmd.X, s, owner, name)
}

func (f *Fixture) AcquireIn(mode lockcmd.Mode, s lockcmd.SessionID, owner, name string) *lockcmd.Acquire {
	return &lockcmd.Acquire{Caller: f.Caller(s, 1000), Owner: owner, Claims: []lockcmd.Claim{{Name: name, Mode: mode}}, WaitLimit: Day}
}

func MustHold(t locktable.Table, tb testing.TB, grants int) {
	tb.Helper()
	if locktable.StateOf(t).GrantCount != grants {
		tb.Fatalf("got %d grants, want %d", locktable.StateOf(t).GrantCount, grants)
	}
}

// SnapshotBytes returns a complete snapshot of the table.
func SnapshotBytes(t locktable.Table) []byte {
	data, err := t.Snapshot().ReadAll()
	if err != nil {
		panic(err)
	}
	return data
}

func (f *Fixture) Restored(t *testing.T) locktable.Table {
	t.Helper()
	restored, err := locktable.Restore(bytes.NewReader(SnapshotBytes(f.Table)))
	if err == nil {
		err = invariant.Check(restored)
	}
	if err != nil {
		t.Fatal(err)
	}
	return restored
}

// CpuTime returns the CPU time that the process has used.
func CpuTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// ThreadTime returns the CPU time that the calling thread has used.
func ThreadTime() time.Duration {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &now); err != nil {
		panic(err)
	}
	return time.Duration(now.Nano())
}

func HeapBytes() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// Allocated returns the cumulative number of bytes that the process has allocated.
func Allocated() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.TotalAlloc
}

// Declared returns an acquire of the first name by a job that declares all of them in X.
func (f *Fixture) Declared(id string, names ...string) *lockcmd.Acquire {
	a := f.AcquireX(1, id, names[0])
	a.Declaration = &lockcmd.Declaration{ID: id}
	for _, name := range names {
		a.Declaration.Claims = append(a.Declaration.Claims, lockcmd.Claim{Name: name, Mode: lockcmd.X})
	}
	return a
}

func PlaceAt(generation uint64, state lockcmd.PlacementState) *lockcmd.SetPlacement {
	return &lockcmd.SetPlacement{Placement: lockcmd.Placement{Namespace: lockcmd.DefaultNamespace, Generation: generation, State: state}}
}

func PermitsOf(name string, take, permits uint32) lockcmd.Claim {
	return lockcmd.Claim{Name: name, Mode: lockcmd.IX, Permits: permits, Take: take}
}

// NewFixtureWithQueue returns a fixture in which session 1 holds rows/a with the given number of
// waiters, and session 2 holds rows/b with one waiter.
func NewFixtureWithQueue(b testing.TB, waiters int) *Fixture {
	f := NewFixture(3)
	f.MustApply(b, f.AcquireX(1, "", "rows/a"), lockcmd.Granted)
	f.MustApply(b, f.AcquireX(2, "", "rows/b"), lockcmd.Granted)
	f.MustApply(b, f.AcquireX(3, "", "rows/b"), lockcmd.Queued)
	for i := range waiters {
		f.MustApply(b, f.AcquireIn([]lockcmd.Mode{lockcmd.X, lockcmd.S}[i%2], 3, fmt.Sprint(i), "rows/a"), lockcmd.Queued)
	}
	return f
}

// State returns the state of the table.
func (f *Fixture) State() *state.State { return locktable.StateOf(f.Table) }

// LiveHeapGrowth returns the number of bytes by which f increases the live heap.
func LiveHeapGrowth(f func()) int64 {
	runtime.GC()
	before := HeapBytes()
	f()
	runtime.GC()
	return int64(HeapBytes() - before)
}
