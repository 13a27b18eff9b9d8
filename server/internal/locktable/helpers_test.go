package locktable

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

const (
	day        = 86_400_000 // ms
	manyGrants = 1 << 14
)

// fixture wraps a table and assigns log indexes and request IDs. Cluster time equals the log index.
type fixture struct {
	*Table
	index          uint64
	requests       []uint64 // last request ID of each session
	activeSessions int      // benchmark workers use sessions 1 to activeSessions
}

// newFixture returns a fixture with sessions 1 to n, each with a TTL of one day.
func newFixture(n int) *fixture {
	f := &fixture{Table: New(), index: 1, requests: make([]uint64, n+1), activeSessions: min(n, 1000)}
	commands := []lockcmd.Command{&lockcmd.Bootstrap{ClusterID: "bench"}}
	for range n {
		commands = append(commands, &lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: day})
	}
	for batch := range slices.Chunk(commands, 4096) {
		f.apply(batch)
	}
	return f
}

// newFixtureWithLocks returns a fixture whose sessions hold locks with three ancestors. The results
// are left unacknowledged.
func newFixtureWithLocks(sessions, locks int) *fixture {
	f := newFixture(sessions)
	for at := 0; at < locks; {
		var commands []lockcmd.Command
		for ; at < locks && len(commands) < 1000; at++ {
			commands = append(commands, &lockcmd.Acquire{
				Caller: f.caller(lockcmd.SessionID(at%sessions+1), 1000),
				Claims: []lockcmd.Claim{{Name: fmt.Sprintf("tenants/%d/rows/%d", at%1000, at), Mode: lockcmd.X}},
			})
		}
		f.apply(commands)
	}
	return f
}

func (f *fixture) apply(commands []lockcmd.Command) lockcmd.Effects {
	f.index++
	return f.Apply(lockcmd.Batch{Index: f.index, Stamp: lockcmd.Millis(f.index), Version: 1, Commands: commands})
}

// caller assigns a session's next request ID and acknowledges all but the n previous ones.
func (f *fixture) caller(s lockcmd.SessionID, n uint64) lockcmd.Caller {
	f.requests[s]++
	id := f.requests[s]
	return lockcmd.Caller{Session: s, Request: id, Acked: id - min(id, n+1)}
}

// mustApply applies one command and fails the test unless it has the wanted outcome.
func (f *fixture) mustApply(b testing.TB, command lockcmd.Command, want lockcmd.Outcome) lockcmd.Result {
	r := f.apply([]lockcmd.Command{command}).Results[0]
	if r.Outcome != want {
		b.Fatalf("%+v returned %+v", command, r)
	}
	return r
}

func (f *fixture) acquireX(s lockcmd.SessionID, owner, name string) *lockcmd.Acquire {
	return f.acquireIn(lockcmd.X, s, owner, name)
}

func (f *fixture) acquireIn(mode lockcmd.Mode, s lockcmd.SessionID, owner, name string) *lockcmd.Acquire {
	return &lockcmd.Acquire{Caller: f.caller(s, 1000), Owner: owner, Claims: []lockcmd.Claim{{Name: name, Mode: mode}}, WaitLimit: day}
}

func (t *Table) mustHold(tb testing.TB, grants int) {
	tb.Helper()
	if t.grantCount != grants {
		tb.Fatalf("got %d grants, want %d", t.grantCount, grants)
	}
}

// snapshotBytes returns a complete snapshot of the table.
func (t *Table) snapshotBytes() []byte {
	data, err := t.Snapshot().ReadAll()
	if err != nil {
		panic(err)
	}
	return data
}

func (f *fixture) restored(t *testing.T) *Table {
	t.Helper()
	restored, err := Restore(bytes.NewReader(f.snapshotBytes()))
	if err == nil {
		err = restored.CheckInvariants()
	}
	if err != nil {
		t.Fatal(err)
	}
	return restored
}

// cpuTime returns the CPU time that the process has used.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// threadTime returns the CPU time that the calling thread has used.
func threadTime() time.Duration {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &now); err != nil {
		panic(err)
	}
	return time.Duration(now.Nano())
}

func heapBytes() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// allocated returns the cumulative number of bytes that the process has allocated.
func allocated() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.TotalAlloc
}
