package raftnode

import (
	"sync"

	"github.com/hashicorp/raft"
)

// Raft compacts the log regardless of what followers need. If sending a snapshot takes longer than
// producing the next one, a follower receives snapshot after snapshot and never catches up. The
// leader therefore keeps the entries that such a follower needs next.

// retentionFactor limits the retained log to this multiple of the snapshot size. Beyond that,
// sending another snapshot is cheaper.
const retentionFactor = 4

// retention tracks how far back the log may be kept for followers.
type retention struct {
	mu           sync.Mutex
	snapshotSize int64  // size of the newest snapshot in bytes
	spans        []span // oldest first
}

// span is the log between two snapshots.
type span struct {
	from  uint64
	bytes int64
}

func (r *retention) setSnapshotSize(snapshotSize int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.snapshotSize = snapshotSize
}

// add records the span that the next snapshot covers, and drops the spans that exceed the limit.
func (r *retention) add(s span) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.spans = append(r.spans, s)
	budget := retentionFactor * r.snapshotSize
	for i := len(r.spans) - 1; i >= 0; i-- {
		budget -= r.spans[i].bytes
		if budget < 0 {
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

// firstNeededIndex returns the lowest index to keep for a follower or the archive, or
// math.MaxUint64 if there is none.
func (n *Node) firstNeededIndex() uint64 {
	first := n.trigger.archive.firstNeededIndex()
	if n.raft.State() != raft.Leader {
		return first
	}
	for _, s := range n.configuration().Servers {
		if index := n.transport.Progress(s.ID).ResumeIndex(n.raft.CurrentTerm()); index > 0 && n.trigger.retention.covers(index) {
			first = min(first, index)
		}
	}
	return first
}
