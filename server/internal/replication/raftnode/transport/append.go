package transport

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
)

// AppendEntries implements raft.Transport. It sends nothing while the local disk is stalled, so
// that the other nodes elect a leader that can write.
//
// It caps the commit index at the last index that the request covers, because a follower commits
// whatever it has up to that index. For example, a follower has an uncommitted entry 11 from an
// earlier leader. A request that ends at entry 10 with commit index 11 would make it apply that
// entry.
func (t *Transport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	if isHeartbeat(args) {
		return t.heartbeat(id, target, args, resp)
	}
	t.node.ExtendAppend(id, args)
	if t.node.TermEnded(args.Term) {
		return ErrStaleTerm
	}
	if err := t.waitUntilSendable(id, target, args); err != nil {
		return err
	}
	args.LeaderCommitIndex = min(args.LeaderCommitIndex, lastIndexOf(args))
	err := t.appendEntries(id, target, args, resp)
	if err == nil && len(args.Entries) > 0 && t.pendingConfig.Load().changesAddress(args.Term, id, target) {
		return errAddressChanged
	}
	return err
}

// AppendOnce sends an append as is, without retries, checks or progress tracking.
func (t *Transport) AppendOnce(to raft.Server, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	return t.NetworkTransport.AppendEntries(to.ID, DialAddress(to.ID, to.Address), args, resp)
}

// errAddressChanged makes Raft retry an append to a member whose address is changing. After a
// success, Raft would read the member's record without a lock and race with the update.
var errAddressChanged = errors.New("the member's address has changed")

// ErrStaleTerm rejects a request from an earlier term. After a backoff, Raft builds a request
// without checking that it still leads, possibly from entries that the next leader wrote.
var ErrStaleTerm = errors.New("request is from a stale term")

// ErrWithheld rejects an append that was still held back by Node.MustWithhold when leadership or
// the recipient's membership ended.
var ErrWithheld = errors.New("uncommitted entries withheld from a non-voter")

// waitUntilSendable blocks while the entries of args must be withheld from id.
func (t *Transport) waitUntilSendable(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest) error {
	for len(args.Entries) > 0 && t.node.MustWithhold(args.Term, id, lastIndexOf(args)) {
		if !t.node.Leads(args.Term, id, target) {
			return ErrWithheld
		}
		select {
		case <-time.After(pollInterval):
		case <-t.stopped:
			return ErrWithheld
		}
	}
	return nil
}

type termConfiguration struct {
	raft.Configuration
	term uint64
}

// SetPendingConfig records a configuration that the leader of term is about to write. Raft starts
// replicating that entry before it updates its own view of the members.
func (t *Transport) SetPendingConfig(term uint64, c raft.Configuration) {
	t.pendingConfig.Store(&termConfiguration{c, term})
}

// PendingConfig returns the last configuration passed to SetPendingConfig, if it belongs to term.
func (t *Transport) PendingConfig(term uint64) (raft.Configuration, bool) {
	if c := t.pendingConfig.Load(); c != nil && c.term == term {
		return c.Configuration, true
	}
	return raft.Configuration{}, false
}

// changesAddress reports whether c belongs to term and lists id at an address other than from.
func (c *termConfiguration) changesAddress(term uint64, id raft.ServerID, from raft.ServerAddress) bool {
	return c != nil && c.term == term &&
		slices.ContainsFunc(c.Servers, func(s raft.Server) bool { return s.ID == id && s.Address != from })
}

func (t *Transport) appendEntries(
	id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	p := t.Progress(id)
	if p.beginRequest(args, resp) {
		return nil
	}
	failpoint.Reach("before-send")
	acked := false
	defer func() { p.endRequest(args, acked) }()
	for {
		err := errDiskStalled
		if !t.watchdog.Stalled() {
			err = t.appendInChunks(id, target, *args, resp)
		}
		if err == nil {
			failpoint.Reach("after-send")
			acked = resp.Success
			return nil
		}
		if !t.waitToRetry(id, target, args.Term, err) {
			return err
		}
	}
}

// appendInChunks splits an append into requests of about 1 MiB, and stops at the first rejection.
// Raft limits only the number of entries, so on a slow link a request of up to 16 MiB would time
// out on every attempt.
func (t *Transport) appendInChunks(
	id raft.ServerID, target raft.ServerAddress, rest raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	for {
		chunk := rest
		n := chunkLen(rest.Entries)
		if n < len(rest.Entries) {
			chunk.Entries = rest.Entries[:n]
			chunk.LeaderCommitIndex = min(rest.LeaderCommitIndex, lastIndexOf(&chunk))
		}
		err := t.withReconnect(id, func() error {
			return t.NetworkTransport.AppendEntries(id, DialAddress(id, target), &chunk, resp)
		})
		if err != nil || !resp.Success || n == len(rest.Entries) {
			return err
		}
		// This check also keeps a long append from delaying shutdown.
		if t.watchdog.Stalled() || !t.node.Leads(rest.Term, id, target) {
			return errAppendAborted
		}
		last := chunk.Entries[n-1]
		rest.PrevLogEntry, rest.PrevLogTerm, rest.Entries = last.Index, last.Term, rest.Entries[n:]
	}
}

var errAppendAborted = errors.New("append aborted: leadership lost or disk stalled")

// chunkLen returns how many entries fit into one request. The first entry always fits.
func chunkLen(entries []*raft.Log) int {
	bytes := 0
	for i, e := range entries {
		bytes += len(e.Data)
		if bytes > maxChunkBytes && i > 0 {
			return i
		}
	}
	return len(entries)
}

var errDiskStalled = errors.New("local disk is stalled")

// heartbeat treats a response from a newer term as an error. Raft would count it towards the
// leader's lease.
func (t *Transport) heartbeat(
	id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	if t.watchdog.Stalled() {
		return errDiskStalled
	}
	err := t.withReconnect(id, func() error {
		return t.NetworkTransport.AppendEntries(id, DialAddress(id, target), args, resp)
	})
	if err == nil && resp.Term > args.Term {
		return fmt.Errorf("node %s is in term %d, ahead of this node's term %d", id, resp.Term, args.Term)
	}
	if err == nil && resp.Success {
		t.Progress(id).recordHeartbeat(args.Term)
	}
	return err
}

func isHeartbeat(a *raft.AppendEntriesRequest) bool {
	return a.PrevLogEntry == 0 && a.PrevLogTerm == 0 && len(a.Entries) == 0 && a.LeaderCommitIndex == 0
}
