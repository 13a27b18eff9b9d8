package serve

import (
	"strings"
	"testing"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// HF-10.5: a divergent node stops before it can be scraped, so the nodes that it asks must report it.
func TestStateHashRequestReportsDivergence(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		s := launchSingle(t, func(*Config) {}).server.Load()
		waitFor(t, "a checkpoint", func() bool {
			return s.submit(t.Context(), &lockcmd.SetMemoryFull{}) == nil && len(s.node.StateHashes()) > 0
		})
		own := s.node.StateHashes()[0]
		for _, tc := range []struct {
			index, hash uint64
			want        string
		}{{own.Index, own.Hash, "0"}, {own.Index + 1, ^own.Hash, "0"}, {own.Index, ^own.Hash, "1"}} {
			request := &peerv1.StateHashRequest{Checkpoints: []*peerv1.Checkpoint{{Index: tc.index, Hash: tc.hash}}}
			if _, err := s.peers.Client(s.PeerAddr()).StateHash(t.Context(), request); err != nil {
				t.Fatal(err)
			}
			_, body := httpCall{url: s.AdminURL() + "/metrics"}.do(t, Unpooled)
			if line := "holdfast_state_hash_mismatches_total " + tc.want + "\n"; !strings.Contains(body, line) {
				t.Errorf("after %v, the metrics lack %q", request, line)
			}
		}
	})
}
