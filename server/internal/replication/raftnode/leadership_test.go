package raftnode

import (
	"bytes"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/internal/storetest"
)

// With Timing.Commit set to an hour, only Announce can tell followers about the last entry.
func TestAnnounceSendsCommitIndexImmediately(t *testing.T) {
	members := startCluster(t, nil)
	for _, m := range members {
		m.kill()
		m.startTiming.Commit = time.Hour
	}
	for _, m := range members {
		m.mustStart(false)
	}
	for proposal := uint64(100); proposal < 110; proposal++ {
		var leader *testNode
		eventually(t, "proposal commits", func() bool {
			leader = waitForLeader(t, members)
			return leader.propose(proposal) == nil
		})
		for _, m := range members {
			eventually(t, "a follower applies the last entry", func() bool {
				leader.Announce() // repeated, in case the follower lacked the entry last time
				_, applied := m.recorder.find(proposal)
				return applied
			})
		}
	}
}

// A single node never steps down, so no later election would retry the command.
func TestLeaderRetriesBootstrapAfterTimeout(t *testing.T) {
	m := newTestNode(t)
	m.startTiming.Propose = 100 * time.Millisecond
	faults := injectFaults(m)
	inner, failed := m.configure, make(chan struct{})
	warned := sync.OnceFunc(func() { close(failed) })
	m.configure = func(c *Config) {
		inner(c)
		c.Logger = slog.New(slog.NewTextHandler(writerFunc(func(line []byte) (int, error) {
			if bytes.Contains(line, []byte("failed to commit the bootstrap command")) {
				warned()
			}
			return len(line), nil
		}), nil))
	}
	faults.Configure(func(f *storetest.FaultStore) {
		f.OnStoreLogs = func(logs []*raft.Log) error {
			if logs[0].Type == raft.LogCommand {
				<-failed
			}
			return nil
		}
	})
	m.mustStart(true)
	m.waitLeading()
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }
