package raftnode

import "github.com/hashicorp/raft"

// These bound an extended append. The entry that reaches maxBacklogBytes is still included.
const (
	maxBacklogEntries = 4096
	maxBacklogBytes   = 768 << 10
)

// ExtendAppend adds further committed entries to a full append for a non-voter. Raft sends 64
// entries per round trip, which is 800 a second at 80 ms. A leader can commit several times as
// many, and does not wait for non-voters, so a distant one would fall behind without bound. Raising
// Raft's own limit would let it read hundreds of megabytes for one request.
//
// Raft takes the follower's new position from args.Entries after the request. The caller must check
// afterwards that args.Term has not ended, because the entries could then be the next leader's.
func (h hooks) ExtendAppend(id raft.ServerID, args *raft.AppendEntriesRequest) {
	if len(args.Entries) < maxAppendEntries || !h.started.Load() || hasVote(h.configuration(), id) {
		return
	}
	bytes := 0
	for _, entry := range args.Entries {
		bytes += len(entry.Data)
	}
	last := min(args.LeaderCommitIndex, args.PrevLogEntry+maxBacklogEntries)
	for index := args.PrevLogEntry + uint64(len(args.Entries)) + 1; index <= last && bytes < maxBacklogBytes; index++ {
		entry := new(raft.Log)
		if h.logs.GetLog(index, entry) != nil {
			return // compacted; Raft will send a snapshot
		}
		args.Entries = append(args.Entries, entry)
		bytes += len(entry.Data)
	}
}
