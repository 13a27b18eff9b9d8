package locktable

import (
	"bytes"
	"fmt"
	"runtime"
	"syscall"
	"testing"
	"time"
)

const (
	day        = 86_400_000 // ms
	manyGrants = 1 << 14
)

// world is a table under load. Each of its sessions sends commands with request ids and
// acknowledgements, as an SDK does.
type world struct {
	*Table
	index    uint64
	requests []uint64 // the last id of each session
	busy     int      // the first of the sessions, which do what is measured
}

// opened makes a table with n sessions of a day.
func opened(n int) *world {
	w := &world{Table: New(), index: 1, requests: make([]uint64, n+1), busy: min(n, 1000)}
	commands := []Command{&Bootstrap{ClusterID: "bench"}}
	for range n {
		commands = append(commands, &OpenSession{Namespace: DefaultNamespace, TTL: day})
	}
	w.apply(commands)
	return w
}

// holding makes a table in which so many sessions hold so many locks, three names deep, with answers that are not
// acknowledged.
func holding(sessions, locks int) *world {
	w := opened(sessions)
	for at := 0; at < locks; {
		var commands []Command
		for ; at < locks && len(commands) < 1000; at++ {
			commands = append(commands, &Acquire{
				Caller: w.caller(SessionID(at%sessions+1), 1000),
				Claims: []Claim{{fmt.Sprintf("tenants/%d/rows/%d", at%1000, at), X}},
			})
		}
		w.apply(commands)
	}
	return w
}

func (w *world) apply(commands []Command) Effects {
	w.index++
	return w.Apply(Batch{Index: w.index, Stamp: Millis(w.index), Version: 1, Commands: commands})
}

// caller names a session, which has its answers to all commands but the last n.
func (w *world) caller(s SessionID, n uint64) Caller {
	w.requests[s]++
	id := w.requests[s]
	return Caller{Session: s, Request: id, Acked: id - min(id, n+1)}
}

// do applies a command of a session, which has to come to an outcome.
func (w *world) do(b testing.TB, command Command, want Outcome) Result {
	r := w.apply([]Command{command}).Results[0]
	if r.Outcome != want {
		b.Fatalf("%+v came to %+v", command, r)
	}
	return r
}

func (w *world) wants(s SessionID, owner, name string) *Acquire { return w.wantsIn(X, s, owner, name) }

func (w *world) wantsIn(mode Mode, s SessionID, owner, name string) *Acquire {
	return &Acquire{Caller: w.caller(s, 1000), Owner: owner, Claims: []Claim{{name, mode}}, WaitLimit: day}
}

func (t *Table) mustHold(tb testing.TB, grants int) {
	tb.Helper()
	if t.live != grants {
		tb.Fatalf("%d grants are held, not %d", t.live, grants)
	}
}

// file returns a complete snapshot of the table.
func (t *Table) file() []byte {
	data, err := t.Snapshot().ReadAll()
	if err != nil {
		panic(err)
	}
	return data
}

func (w *world) restored(t *testing.T) *Table {
	t.Helper()
	restored, err := Restore(bytes.NewReader(w.file()))
	if err == nil {
		err = restored.CheckInvariants()
	}
	if err != nil {
		t.Fatal(err)
	}
	return restored
}

// cpu is the time that this process has used, which other processes do not add to.
func cpu() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func heap() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// allocated is how many bytes this process has allocated so far, freed or not.
func allocated() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.TotalAlloc
}
