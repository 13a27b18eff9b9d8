package recovery

import "testing"

// HF-23.7: the node at a regular member's address may be the result of another recovery.
func TestRecoveryObjectsToAnyRegularMember(t *testing.T) {
	for running, wantObjection := range map[OldMember]bool{
		{NodeID: "n2-0", Role: "voter"}: true, {NodeID: "n2-0", Role: "learner"}: true, {NodeID: "n2-0.standby", Role: "learner"}: false,
		{NodeID: "n2-0", Role: "voter", Empty: true}: false,
	} {
		running.Listening = true
		if err := CheckClusterLost(t.TempDir(), []OldMember{running, {Role: "voter"}, {Role: "voter"}}); (err != nil) != wantObjection {
			t.Errorf("with %+v: got %v, want an objection: %v", running, err, wantObjection)
		}
	}
}
