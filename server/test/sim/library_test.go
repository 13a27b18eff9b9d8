package sim

import (
	"bytes"
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/raftnode"
)

// These tests reproduce hazards in hashicorp/raft that raftnode works around. Mutants in
// server/test/mutants/cluster remove the workarounds, to show that the tests detect the hazards.

// bubble runs a test with a cluster of three that works, in a world without faults of its own.
func bubble(t *testing.T, config func(*raftnode.Config), test func(t *testing.T, w *world)) {
	t.Helper()
	bubbleOf(t, 3, config, test)
}

func bubbleOf(t *testing.T, nodes int, config func(*raftnode.Config), test func(t *testing.T, w *world)) {
	t.Helper()
	dir, remove := fastDir(t)
	defer remove()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(1, dir)
		defer w.end()
		w.config.Trailing = 1 << 20
		if config != nil {
			config(&w.config)
		}
		if err := w.build(nodes); err != nil {
			t.Fatal(err)
		}
		test(t, w)
		if trouble := w.tape.trouble(); trouble != "" {
			t.Error(trouble)
		}
	})
}

func openSession(nonce string) locktable.Command {
	return &locktable.OpenSession{Principal: "p", Namespace: "default", TTL: 60_000, Nonce: nonce}
}

// isAppend tells whether a message is a request of Raft that brings entries, or what is committed; a
// heartbeat is not: it has zeros there.
func isAppend(message []byte) bool {
	return isRequest(message) && !isHeartbeat(message)
}

func isRequest(message []byte) bool { return bytes.Contains(message, []byte("PrevLogEntry")) }

func isHeartbeat(message []byte) bool {
	return bytes.Contains(message, []byte("PrevLogEntry\x00")) && bytes.Contains(message, []byte("LeaderCommitIndex\x00"))
}

// coup has another node elected while the leader still believes in itself. What the others have
// answered reaches the leader late, and so counts as contact at that time. Of what the new leader sends,
// the old one does not get what is withheld. The answers of one that is late stay away for longer.
func coup(w *world, withheld func(message []byte) bool, late func(h *host) bool) (old, next *host) {
	old = w.leader()
	var others []*host
	for _, h := range w.all() {
		if h != old {
			others = append(others, h)
		}
	}
	w.net.hold(func(_, to string, message []byte) bool { return to == old.name && withheld(message) })
	var open []func()
	for _, h := range others {
		heal := w.net.cuts([][2]string{{h.name, old.name}})
		if late == nil || !late(h) {
			open = append(open, heal)
		}
	}
	time.Sleep(100 * time.Millisecond)
	w.net.hold(func(from, to string, message []byte) bool {
		return to == old.name && withheld(message) || from == old.name && isRequest(message)
	})
	time.Sleep(250 * time.Millisecond)
	for _, heal := range open {
		heal()
	}
	w.within(time.Second, func() bool {
		for _, h := range others {
			if h.leads() {
				next = h
			}
		}
		return next != nil
	})
	return old, next
}

// logsDiffer tells where two disks have different entries of equal index and term, which Raft's proof
// says cannot be.
func logsDiffer(hosts []*host) bool {
	for i, a := range hosts {
		for _, b := range hosts[:i] {
			a, b := a.disk.entries(), b.disk.entries()
			for index, l := range a {
				m, ok := b[index]
				if ok && l.Term == m.Term && (l.Type != m.Type || !bytes.Equal(l.Data, m.Data)) {
					return true
				}
			}
		}
	}
	return false
}

// hashicorp/raft 695: a heartbeat of a newer term, handled beside the main loop, changes the term under
// a leader, which then writes an entry of its own in the term of another. Whatever is proposed without a
// look at the state first will do; here it is a new member.
func TestHeartbeatFromNewTermDoesNotMakeLogsDiverge(t *testing.T) {
	try := func(t *testing.T) (diverged bool) {
		bubble(t, nil, func(t *testing.T, w *world) {
			old, next := coup(w, isAppend, nil)
			if next == nil {
				return
			}
			p := old.process()
			term := next.process().node.Term()
			w.within(200*time.Millisecond, func() bool { return p.node.Term() >= term })
			ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
			defer cancel()
			_ = p.node.AddLearner(ctx, "n-stranger", "nowhere:1")
			time.Sleep(20 * time.Millisecond) // for the disk
			diverged = logsDiffer(w.all())
		})
		return diverged
	}
	const tries = 20
	for range tries {
		if try(t) {
			t.Fatal("logs diverge although heartbeats go through the main loop")
		}
	}
}

