package membership

import (
	"testing"
	"testing/synctest"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// HF-10.5: a diverged node that also responds at another member's address could otherwise outvote a
// correct node.
func TestFetchHashesRejectsWrongNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		nodes := startVoters(t, 2)
		for id, wantOK := range map[string]bool{nodes[1].node.ID(): true, "n-elsewhere": false} {
			_, err := nodes[0].fetchHashes(t.Context(), raftnode.Member{ID: id, Address: nodes[1].port.Addr()})
			if (err == nil) != wantOK {
				t.Errorf("%s: %v", id, err)
			}
		}
	})
}
