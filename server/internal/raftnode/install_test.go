package raftnode

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// A request that has timed out may still be read, at any time. A node that is left with too few members by one can be elected by two
// of five, beside the leader of the other three.

// HF-10.1 A snapshot came after changes of the members, with no command in between.
func TestALateSnapshotTakesNoMembersBack(t *testing.T) {
	h := newByHand(t, noElection)
	h.takes(h.entries(5, 0, 20, map[uint64]int{1: 3, 15: 4, 16: 5}))
	h.installs(5, 10, h.voters(3))
	h.knows(5)

	// Also as the first request of all, which waits while the node starts.
	three := h.voters(3)
	h.kill()
	var sending sync.WaitGroup
	h.cfg = func(c *Config) {
		c.Seams.Store = func(dir string) (Store, error) {
			sending.Go(func() { h.installs(5, 10, three) })
			time.Sleep(200 * time.Millisecond) // no node tells that a request waits
			return storeIn(dir)
		}
	}
	h.mustStart(false)
	sending.Wait()
	h.knows(5)
}

// HF-10.1 Raft takes whatever is beyond its log for new, also what is below a snapshot.
func TestALateAppendTakesNoMembersBack(t *testing.T) {
	h := newByHand(t, noElection)
	h.installs(5, 100, h.voters(4))
	h.takes(h.entries(5, 0, 10, map[uint64]int{1: 3}))
	h.knows(4)

	// Also if it comes while the next one is installed.
	late, five := h.entries(5, 100, 110, map[uint64]int{105: 3}), h.voters(5)
	var sending sync.WaitGroup
	h.snaps.created = func(uint64, raft.Configuration) {
		sending.Go(func() { h.takes(late) })
		time.Sleep(200 * time.Millisecond) // no node tells that a request waits
	}
	h.installs(5, 200, five)
	sending.Wait()
	h.knows(5)

	// Of one that reaches beyond the snapshot the rest counts.
	h.takes(h.entries(5, 190, 210, map[uint64]int{195: 3, 205: 6}))
	h.knows(6)
}

// HF-10.1 A lost branch that went beyond the end of a snapshot stayed in the log. What it had below was taken for committed from then
// on, and if the next snapshot was a newer one, for ever. If it was the same, the node had to be started anew.
func TestALostBranchGoesThatReachesBeyondASnapshot(t *testing.T) {
	const lost, won, end = 5, 6, 10
	h := newByHand(t, noElection)
	h.takes(h.entries(lost, 0, 2*end, nil))
	h.installs(won, end, h.voters(3))
	h.installs(won, end, h.voters(3)) // the answer was lost
	for _, restarted := range []bool{false, true} {
		if restarted {
			h.kill()
			h.mustStart(false)
		}
		h.takes(h.entries(won, end, end+1, nil))
		for i := range uint64(2*end + 1) {
			var l raft.Log
			if has := h.logs.GetLog(i, &l) == nil; has != (i == end+1) || has && l.Term != won {
				t.Errorf("started anew: %v; entry %d is there: %v, of term %d", restarted, i, has, l.Term)
			}
		}
	}
}

// The checks of a real cluster read all that it has committed from the disks of nodes that keep their whole log.
func TestANodeThatKeepsItsLogKeepsWhatItHadAppliedBeforeASnapshot(t *testing.T) {
	const applied, last, end = 10, 20, trailingMin
	h := newByHand(t, noElection)
	request := h.entries(5, 0, last, map[uint64]int{applied: 3})
	request.LeaderCommitIndex = applied
	h.takes(request)
	h.installs(6, end, h.voters(3))
	h.takes(h.entries(6, end, end+1, nil))
	h.kill()
	h.mustStart(false)
	for i := uint64(1); i <= end+1; i++ {
		if has := h.logs.GetLog(i, &raft.Log{}) == nil; has != (i <= applied || i > end) {
			t.Errorf("entry %d is there: %v", i, has)
		}
	}
}

// cuts notes where the ranges begin that are deleted.
type cuts struct {
	Store
	from []uint64
}

func (c *cuts) DeleteRange(from, to uint64) error {
	c.from = append(c.from, from)
	return c.Store.DeleteRange(from, to)
}

// What a lost branch has beyond a snapshot is all of the log. Cut from below, a crash would leave a hole after the snapshot.
func TestALogThatIsReplacedAsAWholeGoesFromItsEnd(t *testing.T) {
	s := openStores(t, t.TempDir())
	s.append(t, 101, 101+deleteChunk, 1)
	noted := &cuts{Store: s.logStore.store}
	s.logStore.store = noted
	if err := s.DeleteRange(101, 101+deleteChunk); err != nil || len(noted.from) != 2 || noted.from[1] != 101 {
		t.Errorf("ranges from %v: %v", noted.from, err)
	}
}

