package datadir

import (
	"strings"
	"testing"
)

// A single node has no cluster to rejoin, and would bootstrap a new one in an empty directory.
func TestHintForLostDataCoversANodeWithoutAQuorum(t *testing.T) {
	for _, failure := range []StartFailure{Corrupt, KeysetMissing, RolledBack} {
		hint := (&StartError{Failure: failure}).Hint()
		for _, want := range []string{"if the other nodes have a quorum", "do not start a new cluster", "holdfast backup restore"} {
			if !strings.Contains(hint, want) {
				t.Errorf("failure %d: hint %q lacks %q", failure, hint, want)
			}
		}
	}
}
