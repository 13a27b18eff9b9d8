package raftnode

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
)

const (
	restartLocks    = 1_000_000
	restartSessions = 10_000
	restartBatch    = 2_000 // commands per entry
)

// BenchmarkRestart measures the startup of a node with a million locks in 10,000 sessions, either
// all in the snapshot or with a quarter of them in the log.
func BenchmarkRestart(b *testing.B) {
	for _, c := range []struct {
		name string
		tail int // locks acquired after the snapshot
	}{{"snapshot", 0}, {"log", restartLocks / 4}} {
		b.Run(c.name, func(b *testing.B) {
			m := newSystemNode(b)
			m.mustStart(true)
			m.waitLeading()
			m.recorder.disable()
			m.fill(0, restartLocks-c.tail)
			if err := m.Snapshot(b.Context()); err != nil {
				b.Fatal(err)
			}
			pause := m.SnapshotPause()
			m.fill(restartLocks-c.tail, restartLocks)
			hash := m.StateHash()
			m.kill()
			for b.Loop() {
				start := time.Now()
				if err := m.start(false); err != nil {
					b.Fatal(err)
				}
				opened := time.Since(start)
				m.waitLeading()
				b.ReportMetric(float64(opened.Milliseconds()), "open-ms")
				b.ReportMetric(float64(time.Since(start).Milliseconds()), "leading-ms")
				if got := m.StateHash(); got.Hash != hash.Hash {
					b.Fatalf("state %+v instead of %+v", got, hash)
				}
				m.kill()
			}
			b.ReportMetric(float64(pause.Microseconds()), "snapshot-pause-us")
			b.ReportMetric(float64(fileSize(b, filepath.Join(m.path, datadir.DatabaseFile)))/1e6, "log-MB")
		})
	}
}

func fileSize(b *testing.B, path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		b.Fatal(err)
	}
	return info.Size()
}

// fill acquires the locks numbered [from, to). Each session holds 100 under a common parent name.
func (m *testNode) fill(from, to int) {
	m.t.Helper()
	const each = restartLocks / restartSessions
	var commands []lockcmd.Command
	flush := func() {
		if err := m.Propose(logcodec.Entry{Version: lockcmd.MaxSemanticsVersion, Commands: commands}).Err(); err != nil {
			m.t.Fatal(err)
		}
		commands = nil
	}
	for i := from; i < to; i += each {
		var session lockcmd.SessionID
		m.View(func(t locktable.Table) { session = t.NthSessionID(uint64(i/each + 1)) })
		commands = append(commands, &lockcmd.OpenSession{
			Namespace: "default", TTL: 3_600_000, Nonce: fmt.Sprint("nonce-", session)})
		for k := range uint64(each) {
			commands = append(commands, &lockcmd.Acquire{
				Caller: lockcmd.Caller{Session: session, Request: k + 1, Acked: k},
				Claims: []lockcmd.Claim{{Name: fmt.Sprintf("orders/%d/%d", 1_000_000_000+i/each, k), Mode: lockcmd.X}},
			})
		}
		if len(commands) >= restartBatch || i+each >= to {
			flush()
		}
	}
	m.View(func(t locktable.Table) {
		if held := t.Status().Grants; held != to {
			m.t.Fatalf("%d locks are held, not %d", held, to)
		}
	})
}
