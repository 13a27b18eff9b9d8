package serve

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// HF-25.6
func TestFailedPromotionLeavesStandby(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		start := func(config Config) *Server {
			config.PeerAddr = "127.0.0.1:0"
			s := startNode(t, config)
			waitFor(t, "the node is ready", s.Ready)
			return s
		}
		primary := start(Config{Dir: memdir.New(t), Bootstrap: true})
		before := start(Config{Dir: memdir.New(t), Kind: datadir.Standby, Join: []string{primary.PeerAddr()}})
		// The API would reject this grace period. Here it makes the recovery fail.
		if _, err := before.standby.Promote(t.Context(), &v1.PromoteStandbyRequest{Force: true, Grace: durationpb.New(-time.Second)}, ""); err != nil {
			t.Fatal(err)
		}
		next, ok := Restart(before.config, before.Wait())
		if !ok {
			t.Fatalf("the standby stopped with %v, want a promotion", before.Wait())
		}
		after := start(next)
		status := after.standby.Status()
		if after.NodeID() != before.NodeID() || status.GetPromoting() || !strings.Contains(status.GetPromotionError(), "--grace") {
			t.Errorf("node %s reports %v, want node %s and the cause of the failure", after.NodeID(), status, before.NodeID())
		}
	})
}
