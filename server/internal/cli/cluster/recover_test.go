package cluster

import (
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// HF-23.7: the node at a regular member's address may be the result of another recovery.
func TestRecoveryObjectsToAnyRegularMember(t *testing.T) {
	for running, wantObjection := range map[oldMember]bool{
		{NodeID: "n2-0", Role: "voter"}: true, {NodeID: "n2-0", Role: "learner"}: true, {NodeID: "n2-0.standby", Role: "learner"}: false,
	} {
		running.Listening = true
		if err := recoveryObjection(t.TempDir(), []oldMember{running, {Role: "voter"}, {Role: "voter"}}); (err != nil) != wantObjection {
			t.Errorf("with %+v: got %v, want an objection: %v", running, err, wantObjection)
		}
	}
}

func TestRecoveredNodeHasNoAddress(t *testing.T) {
	var out strings.Builder
	state := &raftnode.StoredState{}
	state.Members = []string{"n1-0 voter 0.0.0.0:0"}
	printSurvivor(&cmdutil.Env{Stdout: &out}, state, probeOldMembers(t.Context(), state))
	if !strings.Contains(out.String(), "n1-0 (voter), not started") {
		t.Error(out.String())
	}
}
