package raftnode

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
)

// Leadership transfer
//
// Raft's own LeadershipTransfer can block forever if a lagging target stops responding, and the
// node then rejects all commands until it restarts. This file implements the transfer instead:
//
//  1. Wait until the target is at most maxTransferLag entries behind.
//  2. Close the gate, and wait until the target has acknowledged every entry.
//  3. Send the target the commit index, and then TimeoutNow.
//
// No entry may be appended after step 2. If other voters received an entry that the target lacks,
// they would reject the target, and the cluster would be leaderless for an election timeout.
// Proposals wait at the gate meanwhile. They proceed if the transfer fails, and return ErrNotLeader
// if it succeeds.

const (
	transferAttempts = 3
	pollInterval     = time.Millisecond
	// maxTransferLag is how many entries the target may be behind when the gate closes.
	maxTransferLag = 8
)

// TransferLeadership transfers leadership to the voter id, or to the most up-to-date voter if id is
// empty. It returns once another node is known to lead. It makes up to three attempts, since the
// target may lag or this node may be reelected. Concurrent calls are serialized.
func (n *Node) TransferLeadership(ctx context.Context, id string) error {
	if n.raft.State() != raft.Leader {
		return ErrNotLeader
	}
	return n.await(ctx, func() error {
		select {
		case n.transferLock <- struct{}{}:
			defer func() { <-n.transferLock }()
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ErrNotDone, context.Cause(ctx))
		case <-n.stopped:
			return fmt.Errorf("%w: %w", ErrNotDone, ErrStopped)
		}
		if n.raft.State() != raft.Leader {
			return ErrNotLeader
		}
		var err error
		for range transferAttempts {
			if err = n.transfer(id); err == nil {
				err = n.waitForNewLeader()
			}
			if err == nil || ctx.Err() != nil || errors.Is(err, ErrNotDone) {
				return err
			}
		}
		return err
	})
}

// transfer makes one attempt. Each step takes at most one election timeout, and the gate stays
// closed for at most two, which is less than Timing.Propose.
func (n *Node) transfer(id string) error {
	term := n.raft.CurrentTerm()
	failpoint.Reach("before-transfer")
	target, err := n.transferTarget(id)
	if err != nil {
		return err
	}
	deposed := func() bool { return n.raft.State() != raft.Leader || n.raft.CurrentTerm() != term }
	lag := func() uint64 {
		last := n.raft.LastIndex()
		return last - min(n.transport.Progress(target.ID).Match(term), last)
	}
	errLagging := fmt.Errorf("%w: node %s has not caught up", ErrUnknown, target.ID)
	established := func() bool { return n.leaderTerm.Load() == term }
	if !n.waitFor(n.timing.Election, func() bool { return deposed() || established() && lag() <= maxTransferLag }) {
		return errLagging
	}
	n.gate.close()
	defer n.gate.open()
	deadline := time.Now().Add(2 * n.timing.Election)
	stepTimeout := func() time.Duration { return min(n.timing.Election, time.Until(deadline)) }
	// If the leader's disk hangs, the gate never drains. Proceed as long as the target has caught
	// up.
	drained := func() bool { return n.gate.empty() && lag() == 0 }
	if !n.waitFor(stepTimeout(), func() bool { return deposed() || drained() }) && lag() > 0 {
		return errLagging
	}
	if deposed() {
		return nil
	}
	err = n.sendCommitIndex(target, term, stepTimeout())
	if err == nil {
		err = n.sendTimeoutNow(target, stepTimeout())
	}
	if err != nil && !deposed() {
		return fmt.Errorf("%w: failed to ask node %s to campaign: %w", ErrUnknown, target.ID, err)
	}
	if !n.waitFor(stepTimeout(), deposed) {
		return fmt.Errorf("%w: node %s was not elected", ErrUnknown, target.ID)
	}
	return nil
}

// waitForNewLeader waits up to three election timeouts for a leader, which must be another node.
func (n *Node) waitForNewLeader() error {
	var leader string
	known := func() bool {
		leader, _ = n.Leader()
		return leader != ""
	}
	switch {
	case !n.waitFor(transferAttempts*n.timing.Election, known):
		return fmt.Errorf("%w: no leader has been elected yet", ErrUnknown)
	case leader == n.ID():
		return fmt.Errorf("%w: this node was reelected", ErrUnknown)
	}
	return nil
}

// sendCommitIndex lets a caught-up target apply the log during its election instead of afterwards.
// It also checks that the target is responsive.
func (n *Node) sendCommitIndex(target raft.Server, term uint64, timeout time.Duration) error {
	request := &raft.AppendEntriesRequest{Term: term, PrevLogEntry: n.raft.LastIndex(), PrevLogTerm: term}
	n.transport.FillHeader(request)
	if n.raft.State() != raft.Leader || n.raft.CurrentTerm() != term { // required after FillHeader
		return ErrNotLeader
	}
	return callWithTimeout(timeout, func() error {
		var resp raft.AppendEntriesResponse
		return n.transport.AppendOnce(target, request, &resp)
	})
}

// sendTimeoutNow asks target to start an election.
func (n *Node) sendTimeoutNow(target raft.Server, timeout time.Duration) error {
	return callWithTimeout(timeout, func() error { return n.transport.SendTimeoutNow(target.ID, target.Address) })
}

// callWithTimeout runs request in a goroutine and waits at most timeout for its result.
func callWithTimeout(timeout time.Duration, request func() error) error {
	response := make(chan error, 1)
	go func() { response <- request() }()
	select {
	case err := <-response:
		return err
	case <-time.After(timeout):
		return errors.New("request timed out")
	}
}

// transferTarget returns the voter id. If id is empty, it prefers voters that responded recently,
// and among those the one with the highest match index.
func (n *Node) transferTarget(id string) (target raft.Server, err error) {
	if id != "" {
		s, ok := n.member(id)
		if !ok || !isVoter(s) {
			return target, fmt.Errorf("%w: %w: %s is not a voter", ErrNotDone, ErrNotMember, id)
		}
		return s, nil
	}
	bestIsRecent, bestMatch := false, uint64(0)
	for _, s := range n.configuration().Servers {
		if !isVoter(s) || s.ID == n.members.self {
			continue
		}
		f := n.transport.Progress(s.ID)
		recent, match := time.Since(f.LastResponse()) < n.timing.Heartbeat, f.Match(n.raft.CurrentTerm())
		if target.ID == "" || recent && !bestIsRecent || recent == bestIsRecent && match > bestMatch {
			target, bestIsRecent, bestMatch = s, recent, match
		}
	}
	if target.ID == "" {
		return target, fmt.Errorf("%w: there is no other voter", ErrNotDone)
	}
	return target, nil
}

// waitFor polls ok until it returns true. It returns false after d, or if the node stops.
func (n *Node) waitFor(d time.Duration, ok func() bool) bool {
	timeout := time.After(d)
	for !ok() {
		select {
		case <-time.After(pollInterval):
		case <-timeout:
			return false
		case <-n.stopped:
			return false
		}
	}
	return true
}
