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
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// These tests reproduce hazards in hashicorp/raft that raftnode works around. Mutants in
// server/test/mutants/cluster remove the workarounds, to show that the tests detect the hazards.

// withCluster runs test in a synctest bubble with a healthy three-node cluster and no random
// faults.
func withCluster(t *testing.T, config func(*raftnode.Config), test func(t *testing.T, sim *simulation)) {
	t.Helper()
	withClusterOfSize(t, 3, config, test)
}

func withClusterOfSize(t *testing.T, nodes int, config func(*raftnode.Config), test func(t *testing.T, sim *simulation)) {
	t.Helper()
	dir, remove := fastDir(t)
	defer remove()
	synctest.Test(t, func(t *testing.T) {
		sim := newSimulation(1, dir)
		defer sim.close()
		sim.config.Trailing = 1 << 20
		if config != nil {
			config(&sim.config)
		}
		if err := sim.startCluster(nodes); err != nil {
			t.Fatal(err)
		}
		test(t, sim)
		if failure := sim.recorder.failureReport(); failure != "" {
			t.Error(failure)
		}
	})
}

func openSession(nonce string) lockcmd.Command {
	return &lockcmd.OpenSession{Namespace: "default", TTL: 60_000, Nonce: nonce}
}

// isAppend reports whether an encoded message is an AppendEntries request other than a heartbeat. A
// heartbeat has a zero previous index and commit index.
func isAppend(message []byte) bool {
	return isAppendOrHeartbeat(message) && !isHeartbeat(message)
}

func isAppendOrHeartbeat(message []byte) bool { return bytes.Contains(message, []byte("PrevLogEntry")) }

func isHeartbeat(message []byte) bool {
	return bytes.Contains(message, []byte("PrevLogEntry\x00")) && bytes.Contains(message, []byte("LeaderCommitIndex\x00"))
}

// electRivalLeader elects a new leader before the old one steps down, by delaying follower
// responses so that they extend the old leader's lease. It returns a nil next if no node is elected
// in time.
//
// Messages to the old leader that match withheld stay blocked. So do all messages to it from hosts
// that match keepCut, which may be nil.
func electRivalLeader(sim *simulation, withheld func(message []byte) bool, keepCut func(h *host) bool) (old, next *host) {
	old = sim.leader()
	var others []*host
	for _, h := range sim.allHosts() {
		if h != old {
			others = append(others, h)
		}
	}
	sim.net.block(func(_, to string, message []byte) bool { return to == old.name && withheld(message) })
	var heals []func()
	for _, h := range others {
		heal := sim.net.cutLinks([][2]string{{h.name, old.name}})
		if keepCut == nil || !keepCut(h) {
			heals = append(heals, heal)
		}
	}
	time.Sleep(100 * time.Millisecond)
	sim.net.block(func(from, to string, message []byte) bool {
		return to == old.name && withheld(message) || from == old.name && isAppendOrHeartbeat(message)
	})
	time.Sleep(250 * time.Millisecond)
	for _, heal := range heals {
		heal()
	}
	sim.waitFor(time.Second, func() bool {
		for _, h := range others {
			if h.isLeader() {
				next = h
			}
		}
		return next != nil
	})
	return old, next
}

// logsDiffer reports whether two hosts have different entries with the same index and term, which
// violates Raft's Log Matching property.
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

