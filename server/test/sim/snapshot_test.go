package sim

import (
	"bytes"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/raftnode"
)

// A follower that needs a snapshot while the third node is lost: without it nothing is committed, and so no newer snapshot
// comes that would cover a mistake up.

func isSnapshot(message []byte) bool { return bytes.Contains(message, []byte("SnapshotVersion")) }

// leftBehind runs a test in a cluster whose last node is down, and lacks more than the leader's log has. The snapshot has so many
// bytes for each of 30 sessions, and ends with an entry that is no command.
func leftBehind(t *testing.T, size int, test func(t *testing.T, w *world, leader, third, behind *host)) {
	t.Helper()
	bubble(t, func(c *raftnode.Config) { c.Trailing = 8 }, func(t *testing.T, w *world) {
		w.within(patience, w.works)
		hosts := w.all()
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
		w.within(patience, w.works)
		test(t, w, hosts[0], hosts[1], hosts[2])
	})
}

// HF-10.3 A follower answers no heartbeat while it reads a snapshot, so its leader steps down. That broke the snapshot off,
// and in the next term it began anew.
func TestASnapshotMayTakeLongerThanAReign(t *testing.T) {
	leftBehind(t, 100_000, func(t *testing.T, w *world, _, third, behind *host) {
		w.net.roughens(roughness{latency: 25 * time.Millisecond}) // for 64 KiB
		w.loses(third)
		w.restart(behind)
		if !w.within(10*time.Second, w.works) {
			t.Errorf("nothing is committed: %s", w.states())
		}
	})
}

// HF-10.3 Raft knows the term at the end of a snapshot only until an entry follows. If the answer to that append was lost, the
// follower refused it when it came again, and after each snapshot that it was sent for that.
func TestTheFirstAppendAfterASnapshotMayComeTwice(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		leftBehind(t, 0, func(t *testing.T, w *world, leader, third, behind *host) {
			last := leader.process().node.AppliedIndex()
			var answered atomic.Bool
			w.net.hold(func(from, _ string, _ []byte) bool {
				_, has := behind.disk.entries()[last]
				held := from == behind.name && has
				answered.CompareAndSwap(false, held)
				return held
			})
			w.restart(behind)
			if !w.within(patience, answered.Load) {
				t.Fatal("the follower does not catch up")
			}
			w.loses(third)
			if restarts {
				behind.kill()
			}
			w.net.separate(leader.name, behind.name)
			w.net.hold(nil)
			w.restart(behind)
			if !w.within(5*time.Second, w.works) {
				t.Errorf("started anew: %v; nothing is committed: %s", restarts, w.states())
			}
		})
	}
}

// HF-10.3 After each snapshot that could not be sent Raft waited longer, up to ten seconds.
func TestAFollowerThatComesBackGetsItsSnapshotAtOnce(t *testing.T) {
	leftBehind(t, 0, func(t *testing.T, w *world, leader, third, behind *host) {
		var begun atomic.Bool
		w.net.hold(func(_, _ string, message []byte) bool {
			begun.CompareAndSwap(false, isSnapshot(message))
			return isSnapshot(message)
		})
		w.restart(behind)
		if !w.within(patience, begun.Load) {
			t.Fatal("no snapshot is sent")
		}
		behind.kill()
		w.net.separate(leader.name, behind.name)
		w.net.hold(nil)
		time.Sleep(22 * time.Second)
		w.restart(behind)
		w.loses(third)
		if !w.within(time.Second, w.works) {
			t.Errorf("nothing is committed: %s", w.states())
		}
	})
}
