package membership

import (
	"testing"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
)

// Otherwise two overlapping clusters, {a, b, c} and {b, c, d}, could be bootstrapped.
func TestInitialMembersMustSeeSameNodes(t *testing.T) {
	found := survey{nodes: map[string]*peerv1.DescribeResponse{}}
	for _, id := range []string{"a", "b", "c"} {
		found.nodes[id] = &peerv1.DescribeResponse{NodeId: id, PeerAddress: id + ":1", BootstrapExpect: 3, CandidateIds: []string{"a", "b", "c"}}
	}
	if _, err := found.initialMembers(3); err != nil {
		t.Fatal(err)
	}
	for _, seen := range [][]string{{"b", "c", "d"}, nil} {
		found.nodes["b"].CandidateIds = seen
		if initial, err := found.initialMembers(3); err == nil {
			t.Errorf("b sees %v: got initial members %v, want an error", seen, initial)
		}
	}
}
