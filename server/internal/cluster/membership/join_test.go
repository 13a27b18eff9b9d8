package membership

import (
	"errors"
	"sync"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// The join loop keeps running between a node's removal and its shutdown.
func TestRemovedNodeDoesNotRejoin(t *testing.T) {
	t.Parallel()
	nodes := startVoters(t, 3)
	leader, removed := nodes[0], nodes[2]
	j := joiner{Manager: removed}
	if done, err := j.nextStep(t.Context()); !done {
		t.Fatalf("a voter is not done joining: %v", err)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for removed.node.Err() == nil && t.Context().Err() == nil {
			_, _ = j.nextStep(t.Context())
		}
		_, _ = j.nextStep(t.Context())
	})
	if err := leader.node.Remove(t.Context(), removed.node.ID()); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the node learns of its removal", func() bool { return errors.Is(removed.node.Err(), raftnode.ErrRemoved) })
	wg.Wait()
	if got := leader.node.Members(); len(got) != 2 {
		t.Errorf("members after the removal: %v", got)
	}
}
