package serve

import (
	"slices"
	"sync"
	"testing"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// HF-26.13
func TestVotersStopOneAtATime(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		nodes := startNodes(t, 3, raftnode.LAN)
		waitFor(t, "three ready voters", func() bool {
			return !slices.ContainsFunc(nodes, func(s *Server) bool { return !s.Ready() || s.members.CountVoters() != 3 })
		})
		var wg sync.WaitGroup
		t.Cleanup(wg.Wait)
		released := make(chan *Server, 4)
		ask := func(s *Server) {
			wg.Go(func() {
				s.AwaitSpareVoter(t.Context())
				released <- s
			})
		}
		next := func(what string) *Server {
			waitFor(t, what, func() bool { return len(released) > 0 })
			return <-released
		}
		wantWaiting := func(s *Server) {
			waitFor(t, "the voter waits", func() bool {
				return s.members.Describe(&peerv1.DescribeRequest{}).GetShutdown() == peerv1.Shutdown_SHUTDOWN_WAITING
			})
			if len(released) > 0 || !s.Ready() {
				t.Fatalf("%d more nodes may stop, and the waiting one reports %q; want none, and a ready node", len(released), s.notReadyReason())
			}
		}
		restart := func(s *Server) *Server {
			s.Stop(t.Context())
			return startNode(t, s.config)
		}

		ask(nodes[1])
		ask(nodes[2])
		first, second := next("one of two voters may stop"), nodes[1]
		if first == second {
			second = nodes[2]
		}
		wantWaiting(second)
		first = restart(first)
		next("the second voter may stop once the first is back")

		second.Stop(t.Context())
		ask(first)
		wantWaiting(first)
		ask(nodes[0])
		next("the last two voters stop together")
		next("the last two voters stop together")
	})
}
