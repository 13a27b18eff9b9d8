package cluster

import (
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/recovery"
)

func TestRecoveredNodeHasNoAddress(t *testing.T) {
	var out strings.Builder
	state := &raftnode.StoredState{}
	state.Members = []string{"n1-0 voter 0.0.0.0:0"}
	members, _ := recovery.Surveyor{}.ProbeOldMembers(t.Context(), state, nil)
	printSurvivor(&cmdutil.Env{Stdout: &out}, state, members)
	if !strings.Contains(out.String(), "n1-0 (voter), not started") {
		t.Error(out.String())
	}
}
