package sim

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/raftnode"
)

// Bugs that random worlds have found, as short as they could be made.

// hashicorp/raft waits for ever when it is to hand over, for the second time, to a node that does not
// answer. It then refused every command, kept its followers all the same, and did so again whenever it
// was elected.
func TestTransferToADeadNodeStopsNobody(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		leader := w.leader()
		dead := w.all()[1]
		if dead == leader {
			dead = w.all()[2]
		}
		dead.kill()
		dead.awaitEnd()
		p := leader.process()
		if _, err := p.submit(openSession("before"), time.Second); err != nil { // the dead node is behind
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if err := p.node.TransferLeadership(ctx, dead.id()); err == nil {
			t.Error("a dead node leads")
		}
		if _, err := p.submit(openSession("after"), time.Second); err != nil {
			t.Errorf("after a transfer that failed: %v", err)
		}
	})
}

// Each fault put back what it had found, the other one included, so that two that overlapped left the
// network slow for good: one world in 700 then took too long to settle.
func TestFaultsThatOverlapLeaveNothingBehind(t *testing.T) {
	n := newNetwork(newChance(1, 1))
	before := n.worst()
	slow := n.roughens(roughness{latency: time.Second})
	lossy := n.roughens(roughness{lossy: 30})
	slow()
	if now := n.worst(); now != (roughness{before.latency, 30, 0}) {
		t.Errorf("with one of them: %+v", now)
	}
	lossy()
	if now := n.worst(); now != before {
		t.Errorf("without any: %+v, was %+v", now, before)
	}
}

// A write that began on a full disk, and then hung, failed after there was room again: a node stopped that had
// no cause any more.
func TestWriteThatHungFindsTheDiskAsItIs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(newChance(1, 1))
		user := &diskUser{d, make(chan struct{})}
		d.owner = user
		d.fails(func(string) error { return errFull })
		resume, done := d.stalls(), make(chan error, 1)
		go func() { done <- user.Set([]byte("key"), nil) }()
		synctest.Wait()
		d.fails(nil)
		resume()
		if err := <-done; err != nil {
			t.Errorf("there is room: %v", err)
		}
	})
}

// HF-10.3 One that was called to lead stays a candidate when another wins that term, but notes it as the leader. When that
// one was lost, it refused every vote for its sake, for ever.
func TestACandidateForgetsALeaderThatIsLost(t *testing.T) {
	const tries = 20 // the other must win before the candidate gives up
	for range tries {
		met := false
		bubble(t, nil, func(t *testing.T, w *world) {
			w.within(patience, w.works)
			called := w.all()[2]
			w.net.hold(func(from, _ string, message []byte) bool { return from == called.name && isVote(message) })
			w.stray.Go(func() { w.transfer(called) })
			defer w.stray.Wait()
			node := called.process().node
			met = w.within(3*time.Second, func() bool {
				id, _ := node.Leader()
				return node.State() == raftnode.Candidate && w.leader() != nil && w.leader().id() == id
			})
			if !met {
				return
			}
			winner := w.leader()
			w.net.cuts([][2]string{{winner.name, called.name}})
			if _, err := winner.process().submit(openSession("the candidate falls behind"), time.Second); err != nil {
				t.Fatal(err)
			}
			w.loses(winner)
			w.net.hold(nil)
			if !w.within(5*time.Second, w.works) {
				t.Error("nobody leads")
			}
		})
		if met {
			return
		}
	}
	t.Errorf("not brought about in %d tries", tries)
}

// HF-10.3 A learner had the only entry of a lost leader, and refused its vote to the leader before. That one needed it, having
// begun to promote it, and refused the last voter, which had not heard of that.
func TestALearnerIsAheadOfNoVoter(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		learner := change{adds: true, prepare: learns}.begin(t, w)
		first := w.all()[0]
		heal := w.net.cuts(ways(w.all(), []*host{first}, true))
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if err := isPromoted(ctx, w, learner); !errors.Is(err, raftnode.ErrUnknown) {
			t.Fatalf("a promotion that nobody hears: %v", err)
		}
		w.net.hold(func(_, to string, message []byte) bool { return to != learner.name && isAppend(message) })
		_, term := w.elected()
		if !w.within(patience, func() bool { return w.newestReign() > term }) {
			t.Fatal("the other voters elect nobody")
		}
		time.Sleep(50 * time.Millisecond)
		second, _ := w.elected()
		w.loses(second)
		for _, h := range w.all() {
			w.net.separate(first.name, h.name)
		}
		heal()
		w.net.hold(nil)
		if !w.within(10*time.Second, w.works) {
			t.Error("nobody leads")
		}
	})
}

// One that has begun to promote a learner may call it to lead. It would be elected, and could not make itself a voter.
func TestALearnerDoesNotStandForElection(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		learner := change{adds: true, prepare: learns}.begin(t, w)
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
		err := newBallot(t, w.newHost()).trans.TimeoutNow(raft.ServerID(learner.id()), raft.ServerAddress(learner.id()+"@"+learner.addr),
			&raft.TimeoutNowRequest{RPCHeader: header}, &raft.TimeoutNowResponse{})
		if w.within(time.Second, learner.leads) || err == nil || !strings.Contains(err.Error(), "not a voter") {
			t.Errorf("it is %s, and says %v", learner.process().node.State(), err)
		}
	})
}

// The goodbye to a machine that was gone took 41 s: its operator was told of a time-out, and then that it was no member.
func TestASilentMachineIsRemovedAtOnce(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		w.within(patience, w.works)
		gone := w.all()[2]
		w.loses(gone)
		began := time.Now()
		if err := isRemoved(t.Context(), w, gone); err != nil || time.Since(began) > 2*time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestALeaderThatCannotHandOverSaysSoAndStays(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		w.within(patience, w.works)
		w.net.hold(func(_, _ string, message []byte) bool { return isAppend(message) })
		leader := w.leader()
		_, _ = leader.process().submit(openSession("nobody else gets this"), 10*time.Millisecond)
		err := isRemoved(t.Context(), w, leader)
		if !errors.Is(err, raftnode.ErrStillLeader) || !strings.Contains(err.Error(), "has not caught up") {
			t.Errorf("got %v", err)
		}
		if members := leader.process().node.Members(); len(members) != 3 {
			t.Errorf("members: %v", members)
		}
	})
}

// What a learner had confirmed counted for ever. Its promotion after it had died took the majority from a single voter for good.
func TestALearnerThatIsGoneIsNotPromoted(t *testing.T) {
	bubbleOf(t, 1, nil, func(t *testing.T, w *world) {
		learner := change{adds: true, prepare: learns}.begin(t, w)
		learner.kill()
		time.Sleep(time.Second)
		if err := isPromoted(t.Context(), w, learner); !errors.Is(err, raftnode.ErrUnresponsive) || !w.works() {
			t.Errorf("got %v; %s", err, w.states())
		}
	})
}
