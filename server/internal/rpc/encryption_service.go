package rpc

import (
	"context"
	"strings"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
)

// Encryption reports the keys for encryption at rest. If rotate is set, it rotates them first.
type Encryption interface {
	// Cluster acts on all members.
	Cluster(ctx context.Context, rotate bool) *v1.EncryptionStatus
	// Local acts on this node.
	Local(ctx context.Context, rotate bool) *v1.MemberEncryption
}

// encryptionService implements holdfast.v1.EncryptionService. The methods are documented in
// encryption.proto.
type encryptionService struct{ *Services }

func (s encryptionService) GetEncryptionStatus(
	ctx context.Context, _ *v1.GetEncryptionStatusRequest,
) (*v1.GetEncryptionStatusResponse, error) {
	return &v1.GetEncryptionStatusResponse{Status: s.Encryption.Cluster(ctx, false)}, nil
}

func (s encryptionService) RotateEncryptionKeys(
	ctx context.Context, _ *v1.RotateEncryptionKeysRequest,
) (*v1.RotateEncryptionKeysResponse, error) {
	var status *v1.EncryptionStatus
	err := s.router.Recorded(ctx, guard.Caller(ctx).Principal, "encryption.rotate", "", func() *v1.Error {
		status = s.Encryption.Cluster(ctx, true)
		return rotationFailure(status)
	})
	if status == nil { // the rotation did not start
		return nil, apierror.ToConnect(err)
	}
	return &v1.RotateEncryptionKeysResponse{Status: status}, nil
}

// rotationFailure names the members that failed, for the audit log.
func rotationFailure(status *v1.EncryptionStatus) *v1.Error {
	var failed []string
	for _, m := range status.GetMembers() {
		if m.GetError() != "" {
			failed = append(failed, m.GetNodeId())
		}
	}
	if len(failed) == 0 {
		return nil
	}
	return &v1.Error{Message: "not confirmed by " + strings.Join(failed, ", ")}
}

func (s peerService) EncryptionKeys(ctx context.Context, req *peerv1.EncryptionKeysRequest) (*peerv1.EncryptionKeysResponse, error) {
	if req.GetNodeId() != s.NodeID {
		return nil, apierror.ToConnect(apierror.Invalid("node_id", "names another node", "this address belongs to "+s.NodeID))
	}
	return &peerv1.EncryptionKeysResponse{Member: s.Encryption.Local(ctx, req.GetRotate())}, nil
}

// Barrier commits an empty log entry through the leader and waits until this node has applied it.
func (s *Services) Barrier(ctx context.Context) error {
	return apierror.ToConnect(s.router.WaitLinearizable(ctx))
}
