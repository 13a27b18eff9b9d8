package raftnode

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

const (
	// checkpointInterval is the number of log indexes between recorded state hashes.
	checkpointInterval = 64
	maxCheckpoints     = 256
)

// Checkpoint is the state hash after applying Index. It must be equal on all replicas.
type Checkpoint struct{ Index, Hash uint64 }

// hashRing keeps the latest checkpoints.
type hashRing struct {
	mu     sync.Mutex
	points []Checkpoint
}

func (r *hashRing) add(index, hash uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.points) == maxCheckpoints {
		r.points = slices.Delete(r.points, 0, 1)
	}
	r.points = append(r.points, Checkpoint{index, hash})
}

func (r *hashRing) list() []Checkpoint {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.points)
}

// StateHashes returns up to 256 recent checkpoints, oldest first.
func (n *Node) StateHashes() []Checkpoint { return n.hashes.list() }

// ExchangeHashes is like StateHashes, but also counts a mismatch if another member's checkpoints
// contradict them. That member may be about to stop, and then cannot report the divergence itself.
func (n *Node) ExchangeHashes(theirs []Checkpoint) []Checkpoint {
	ours := n.StateHashes()
	for _, p := range theirs {
		if slices.ContainsFunc(ours, func(own Checkpoint) bool { return own.Index == p.Index && own.Hash != p.Hash }) {
			n.metrics.hashMismatches.Inc()
			break
		}
	}
	return ours
}

// StateHash returns the hash and index of the current state.
func (n *Node) StateHash() Checkpoint {
	n.fsm.mu.Lock()
	defer n.fsm.mu.Unlock()
	return Checkpoint{n.fsm.index, n.fsm.table.Hash()}
}

// FetchHashes fetches another member's StateHashes.
type FetchHashes func(ctx context.Context, m Member) ([]Checkpoint, error)

// CheckHashes periodically compares checkpoints with the other members until ctx is done or the
// node stops (HF-10.5). If a majority agrees on a different hash, this node stops and marks its
// directory as corrupt. It does the same if all voters respond and no hash has a majority, because
// the correct state is then unknown.
func (n *Node) CheckHashes(ctx context.Context, interval time.Duration, fetch FetchHashes) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		case <-n.stopped:
			return
		}
		round, cancel := context.WithTimeout(ctx, max(interval, time.Second))
		n.checkHashes(round, fetch)
		cancel()
	}
}

func (n *Node) checkHashes(ctx context.Context, fetch FetchHashes) {
	var others []Member
	voters := 0
	for _, m := range n.Members() {
		if m.Voter {
			voters++
		}
		if m.ID != n.ID() {
			others = append(others, m)
		}
	}
	ours := n.StateHashes() // before fetch, so that the others see any checkpoint that stops this node
	responses := make([][]Checkpoint, len(others))
	var wg sync.WaitGroup
	for i, m := range others {
		wg.Go(func() {
			points, err := fetch(ctx, m)
			if err != nil {
				n.log.Debug("failed to fetch state hashes", "peer", m.ID, "error", err)
				return
			}
			responses[i] = points
		})
	}
	wg.Wait()
	votes := map[string][]Checkpoint{}
	for i, m := range others {
		if m.Voter {
			votes[m.ID] = responses[i]
		}
	}
	self, _ := n.member(n.ID())
	v := compareHashes(ours, votes, voters, isVoter(self))
	switch v.kind {
	case hashMinority, hashNoMajority:
		n.failStop.Fatal(datadir.Corruptionf("%w", v.err()))
	case hashInconclusive:
		n.log.Error("state hashes differ", "reason", v.err())
	}
}

// hashComparison is the result of comparing the replicas' hashes at one index.
type hashComparison struct {
	kind   hashKind
	index  uint64
	ours   uint64
	theirs map[string]uint64
}

// hashKind classifies a comparison, in order of increasing severity.
type hashKind int

const (
	hashEqual        hashKind = iota
	hashInconclusive          // hashes differ, but too few voters responded to decide
	hashMinority              // a majority agrees on a hash other than ours
	hashNoMajority            // all voters responded, and no hash has a majority
)

func (v hashComparison) err() error {
	problem := "state diverged from the majority"
	if v.kind == hashNoMajority {
		problem = "no majority agrees on the state"
	}
	return fmt.Errorf("%s at index %d: local hash %016x, peer hashes %016x", problem, v.index, v.ours, v.theirs)
}

// compareHashes compares each local checkpoint with the other voters' and returns the most severe
// result. A learner's own hash does not count towards a majority.
func compareHashes(ours []Checkpoint, votes map[string][]Checkpoint, voters int, selfIsVoter bool) hashComparison {
	worst := hashComparison{}
	for _, own := range ours {
		theirs := map[string]uint64{}
		count := map[uint64]int{}
		if selfIsVoter {
			count[own.Hash]++
		}
		for id, points := range votes {
			for _, p := range points {
				if p.Index == own.Index {
					theirs[id] = p.Hash
					count[p.Hash]++
				}
			}
		}
		if kind := classifyHashes(own.Hash, count, voters); kind > worst.kind {
			worst = hashComparison{kind, own.Index, own.Hash, theirs}
		}
	}
	return worst
}

func classifyHashes(own uint64, count map[uint64]int, voters int) hashKind {
	responded, others := 0, 0
	for hash, n := range count {
		responded += n
		if hash != own {
			others += n
		}
		if n > voters/2 && hash != own {
			return hashMinority
		}
	}
	switch {
	case others == 0 || count[own] > voters/2:
		return hashEqual
	case responded == voters:
		return hashNoMajority
	}
	return hashInconclusive
}
