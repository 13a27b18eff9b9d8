package transport

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// HF-11.7: a new RPC must be listed here, or be named like a read.
func TestEveryRPCIsClassified(t *testing.T) {
	changesState := []string{"AbortMove", "Acquire", "AddMember", "Cancel", "ClearRollback", "ClearTombstone", "CloseSession", "Convert", "CreateToken",
		"EndGracePeriod", "Execute", "ForceReconcile", "ForgetCluster", "Freeze", "MoveNamespace", "OpenSession", "PromoteMember",
		"PromoteStandby", "ReadmitMember", "Release", "RemoveMember", "Renew", "RenewSession", "RequestRelease", "RevokeGrant",
		"RevokeSession", "RevokeToken", "RotateEncryptionKeys", "SetPolicy", "Thaw", "TransferLeadership"}
	var got []string
	protoregistry.GlobalFiles.RangeFilesByPackage("holdfast.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			methods := file.Services().Get(i).Methods()
			for j := range methods.Len() {
				if name := string(methods.Get(j).Name()); !readOnlyMethod.MatchString(name) {
					got = append(got, name)
				}
			}
		}
		return true
	})
	slices.Sort(got)
	if !slices.Equal(got, changesState) {
		t.Errorf("these RPCs count as changing state: %v, want %v", got, changesState)
	}
}
