package sim

import (
	"bytes"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// In these tests one follower needs a snapshot and the other is lost. Nothing can commit until the
// snapshot is installed, so a newer snapshot cannot mask a failure.

func isSnapshot(message []byte) bool { return bytes.Contains(message, []byte("SnapshotVersion")) }

// withLaggingFollower runs test on a cluster whose last node is down and needs a snapshot. The
// snapshot has 30 sessions of about size bytes each and ends at a configuration entry.
func withLaggingFollower(t *testing.T, size int, test func(t *testing.T, sim *simulation, leader, third, lagging *host)) {
	t.Helper()
	withCluster(t, func(c *raftnode.Config) { c.Trailing = 8 }, func(t *testing.T, sim *simulation) {
		sim.waitFor(recoveryTimeout, sim.canCommit)
		hosts := sim.allHosts()
		hosts[2].kill()
		p := hosts[0].process()
		for i := range 30 {
			_, err := p.submit(openSession(fmt.Sprint(i, strings.Repeat("x", size))), time.Second)
			if err == nil && i%10 == 9 {
				err = p.node.Move(t.Context(), hosts[1].id(), hosts[1].addr)
			}
			if err == nil && i%10 == 9 {
				err = p.node.Snapshot(t.Context())
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		sim.waitFor(recoveryTimeout, sim.canCommit)
		test(t, sim, hosts[0], hosts[1], hosts[2])
	})
}

// HF-10.3: a follower does not respond to heartbeats while receiving a snapshot, so the leader
// steps down. The transfer must continue, or it would restart in every term and never finish.
func TestSnapshotTransferOutlastsLeaderTerm(t *testing.T) {
	withLaggingFollower(t, 100_000, func(t *testing.T, sim *simulation, _, third, lagging *host) {
		sim.net.impair(impairment{latency: 25 * time.Millisecond}) // per 64 KiB chunk
		sim.powerOff(third)
		sim.restart(lagging)
		if !sim.waitFor(10*time.Second, sim.canCommit) {
			t.Errorf("cluster cannot commit: %s", sim.describeHosts())
		}
	})
}

// HF-10.3: hashicorp/raft checks an append against the snapshot's last term only until an entry
// follows the snapshot. The follower must still accept a retry of the first append if its response
// was lost.
func TestFirstAppendAfterSnapshotCanBeRetried(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		withLaggingFollower(t, 0, func(t *testing.T, sim *simulation, leader, third, lagging *host) {
			last := leader.process().node.AppliedIndex()
			var responded atomic.Bool
			sim.net.block(func(from, _ string, _ []byte) bool {
				_, stored := lagging.disk.entries()[last]
				held := from == lagging.name && stored
				responded.CompareAndSwap(false, held)
				return held
			})
			sim.restart(lagging)
			if !sim.waitFor(recoveryTimeout, responded.Load) {
				t.Fatal("follower did not catch up")
			}
			sim.powerOff(third)
			if restarts {
				lagging.kill()
			}
			sim.net.resetConns(leader.name, lagging.name)
			sim.net.block(nil)
			sim.restart(lagging)
			if !sim.waitFor(5*time.Second, sim.canCommit) {
				t.Errorf("restart=%v: cluster cannot commit: %s", restarts, sim.describeHosts())
			}
		})
	}
}

// HF-10.3: a restarted follower must not wait for hashicorp/raft's backoff, which grows to 10s
// after failed snapshot transfers.
func TestRestartedFollowerReceivesSnapshotPromptly(t *testing.T) {
	withLaggingFollower(t, 0, func(t *testing.T, sim *simulation, leader, third, lagging *host) {
		var started atomic.Bool
		sim.net.block(func(_, _ string, message []byte) bool {
			started.CompareAndSwap(false, isSnapshot(message))
			return isSnapshot(message)
		})
		sim.restart(lagging)
		if !sim.waitFor(recoveryTimeout, started.Load) {
			t.Fatal("no snapshot was sent")
		}
		lagging.kill()
		sim.net.resetConns(leader.name, lagging.name)
		sim.net.block(nil)
		time.Sleep(22 * time.Second)
		sim.restart(lagging)
		sim.powerOff(third)
		if !sim.waitFor(time.Second, sim.canCommit) {
			t.Errorf("cluster cannot commit: %s", sim.describeHosts())
		}
	})
}
