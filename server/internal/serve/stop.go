package serve

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"github.com/holdfast-dev/holdfast/server/internal/parallel"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// AwaitSpareVoter blocks until the node can stop without costing the cluster its quorum, it has stopped
// for another reason, or ctx is done (HF-26.13). The caller must then call Stop.
func (s *Server) AwaitSpareVoter(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(s.background, cancel)
	defer stop()
	s.members.AwaitSpareVoter(ctx)
}

// Stop shuts down gracefully: it rejects new requests, fails blocked calls, transfers leadership
// and waits for in-flight requests. Requests still running when ctx ends are aborted. Stop blocks
// until the node has stopped; use Wait to get the error.
func (s *Server) Stop(ctx context.Context) { s.stop(ctx, nil) }

func (s *Server) stop(ctx context.Context, cause error) {
	begun := s.stopping.Swap(true)
	if !begun {
		led := s.proposer.IsLeader()
		s.cancelBackground() // also fails /readyz
		s.services.Stop()
		// The router then cancels the waits that clients cannot resume, so the proposer must still
		// be open.
		s.waiters.Close(ctx)
		s.transferLeadership(ctx)
		s.hub.Close()
		s.drainHTTP(ctx)
		s.proposer.Close(ctx)
		if cause == nil { // a promotion must not wait for the store
			s.flushBackups(led)
		}
		s.close(cause)
	}
	<-s.stopped
}

// transferLeadership does nothing unless this node is the leader and there is another voter.
func (s *Server) transferLeadership(ctx context.Context) {
	if !s.proposer.IsLeader() || s.members.CountVoters() < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	if err := s.node.TransferLeadership(ctx, ""); err != nil && !errors.Is(err, raftnode.ErrNotLeader) {
		s.log.Warn("failed to transfer leadership before shutdown", "error", err)
	}
}

// drainHTTP shuts down the HTTP servers, waiting for in-flight requests until ctx ends.
func (s *Server) drainHTTP(ctx context.Context) {
	parallel.Each(s.httpServers, func(server *http.Server) {
		if server.Shutdown(ctx) != nil {
			_ = server.Close()
		}
	})
}

// Kill stops the node without draining or transferring leadership. Tests use it to simulate a
// crash.
func (s *Server) Kill() { s.abort(nil) }

// abort stops the node immediately and makes Wait return err. The node may be only partly opened.
func (s *Server) abort(err error) {
	begun := s.stopping.Swap(true)
	if !begun {
		s.cancelBackground()
		expired, cancel := context.WithCancel(context.Background())
		cancel()
		if s.services != nil {
			s.services.Stop()
		}
		if s.node != nil {
			s.hub.Close()
			s.waiters.Close(expired)
			s.proposer.Close(expired)
		}
		for _, server := range s.httpServers {
			_ = server.Close()
		}
		s.close(err)
	}
	<-s.stopped
}

// close is the last step of both Stop and abort. It releases resources and waits for goroutines.
func (s *Server) close(err error) {
	if s.authenticator != nil {
		s.authenticator.Close() // writes to the data directory, which the node unlocks
	}
	if s.node != nil {
		if closeErr := s.node.Close(); err == nil {
			err = closeErr
		}
	}
	for _, l := range []interface{ Close() error }{s.clientListener, s.adminListener} {
		if l != nil {
			_ = l.Close() // may already be closed by its HTTP server
		}
	}
	if s.port != nil {
		_ = s.port.Close()
	}
	s.tasks.Wait()
	if s.peers != nil {
		s.peers.Close()
	}
	err = cmp.Or(err, s.closeConsumers())
	s.closeTracing()
	s.finish(err)
}

// finish makes Wait return err. Only the first call has an effect.
func (s *Server) finish(err error) {
	s.finishOnce.Do(func() {
		s.stopErr = err
		close(s.stopped)
	})
}

// Wait blocks until the node has stopped. It returns the fatal error that stopped it or, after
// Stop, Kill or removal from the cluster, any error from closing the Raft node.
func (s *Server) Wait() error {
	<-s.stopped
	return s.stopErr
}

// Done returns a channel that is closed when the node has stopped.
func (s *Server) Done() <-chan struct{} { return s.stopped }