// VerifyLeader is satisfied by an answer that was on its way before the question was asked, while
// another node leads and has committed more. A marker that goes through the log is not.
func TestVerifyLeaderIsSatisfiedByAnOldAnswer(t *testing.T) {
	const tries = 20
	for range tries {
		stale := false
		bubble(t, nil, func(t *testing.T, w *world) {
			var kept *host
			old, next := coup(w, isRequest, func(h *host) bool {
				if kept == nil {
					kept = h
				}
				return h == kept
			})
			if next == nil || old.process().node.State() != raftnode.Leader {
				return
			}
			answer, err := next.process().submit(openSession("after"), time.Second)
			if err != nil {
				return
			}
			p := old.process()
			verified, read := make(chan error, 1), make(chan error, 1)
			go func() { verified <- raftnode.VerifyLeader(p.node) }()
			go func() {
				_, err := p.submit(nil, time.Second)
				read <- err
			}()
			synctest.Wait()
			w.net.change(func() { delete(w.net.cut, [2]string{kept.name, old.name}) })
			var index uint64
			if err := <-verified; err == nil {
				p.node.View(func(table *locktable.Table) { index = table.Index() })
				stale = index < answer.Index
			}
			if err := <-read; err == nil {
				t.Error("a marker was committed by a leader that has been replaced")
			}
		})
		if stale {
			return
		}
	}
	t.Errorf("not reproduced in %d tries", tries)
}

// A leader is elected, and its first write takes its time. Until then it tries to reach a follower that has an
// entry of the leader before, and waits longer after each failure. What it then sends ends where its log did
// when it began to wait, and says how much is committed by now: the follower applies its own entry.
func TestCommitIndexDoesNotCommitStaleEntry(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		old := w.leader()
		var others []*host
		writing := make(chan struct{})
		written := sync.OnceFunc(func() { close(writing) })
		defer written()
		for _, h := range w.all() {
			if h == old {
				continue
			}
			others = append(others, h)
			h.disk.fails(func(what string) error {
				if what == "append" && h.process().node.State() == raftnode.Leader {
					<-writing
				}
				return nil
			})
		}
		heal := w.net.cuts(ways([]*host{old}, others, true))
		if _, err := old.process().submit(openSession("left behind"), time.Second); err == nil {
			t.Fatal("an entry is committed by one of three")
		}
		sent := make(chan struct{}, 1)
		w.net.hold(func(_, to string, message []byte) bool {
			held := to == old.name && isAppend(message)
			if held {
				select {
				case sent <- struct{}{}:
				default:
				}
			}
			return held
		})
		var next *host
		w.within(5*time.Second, func() bool {
			for _, h := range others {
				if h.process().node.State() == raftnode.Leader {
					next = h
				}
			}
			return next != nil
		})
		heal()
		// Raft looks where its log ends at most 30 ms after a failure, and then waits: 40 ms after the fourth, 80 ms
		// after the fifth.
		for waits := false; !waits; {
			select {
			case <-sent:
				w.net.separate(old.name, next.name)
			case <-time.After(75 * time.Millisecond):
				waits = true
			}
		}
		written()
		w.within(5*time.Second, next.leads)
		w.net.hold(nil)
		time.Sleep(time.Second) // for what was held
		applied := false
		old.process().node.View(func(table *locktable.Table) { applied = table.Status().Sessions > 0 })
		if applied {
			t.Error("the follower applied an entry that was never committed")
		}
	})
}

// A leader whose disk hangs keeps its followers with heartbeats, which pass no disk, and serves nobody
// for as long as the disk hangs. With the wrapper another one leads soon.
func TestLeaderWhoseDiskHangsIsReplaced(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		leader := w.leader()
		leader.excused()
		resume := leader.disk.stalls()
		defer resume()
		go func() { _, _ = leader.process().submit(openSession("stuck"), time.Minute) }() // it has to be written
		// A node stops for good after 5 s; before that it hands over, or falls silent.
		served := w.within(4500*time.Millisecond, func() bool {
			for _, h := range w.all() {
				if p := h.process(); h != leader && h.leads() && p != nil {
					_, err := p.submit(openSession("served"), time.Second)
					return err == nil
				}
			}
			return false
		})
		if !served {
			t.Error("no other node took over from the stalled leader")
		}
	})
}