// HF-10.1 Raft works out how many votes it needs when it asks for pre-votes, and whom it asks for votes afterwards.
func TestACandidateIsNotElectedByTheMajorityOfOtherMembers(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(h *byHand) // tells it of five voters
		last      uint64
	}{
		"a snapshot":                    {func(h *byHand) { h.installs(6, 100, h.voters(5)) }, 100},
		"a snapshot amid a lost branch": {func(h *byHand) { h.installs(6, 15, h.voters(5)) }, 20},
		"an append after a call to lead": {func(h *byHand) {
			h.isCalledToLead()
			request := h.entries(6, 20, 21, map[uint64]int{21: 5})
			request.PrevLogTerm = 5
			h.takes(request)
		}, 21},
	} {
		t.Run(name, func(t *testing.T) {
			h := newByHand(t, clusterTiming)
			var preVotes atomic.Int32
			h.play(func(request any) any {
				switch r := request.(type) {
				case *raft.RequestPreVoteRequest:
					if preVotes.Add(1) == 1 {
						c.meanwhile(h)
					}
					return &raft.RequestPreVoteResponse{Term: r.Term, Granted: true}
				case *raft.RequestVoteRequest:
					return &raft.RequestVoteResponse{Term: r.Term, Granted: true}
				}
				return nil
			})
			request := h.entries(5, 0, 20, map[uint64]int{1: 3})
			request.Term = 6
			h.takes(request)
			eventually(t, "its next try", func() bool { return preVotes.Load() > 1 })
			h.knows(5)
			if h.raft.LastIndex() != c.last {
				t.Error("it has led with two votes of five")
			}
		})
	}
}

// A candidate that a snapshot makes a learner stays a candidate, and the voters would elect it.
func TestALearnerAsksForNoPreVotes(t *testing.T) {
	h := newByHand(t, noElection)
	h.play(func(any) any { return &raft.RequestPreVoteResponse{Granted: true} })
	members := raft.DecodeConfiguration(h.voters(2))
	for i, suffrage := range []raft.ServerSuffrage{raft.Voter, raft.Nonvoter} {
		members.Servers[0].Suffrage = suffrage
		h.installs(5, uint64(100+i), raft.EncodeConfiguration(members))
		var answer raft.RequestPreVoteResponse
		err := h.trans.RequestPreVote("n-1", h.others[0], &raft.RequestPreVoteRequest{Term: 6}, &answer)
		if answer.Granted != (suffrage == raft.Voter) {
			t.Errorf("as a %v it gets %+v, %v", suffrage, answer, err)
		}
	}
}

// A learner that was a candidate until the request before was taken for one still, and followed a call to lead.
func TestALearnerThatHasJustCeasedToBeACandidateIsNotCalledToLead(t *testing.T) {
	h := newByHand(t, noElection)
	members := raft.DecodeConfiguration(h.voters(3))
	members.Servers[0].Suffrage = raft.Nonvoter
	for term := uint64(10); term <= 100; term += 10 {
		h.installs(term, term, h.voters(3))
		h.isCalledToLead()
		eventually(t, "it is a candidate", func() bool { return h.Term() == term+1 })
		h.installs(term+1, term+1, raft.EncodeConfiguration(members))
		answers := make(chan raft.RPCResponse, 1)
		h.pass(raft.RPC{Command: heartbeatOf(term + 2), RespChan: make(chan raft.RPCResponse, 1)})
		h.pass(raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: heartbeatOf(0).RPCHeader}, RespChan: answers})
		if answer := <-answers; answer.Error == nil {
			t.Fatalf("it follows the call in term %d", term+2)
		}
	}
}

// Raft goes by the snapshot that was finished last. If that was the node's own and the older one, it did not know, as a leader, how its
// log began: it sent the same snapshot to a follower again and again, and nothing was committed.
func TestASnapshotIsNotInstalledBesideOneThatIsTaken(t *testing.T) {
	h := newByHand(t, noElection)
	h.installs(5, 50, h.voters(3))
	var sending sync.WaitGroup
	h.snaps.created = func(index uint64, _ raft.Configuration) {
		if index == 50 {
			sending.Go(func() { h.installs(5, 100, h.voters(3)) })
			time.Sleep(200 * time.Millisecond) // no node tells that a request waits
		}
	}
	if err := h.Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	sending.Wait()
	if got := h.raft.Stats()["last_snapshot_index"]; got != "100" {
		t.Errorf("Raft goes by the snapshot at %s", got)
	}
}

// A node whose own snapshot had left only a lost branch in its log refused every append, and had no need of the leader's snapshot.
func TestAnAppendGoesOnFromTheEndOfTheNodesOwnSnapshot(t *testing.T) {
	const lost, won, end = 5, 6, 100
	h := newByHand(t, noElection)
	request := h.entries(lost, 0, end+trailingMin, map[uint64]int{end: 3})
	request.LeaderCommitIndex = end
	h.takes(request)
	eventually(t, "applied", func() bool { return h.AppliedIndex() == end })
	for range 2 { // the first leaves the log as it is
		if err := h.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if first, err := h.logs.FirstIndex(); first != end+1 {
		t.Fatalf("the log begins at %d: %v", first, err)
	}
	request = h.entries(won, end, end+1, nil)
	request.PrevLogTerm = lost
	h.takes(request)
}

// Raft reads the log for a follower after its pause, and does not look whether its reign is over. The follower took entries of a term
// that it had not heard of, and at its next start called that damage.
func TestADeposedLeaderSendsNothingOfTheNext(t *testing.T) {
	m := withSnapshot(t)
	var reached atomic.Bool
	h := &byHand{member: m, cluster: m.ClusterID()}
	h.play(func(any) any { reached.Store(true); return nil })
	over := m.Term() - 1
	for _, err := range []error{
		m.trans.AppendEntries("n-1", h.others[0], appendOf(over, 2), &raft.AppendEntriesResponse{}),
		m.trans.InstallSnapshot("n-1", h.others[0], &raft.InstallSnapshotRequest{Term: over}, &raft.InstallSnapshotResponse{}, strings.NewReader("")),
	} {
		if !errors.Is(err, errReignOver) || reached.Load() {
			t.Errorf("sent: %v; %v", reached.Load(), err)
		}
	}
}
