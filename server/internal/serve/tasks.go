package serve

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// maxReadyLag is the number of entries by which a ready follower may lag behind the leader. After a
// start, it must first catch up completely, because one entry can hold thousands of commands.
const maxReadyLag = 1024

// abortTimeout is the time after which Wait returns a fatal error even if the shutdown has not finished.
const abortTimeout = 10 * time.Second

// startTasks starts the background goroutines.
func (s *Server) startTasks() {
	s.tasks.Go(func() { s.pollMembers(s.background) })
	s.tasks.Go(func() { s.watchIncarnations(s.background) })
	s.tasks.Go(func() { s.searchMembers(s.background) })
	s.tasks.Go(func() { s.node.CheckHashes(s.background, hashCheckInterval, s.fetchHashes) })
	s.tasks.Go(func() { s.joinLoop(s.background) })
	s.tasks.Go(func() { s.runAutopilot(s.background) })
	s.tasks.Go(func() { s.sampleUsage(s.background) })
	s.tasks.Go(func() { s.watchRemoval(s.background) })
	s.tasks.Go(func() { s.measureLag(s.background) })
	s.tasks.Go(func() { s.watchMemory(s.background) })
	s.tasks.Go(func() { s.retireKeys(s.background) })
	s.tasks.Go(func() { s.runBackups(s.background) })
	s.tasks.Go(func() { s.services.WatchQuorum(s.background) })
	s.tasks.Go(func() { s.sharding.run(s.background) })
	s.tasks.Go(func() { s.guard.Run(s.background) })
	go s.supervise() // not in s.tasks, because shutdown waits for those
}

// supervise stops the node after a fatal error or its removal from the cluster.
func (s *Server) supervise() {
	var err error
	select {
	case err = <-s.failed:
	case <-s.node.Done():
		if err = s.node.Err(); errors.Is(err, raftnode.ErrRemoved) {
			s.log.Info("node was removed from the cluster; shutting down (it can start again with --rejoin or an empty directory)")
			// Stop gracefully, because this node may still be serving the RemoveMember request.
			ctx, cancel := context.WithTimeout(context.Background(), operationTimeout)
			defer cancel()
			s.Stop(ctx)
			return
		}
	case <-s.stopped:
	}
	if s.preparePromotion(err) {
		s.stopForPromotion(err)
	} else if err != nil {
		s.log.Error("fatal error; shutting down", "error", err)
		// A consumer that panicked may have left a mutex locked, on which the shutdown would block forever.
		defer time.AfterFunc(abortTimeout, func() { s.finish(err) }).Stop()
		s.abort(err)
	}
}

// pollMembers periodically refreshes s.peers and checks for a semantics upgrade.
func (s *Server) pollMembers(ctx context.Context) {
	for {
		s.poll(ctx)
		s.upgradeSemantics(ctx)
		interval := pollInterval
		if !s.Ready() {
			interval = pollInterval / 20 // readiness depends on a poll of the leader
		}
		select {
		case <-time.After(interval):
		case <-s.pollNow:
		case <-ctx.Done():
			return
		}
	}
}

// pollSoon wakes pollMembers without blocking.
func (s *Server) pollSoon() {
	select {
	case s.pollNow <- struct{}{}:
	default:
	}
}

// poll calls Describe on all other members concurrently and records the results.
func (s *Server) poll(ctx context.Context) {
	present := map[string]bool{}
	var wg sync.WaitGroup
	for _, m := range s.node.Members() {
		present[m.ID] = true
		if m.ID == s.node.ID() {
			continue
		}
		wg.Go(func() {
			resp, err := s.describePeer(ctx, s.peers.Client(s.port.AddressOf(m.ID, m.Address)))
			if err == nil || ctx.Err() == nil { // a cancelled poll does not mean that the member is down
				s.peers.recordPoll(m.ID, resp, err)
			}
		})
	}
	wg.Wait()
	s.peers.prune(func(id string) bool { return present[id] })
}

// fetchHashes returns another member's state hashes (HF-10.5).
func (s *Server) fetchHashes(ctx context.Context, m raftnode.Member) ([]raftnode.Checkpoint, error) {
	resp, err := s.peers.Client(s.port.AddressOf(m.ID, m.Address)).StateHash(ctx,
		&peerv1.StateHashRequest{Checkpoints: encodeCheckpoints(s.node.StateHashes())})
	if err != nil {
		return nil, err
	}
	if other := resp.GetNodeId(); other != "" && other != m.ID { // do not count one node's hashes twice
		return nil, fmt.Errorf("found node %s at the address of node %s", other, m.ID)
	}
	return decodeCheckpoints(resp.GetCheckpoints()), nil
}

// upgradeSemantics activates the highest semantics version that all members support (HF-10.7). It
// does nothing unless this node is the leader and all members responded to the last poll.
func (s *Server) upgradeSemantics(ctx context.Context) {
	if !s.proposer.IsLeader() {
		return
	}
	select {
	case s.membership.lock <- struct{}{}: // keeps a node with an older version from joining meanwhile
		defer func() { <-s.membership.lock }()
	default:
		return
	}
	current := s.semanticsVersion()
	var others []*peerv1.DescribeResponse
	for _, m := range s.node.Members() {
		if m.ID == s.node.ID() {
			continue
		}
		known, ok := s.peers.get(m.ID)
		if !ok || !known.reachable {
			return
		}
		others = append(others, known.DescribeResponse)
	}
	version := commonSemantics(locktable.MaxSemanticsVersion, others)
	if version <= current {
		return
	}
	if err := s.submit(ctx, &locktable.SetSemantics{Version: version}); err != nil {
		s.log.Info("failed to upgrade semantics version; retrying", "from", current, "to", version, "error", err)
		return
	}
	s.log.Info("upgraded semantics version", "from", current, "to", version)
}

func (s *Server) semanticsVersion() (version uint32) {
	s.node.View(func(t *locktable.Table) { version = t.SemanticsVersion() })
	return version
}

// submit proposes a command on the node's own behalf and waits until it is applied.
func (s *Server) submit(ctx context.Context, command locktable.Command) error {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	_, err := s.proposer.Submit(ctx, proposer.Batch{Commands: []locktable.Command{command}})
	return err
}

// commonSemantics returns the highest version supported by this node and all others.
func commonSemantics(own uint32, others []*peerv1.DescribeResponse) uint32 {
	for _, o := range others {
		own = min(own, o.GetSemanticsVersionMax())
	}
	return own
}
