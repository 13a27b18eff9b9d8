package raftnode

import (
	"fmt"
	"runtime"
	"strconv"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
)

// BenchmarkFollow measures the cost that every replica pays to decode and apply commands. One op is
// an entry of 500 commands.
func BenchmarkFollow(b *testing.B) {
	for _, held := range []int{0, 1_000_000} {
		b.Run(fmt.Sprintf("held=%d", held), func(b *testing.B) {
			l := newWorkload(b, held)
			before := len(l.log)
			for range b.N {
				l.appendEntry(500)
			}
			follower := replica{table: locktable.New()}
			for _, frame := range l.log[:before] {
				follower.apply(b, frame)
			}
			l.table = nil
			runtime.GC()
			b.ReportAllocs()
			b.ResetTimer()
			start := processTime()
			for _, frame := range l.log[before:] {
				follower.apply(b, frame)
			}
			b.ReportMetric(float64(processTime()-start)/float64(b.N*500), "cpu-ns/command")
		})
	}
}

// replica does the work of fsm.Apply without Raft.
type replica struct {
	commands logcodec.Decoder
	table    locktable.Table
	index    uint64
}

func (r *replica) apply(b *testing.B, frame []byte) []lockcmd.Result {
	e, err := r.commands.Decode(frame)
	if err != nil {
		b.Fatal(err)
	}
	r.index++
	effects := r.table.Apply(lockcmd.Batch{Index: r.index, Stamp: e.Stamp, Version: e.Version, Commands: e.Commands})
	if r.index%checkpointInterval == 0 {
		r.table.Hash()
	}
	return effects.Results
}

// workload generates the log of 50 sessions with 128 workers each. A worker alternately acquires
// and releases its own lock, with a new owner each time, as the SDKs do.
type workload struct {
	b *testing.B
	replica
	log      [][]byte
	requests [clientSessions + 1]uint64
	workers  [clientSessions * clientWorkers]lockcmd.GrantID // each worker's grant, or 0
	next     int                                             // selects the next worker
	step     int
	owners   uint64
}

const (
	clientSessions = 50
	clientWorkers  = 128
)

func newWorkload(b *testing.B, held int) *workload {
	l := &workload{b: b, replica: replica{table: locktable.New()}}
	commands := []lockcmd.Command{&lockcmd.Bootstrap{ClusterID: "bench", TokenFloor: uint64(lockcmd.FirstToken(0) - 1)}}
	for range clientSessions + held/100 {
		commands = append(commands, &lockcmd.OpenSession{Namespace: "default", TTL: 86_400_000})
	}
	l.apply(commands)
	for at := 0; at < held; {
		commands = nil
		for ; at < held && len(commands) < 2000; at++ {
			commands = append(commands, &lockcmd.Acquire{
				Caller: lockcmd.Caller{
					Session: lockcmd.SessionID(clientSessions + 1 + at%(held/100)),
					Request: uint64(at) + 1, Acked: uint64(at),
				},
				Owner:  strconv.Itoa(at),
				Claims: []lockcmd.Claim{{Name: fmt.Sprintf("tenants/%d/rows/%d", at%1000, at), Mode: lockcmd.X}},
			})
		}
		l.apply(commands)
	}
	if got := l.table.Status().Grants; got != held {
		b.Fatalf("%d locks are held, not %d", got, held)
	}
	l.step = 2 // start with half of the workers holding their lock
	l.appendEntry(len(l.workers) / 2)
	l.next, l.step = 0, 1
	return l
}

func (l *workload) apply(commands []lockcmd.Command) []lockcmd.Result {
	frame, err := logcodec.Encode(logcodec.Entry{Version: lockcmd.MaxSemanticsVersion, Stamp: lockcmd.Millis(l.index), Commands: commands})
	if err != nil {
		l.b.Fatal(err)
	}
	l.log = append(l.log, frame)
	return l.replica.apply(l.b, frame)
}

// appendEntry adds an entry in which each of the next workers acquires or releases. Runs of eight
// commands share a session.
func (l *workload) appendEntry(commands int) {
	entry := make([]lockcmd.Command, 0, commands)
	workers := make([]int, 0, commands)
	for range commands {
		const run = 8
		client := l.next / run % clientSessions
		worker := client*clientWorkers + (l.next/(run*clientSessions)*run+l.next%run)%clientWorkers
		l.next += l.step
		l.requests[client+1]++
		id := l.requests[client+1]
		caller := lockcmd.Caller{
			Session: lockcmd.SessionID(client + 1), Request: id, Acked: id - min(id, clientWorkers),
		}
		if held := l.workers[worker]; held != 0 {
			entry = append(entry, &lockcmd.Release{Caller: caller, Grant: held})
		} else {
			l.owners++
			entry = append(entry, &lockcmd.Acquire{
				Caller: caller, Owner: strconv.FormatUint(l.owners, 36), WaitLimit: 5000,
				Claims: []lockcmd.Claim{{Name: fmt.Sprintf("bench-2q7ahs4k/%d-%d", client, worker%clientWorkers), Mode: lockcmd.X}},
			})
		}
		workers = append(workers, worker)
	}
	for i, r := range l.apply(entry) {
		switch r.Outcome {
		case lockcmd.Granted:
			l.workers[workers[i]] = r.Grant.ID
		case lockcmd.Done:
			l.workers[workers[i]] = 0
		default:
			l.b.Fatalf("command %d: unexpected result %+v", i, r)
		}
	}
}