// A vote that is written as two records is torn by a crash between them. The node then believes that it
// has voted for the old candidate in the new term, and votes for it again without a look at its log.
func TestTornVoteIsNotGrantedToStaleCandidate(t *testing.T) {
	given := false
	for writes := 1; writes <= 3; writes++ {
		bubble(t, nil, func(t *testing.T, w *world) {
			given = given || votesForAnOldLog(t, w, writes)
		})
	}
	if given {
		t.Error("a candidate with an empty log was granted a vote")
	}
}

// A vote that was given is there after a crash: nobody else gets it in that term.
func TestVoteSurvivesACrash(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		all := w.all()
		voter, ballots := all[0], []*ballot{}
		for _, h := range all[1:] {
			h.kill()
			h.awaitEnd()
			ballots = append(ballots, newBallot(t, h))
		}
		w.within(5*time.Second, func() bool { _, leader := voter.process().node.Leader(); return leader == "" })
		term := voter.process().node.Term() + 1
		if !ballots[0].ask(voter, term, 1<<40) {
			t.Fatal("no vote is given")
		}
		voter.kill()
		voter.awaitEnd()
		if err := voter.start(false); err != nil {
			t.Fatal(err)
		}
		if ballots[1].ask(voter, term, 1<<40) {
			t.Error("two votes in one term")
		}
		if !ballots[0].ask(voter, term, 1<<40) {
			t.Error("the vote is forgotten")
		}
	})
}

// votesForAnOldLog has a node vote for one candidate, crash while it writes its vote for another one in
// the next term, and then asks it in the name of the first, whose log is empty.
func votesForAnOldLog(t *testing.T, w *world, writes int) bool {
	all := w.all()
	voter, first, second := all[0], all[1], all[2]
	var ballots []*ballot
	for _, h := range []*host{first, second} {
		h.kill()
		h.awaitEnd()
		ballots = append(ballots, newBallot(t, h))
	}
	w.within(5*time.Second, func() bool { _, leader := voter.process().node.Leader(); return leader == "" })
	term := voter.process().node.Term() + 1
	if !ballots[0].ask(voter, term, 1<<40) {
		return false
	}
	left := writes
	voter.disk.fails(func(what string) error {
		if left--; left >= 0 {
			return nil
		}
		return errOff
	})
	voter.excused()
	ballots[1].ask(voter, term+1, 1<<40)
	voter.kill()
	voter.awaitEnd()
	voter.disk.fails(nil)
	if err := voter.start(false); err != nil {
		t.Fatal(err)
	}
	return ballots[0].ask(voter, term+1, 0)
}

// ballot asks for votes in the name of a host, by hand.
type ballot struct {
	host  *host
	trans *raft.NetworkTransport
}

// byHand is a stream layer over the network of the world.
type byHand struct {
	*streams
}

func (b byHand) Dial(target raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	id, addr, _ := strings.Cut(string(target), "@")
	return b.streams.Dial(id, addr, timeout)
}

func newBallot(t *testing.T, h *host) *ballot {
	trans := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: byHand{newStreams(h)}, MaxPool: 1, Timeout: time.Second, MaxRPCsInFlight: 1})
	t.Cleanup(func() { _ = trans.Close() })
	return &ballot{h, trans}
}

func (b *ballot) ask(voter *host, term, lastIndex uint64) bool {
	request := raft.RequestVoteRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(b.host.id()), Addr: []byte(b.host.addr)},
		Term:      term, LastLogIndex: lastIndex, LastLogTerm: min(lastIndex, term),
	}
	var answer raft.RequestVoteResponse
	target := raft.ServerAddress(voter.id() + "@" + voter.addr)
	err := b.trans.RequestVote(raft.ServerID(voter.id()), target, &request, &answer)
	if err != nil { // by a connection to the process before
		err = b.trans.RequestVote(raft.ServerID(voter.id()), target, &request, &answer)
	}
	return err == nil && answer.Granted
}
