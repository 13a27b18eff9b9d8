package rpc

import (
	"context"
	"testing"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

type fakeEncryption struct{}

func (fakeEncryption) Cluster(context.Context, bool) *v1.EncryptionStatus {
	return &v1.EncryptionStatus{}
}
func (fakeEncryption) Local(context.Context, bool) *v1.MemberEncryption {
	return &v1.MemberEncryption{}
}

// HF-18.7: a node that has taken over a member's address must not report its keys in that member's
// place.
func TestKeysOfAnotherNodeAreNotReported(t *testing.T) {
	s := peerService{&Services{Config: Config{NodeID: "n1", Encryption: fakeEncryption{}}}}
	for node, wantErr := range map[string]bool{"n1": false, "n2": true} {
		if _, err := s.EncryptionKeys(t.Context(), &peerv1.EncryptionKeysRequest{NodeId: node}); (err != nil) != wantErr {
			t.Errorf("%s: got %v", node, err)
		}
	}
}