// hashicorp/raft issue 695: a heartbeat handled outside the main loop can advance a leader's term
// without deposing it. That leader then appends an entry in its successor's term. The test uses
// AddLearner because it appends without first checking the node's state.
func TestHeartbeatFromNewTermDoesNotMakeLogsDiverge(t *testing.T) {
	try := func(t *testing.T) (diverged bool) {
		withCluster(t, nil, func(t *testing.T, sim *simulation) {
			old, next := electRivalLeader(sim, isAppend, nil)
			if next == nil {
				return
			}
			p := old.process()
			term := next.process().node.Term()
			sim.waitFor(200*time.Millisecond, func() bool { return p.node.Term() >= term })
			ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
			defer cancel()
			_ = p.node.AddLearner(ctx, "n-unknown", "nowhere:1")
			time.Sleep(20 * time.Millisecond) // wait for the disk write
			diverged = logsDiffer(sim.allHosts())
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

// A delayed response can satisfy VerifyLeader after another leader has committed newer entries.
// This is why linearizable reads use a barrier in the log, which a deposed leader cannot commit.
func TestVerifyLeaderAcceptsStaleResponse(t *testing.T) {
	const tries = 20
	for range tries {
		stale := false
		withCluster(t, nil, func(t *testing.T, sim *simulation) {
			var delayed *host
			old, next := electRivalLeader(sim, isAppendOrHeartbeat, func(h *host) bool {
				if delayed == nil {
					delayed = h
				}
				return h == delayed
			})
			if next == nil || old.process().node.State() != raftnode.Leader {
				return
			}
			resp, err := next.process().submit(openSession("after"), time.Second)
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
			sim.net.update(func() { delete(sim.net.cut, [2]string{delayed.name, old.name}) })
			var index uint64
			if err := <-verified; err == nil {
				p.node.View(func(table locktable.Table) { index = table.Index() })
				stale = index < resp.Index
			}
			if err := <-read; err == nil {
				t.Error("deposed leader committed a read barrier")
			}
		})
		if stale {
			return
		}
	}
	t.Errorf("not reproduced in %d tries", tries)
}

// A follower must not apply an uncommitted entry from an earlier term:
//
//  1. The old leader appends an entry while partitioned.
//  2. A new leader is elected, but its first write stalls. Replication to the old leader fails,
//     so it records its last index and backs off.
//  3. The write commits. The next request ends at the recorded index but carries the new commit
//     index, which would make the old leader commit its own entry.
func TestCommitIndexDoesNotCommitStaleEntry(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, sim *simulation) {
		old := sim.leader()
		var others []*host
		writing := make(chan struct{})
		written := sync.OnceFunc(func() { close(writing) })
		defer written()
		for _, h := range sim.allHosts() {
			if h == old {
				continue
			}
			others = append(others, h)
			h.disk.setWriteHook(func(op string) error {
				if op == "append" && h.process().node.State() == raftnode.Leader {
					<-writing
				}
				return nil
			})
		}
		heal := sim.net.cutLinks(linksBetween([]*host{old}, others, true))
		if _, err := old.process().submit(openSession("uncommitted"), time.Second); err == nil {
			t.Fatal("partitioned leader committed an entry")
		}
		sent := make(chan struct{}, 1)
		sim.net.block(func(_, to string, message []byte) bool {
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
		sim.waitFor(5*time.Second, func() bool {
			for _, h := range others {
				if h.process().node.State() == raftnode.Leader {
					next = h
				}
			}
			return next != nil
		})
		heal()
		// Raft reads its last index within 30ms of a failure and then backs off: 40ms after the
		// fourth failure and 80ms after the fifth. So 75ms without a request means that it is in
		// the backoff.
		for inBackoff := false; !inBackoff; {
			select {
			case <-sent:
				sim.net.resetConns(old.name, next.name)
			case <-time.After(75 * time.Millisecond):
				inBackoff = true
			}
		}
		written()
		sim.waitFor(5*time.Second, next.isLeader)
		sim.net.block(nil)
		time.Sleep(time.Second) // deliver the blocked messages
		applied := false
		old.process().node.View(func(table locktable.Table) { applied = table.Status().Sessions > 0 })
		if applied {
			t.Error("the follower applied an entry that was never committed")
		}
	})
}

// Heartbeats do not touch the disk, so without the watchdog a leader with a stalled disk would keep
// its followers while committing nothing.
func TestLeaderWhoseDiskHangsIsReplaced(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, sim *simulation) {
		leader := sim.leader()
		leader.allowExit()
		resume := leader.disk.stallWrites()
		defer resume()
		go func() { _, _ = leader.process().submit(openSession("stuck"), time.Minute) }() // force a write
		// The leader must be replaced before the watchdog stops it at 5s.
		served := sim.waitFor(4500*time.Millisecond, func() bool {
			for _, h := range sim.allHosts() {
				if p := h.process(); h != leader && h.isLeader() && p != nil {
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

// If a vote's term and candidate were separate records, a crash between the writes would pair the
// new term with the previous candidate. Raft would then grant that candidate a vote without
// checking its log.
func TestTornVoteIsNotGrantedToStaleCandidate(t *testing.T) {
	granted := false
	for writes := 1; writes <= 3; writes++ {
		withCluster(t, nil, func(t *testing.T, sim *simulation) {
			granted = granted || grantsVoteAfterTornWrite(t, sim, writes)
		})
	}
	if granted {
		t.Error("a candidate with an empty log was granted a vote")
	}
}

func TestVoteSurvivesACrash(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, sim *simulation) {
		all := sim.allHosts()
		voter, candidates := all[0], []*fakeCandidate{}
		for _, h := range all[1:] {
			h.kill()
			h.awaitExit()
			candidates = append(candidates, newFakeCandidate(t, h))
		}
		sim.waitFor(5*time.Second, func() bool { _, leader := voter.process().node.Leader(); return leader == "" })
		term := voter.process().node.Term() + 1
		if !candidates[0].requestVote(voter, term, 1<<40) {
			t.Fatal("initial vote was rejected")
		}
		voter.kill()
		voter.awaitExit()
		if err := voter.start(false); err != nil {
			t.Fatal(err)
		}
		if candidates[1].requestVote(voter, term, 1<<40) {
			t.Error("node voted for two candidates in one term")
		}
		if !candidates[0].requestVote(voter, term, 1<<40) {
			t.Error("vote was lost in the crash")
		}
	})
}

// grantsVoteAfterTornWrite makes a node vote for one candidate, and then crash after the given
// number of writes while voting for another in the next term. It reports whether the restarted node
// votes for the first candidate with an empty log.
func grantsVoteAfterTornWrite(t *testing.T, sim *simulation, writes int) bool {
	all := sim.allHosts()
	voter, first, second := all[0], all[1], all[2]
	var candidates []*fakeCandidate
	for _, h := range []*host{first, second} {
		h.kill()
		h.awaitExit()
		candidates = append(candidates, newFakeCandidate(t, h))
	}
	sim.waitFor(5*time.Second, func() bool { _, leader := voter.process().node.Leader(); return leader == "" })
	term := voter.process().node.Term() + 1
	if !candidates[0].requestVote(voter, term, 1<<40) {
		return false
	}
	remaining := writes
	voter.disk.setWriteHook(func(op string) error {
		remaining--
		if remaining >= 0 {
			return nil
		}
		return errKilled
	})
	voter.allowExit()
	candidates[1].requestVote(voter, term+1, 1<<40)
	voter.kill()
	voter.awaitExit()
	voter.disk.setWriteHook(nil)
	if err := voter.start(false); err != nil {
		t.Fatal(err)
	}
	return candidates[0].requestVote(voter, term+1, 0)
}

// fakeCandidate sends hand-built Raft requests on behalf of a host.
type fakeCandidate struct {
	host  *host
	trans *raft.NetworkTransport
}

// streamLayer adapts streams to raft.StreamLayer.
type streamLayer struct {
	*streams
}

func (b streamLayer) Dial(target raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	id, addr, _ := strings.Cut(string(target), "@")
	return b.streams.Dial(id, addr, timeout)
}

func newFakeCandidate(t *testing.T, h *host) *fakeCandidate {
	trans := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: streamLayer{newStreams(h)}, MaxPool: 1, Timeout: time.Second, MaxRPCsInFlight: 1})
	t.Cleanup(func() { _ = trans.Close() })
	h.faked.Store(true)
	return &fakeCandidate{h, trans}
}

func (b *fakeCandidate) requestVote(voter *host, term, lastIndex uint64) bool {
	request := raft.RequestVoteRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(b.host.id()), Addr: []byte(b.host.addr)},
		Term:      term, LastLogIndex: lastIndex, LastLogTerm: min(lastIndex, term),
	}
	var resp raft.RequestVoteResponse
	target := raft.ServerAddress(voter.id() + "@" + voter.addr)
	err := b.trans.RequestVote(raft.ServerID(voter.id()), target, &request, &resp)
	if err != nil { // the pooled connection may predate the voter's restart
		err = b.trans.RequestVote(raft.ServerID(voter.id()), target, &request, &resp)
	}
	return err == nil && resp.Granted
}
