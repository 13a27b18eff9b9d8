package raftnode

import (
	"bytes"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/internal/storetest"
)

// With Timing.Commit set to an hour, only Announce can tell followers about the last entry.
func TestAnnounceSendsCommitIndexImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := startCluster(t, func(c *Config) { c.Timing.Commit = time.Hour })
		for proposal := uint64(100); proposal < 110; proposal++ {
			noError(t, members[0].propose(proposal))
			synctest.Wait() // Announce skips a follower that lacks the entry
			members[0].Announce()
			for _, m := range members {
				immediately(t, "a follower applies the last entry", func() bool {
					_, applied := m.recorder.find(proposal)
					return applied
				})
			}
		}
	})
}

// A single node never steps down, so no later election would retry the command.
func TestLeaderRetriesBootstrapAfterTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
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
	})
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }
