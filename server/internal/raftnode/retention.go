package raftnode

import (
	"math"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Raft cuts its log whatever others need of it. A follower that takes longer to get a large snapshot than the leader to
// make the next would then be sent one after the other, for as long as the load lasts. So the leader keeps what a follower
// that is catching up needs next, up to some times the size of a snapshot: beyond that another one is the shorter way.

const retainedSnapshots = 4

// retention knows how far back the log may be kept.
type retention struct {
	mu       sync.Mutex
	snapshot int64  // bytes of the newest one
	spans    []span // the oldest first
}

// span is the log between two snapshots.
type span struct {
	from  uint64
	bytes int64
}

func (r *retention) follows(snapshot int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.snapshot = snapshot
}

// add notes the log that a snapshot is about to replace.
func (r *retention) add(s span) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.spans = append(r.spans, s)
	room := retainedSnapshots * r.snapshot
	for i := len(r.spans) - 1; i >= 0; i-- {
		if room -= r.spans[i].bytes; room < 0 {
			r.spans = r.spans[i+1:]
			return
		}
	}
}

func (r *retention) covers(index uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.spans) > 0 && index >= r.spans[0].from
}

// needed is the first entry that is kept for a follower's sake; beyond the log if there is none.
func (n *Node) needed() uint64 {
	first := uint64(math.MaxUint64)
	if n.raft.State() != raft.Leader {
		return first
	}
	for _, s := range n.configuration().Servers {
		if at := n.trans.follower(s.ID).goesOnFrom(n.raft.CurrentTerm()); at > 0 && n.snapshots.kept.covers(at) {
			first = min(first, at)
		}
	}
	return first
}

// goesOnFrom is the entry after which the leader of a term has to go on; 0 if the follower does not answer.
func (f *follower) goesOnFrom(term uint64) uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.snapshot.term == term:
		return f.snapshot.index
	case f.has.term == term && time.Since(f.at) < transportTimeout:
		return f.has.index
	}
	return 0
}

// gets notes the end of the snapshot that the follower is sent, or that it is sent none.
func (f *follower) gets(snapshot position) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.snapshot = snapshot
}
