package raftnode

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/transport"
)

// BenchmarkCommit compares the serial commit latency of Node with plain hashicorp/raft. Each has
// three in-process voters with real sockets and fsync, and commits entries of about 100 bytes. The
// two alternate every 32 entries to share machine noise. One op is one entry on each.
func BenchmarkCommit(b *testing.B) {
	contenders := []struct {
		name   string
		commit func(n uint64) error
		times  []time.Duration
		cpu    time.Duration
	}{{name: "baseline", commit: startBaselineCluster(b)}, {name: "node", commit: startBenchCluster(b)}}
	const block = 32
	number := uint64(1)
	for done := 0; done < b.N; done += block {
		for i := range contenders {
			c := &contenders[i]
			cpu := processTime()
			for range block {
				number++
				start := time.Now()
				for c.commit(number) != nil { // a busy machine can cause an election
					number++
				}
				c.times = append(c.times, time.Since(start))
			}
			c.cpu += processTime() - cpu
		}
	}
	for _, c := range contenders {
		slices.Sort(c.times)
		at := func(q int) float64 { return float64(c.times[len(c.times)*q/100].Microseconds()) }
		b.ReportMetric(at(50), c.name+"-p50-us")
		b.ReportMetric(at(95), c.name+"-p95-us")
		b.ReportMetric(float64(c.cpu.Microseconds())/float64(len(c.times)), c.name+"-cpu-us")
	}
	b.ReportMetric(float64(contenders[1].times[len(contenders[1].times)/2])/
		float64(contenders[0].times[len(contenders[0].times)/2]), "node/baseline")
}

func processTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// startBenchCluster starts three nodes with production timing.
func startBenchCluster(b *testing.B) func(n uint64) error {
	members := startMembers(nil, newSystemNode(b), newSystemNode(b), newSystemNode(b))
	for _, m := range members {
		m.recorder.disable()
	}
	return func(n uint64) error { return waitForLeader(b, members).propose(n) }
}

// startBaselineCluster starts three unwrapped Raft instances with a Node's Raft configuration.
func startBaselineCluster(b *testing.B) func(n uint64) error {
	var all []*raft.Raft
	var first raft.Configuration
	for i := range 3 {
		store, err := raftboltdb.New(raftboltdb.Options{
			Path:        filepath.Join(b.TempDir(), "raft.db"),
			BoltOptions: &bbolt.Options{NoFreelistSync: true},
		})
		if err != nil {
			b.Fatal(err)
		}
		logs, err := raft.NewLogCache(128, store)
		if err != nil {
			b.Fatal(err)
		}
		trans, err := raft.NewTCPTransportWithConfig("127.0.0.1:0", nil, &raft.NetworkTransportConfig{
			MaxPool: transport.PoolSize, Timeout: transport.Timeout, MaxRPCsInFlight: 1, Logger: newHCLog(discardLogger())})
		if err != nil {
			b.Fatal(err)
		}
		conf := (&Node{timing: LAN, log: discardLogger(), dir: &datadir.Dir{}}).raftConfig()
		conf.LocalID = raft.ServerID(fmt.Sprint("baseline-", i))
		conf.NotifyCh = nil
		r, err := raft.NewRaft(conf, nopFSM{}, logs, store, raft.NewInmemSnapshotStore(), trans)
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() {
			_ = r.Shutdown().Error()
			trans.CloseStreams()
			_ = trans.Close()
			_ = store.Close()
		})
		all = append(all, r)
		first.Servers = append(first.Servers, raft.Server{ID: conf.LocalID, Address: trans.LocalAddr()})
	}
	if err := all[0].BootstrapCluster(first).Error(); err != nil {
		b.Fatal(err)
	}
	entry := make([]byte, 100)
	return func(uint64) error {
		var leader *raft.Raft
		eventually(b, "baseline elects a leader", func() bool {
			i := slices.IndexFunc(all, func(r *raft.Raft) bool { return r.State() == raft.Leader })
			if i >= 0 {
				leader = all[i]
			}
			return i >= 0
		})
		return leader.Apply(entry, 0).Error()
	}
}

type nopFSM struct{}

func (nopFSM) Apply(*raft.Log) any                 { return nil }
func (nopFSM) Snapshot() (raft.FSMSnapshot, error) { return nil, io.EOF }
func (nopFSM) Restore(io.ReadCloser) error         { return nil }
