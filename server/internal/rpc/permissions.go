package rpc

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1/directoryv1connect"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	api "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
)

// permission says who may call a method. The zero value requires a valid credential.
type permission struct {
	// public waives the credential.
	public bool
	// local marks a method that must work without a quorum. It accepts the API tokens that this node
	// knows, however old its state is.
	local bool
	// action is a cluster action that the caller needs under the latest policy.
	action policy.Action
}

// Methods whose permission depends on the request. The first group is authorized by the lock table
// when it applies the command, and the second by the handler.
var checkedByTable, checkedByHandler permission

// permissions has an entry for every method on the client port. A method without one is denied to
// everyone (HF-15.5).
var permissions = map[string]permission{
	"/grpc.health.v1.Health/Check":                                   {public: true},
	"/grpc.health.v1.Health/Watch":                                   {public: true},
	"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo":      {local: true},
	"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo": {local: true},

	api.LockServiceExecuteProcedure:     checkedByTable,
	api.LockServiceAcquireProcedure:     checkedByTable,
	api.LockServiceReleaseProcedure:     checkedByTable,
	api.LockServiceConvertProcedure:     checkedByTable,
	api.LockServiceRenewProcedure:       checkedByTable,
	api.LockServiceCancelProcedure:      checkedByTable,
	api.LockServiceGetLockProcedure:     checkedByHandler,
	api.LockServiceListLocksProcedure:   checkedByHandler,
	api.LockServiceWatchLocksProcedure:  checkedByHandler,
	api.LockServiceExplainWaitProcedure: checkedByHandler,

	api.SessionServiceOpenSessionProcedure:  checkedByTable,
	api.SessionServiceRenewSessionProcedure: checkedByTable,
	api.SessionServiceCloseSessionProcedure: checkedByTable,
	api.SessionServiceListSessionsProcedure: checkedByHandler,
	api.SessionServiceEventsProcedure:       checkedByHandler,

	api.StatsServiceListInversionsProcedure: checkedByHandler,
	api.StatsServiceGetStatsProcedure:       checkedByHandler,

	api.AdminServiceRevokeGrantProcedure:   checkedByTable,
	api.AdminServiceRevokeSessionProcedure: checkedByTable,
	api.AdminServiceListDeadlocksProcedure: checkedByHandler,

	api.AdminServiceRequestReleaseProcedure: checkedByTable,
	api.AdminServiceClearTombstoneProcedure: checkedByTable,
	api.AdminServiceFreezeProcedure:         checkedByTable,
	api.AdminServiceThawProcedure:           checkedByTable,
	api.AdminServiceListFreezesProcedure:    checkedByHandler,

	api.BrowseServiceListNamespacesProcedure: checkedByHandler,
	api.BrowseServiceListChildrenProcedure:   checkedByHandler,
	api.BrowseServiceSearchLocksProcedure:    checkedByHandler,
	api.BrowseServiceListWaitsProcedure:      checkedByHandler,
	api.BrowseServiceGetSessionProcedure:     checkedByHandler,
	api.BrowseServicePreviewRevokeProcedure:  checkedByHandler,
	api.BrowseServiceListQuotaUsageProcedure: {action: policy.Audit},

	api.ClusterServiceGetStatusProcedure:          {local: true}, // redacted without policy.Monitor
	api.ClusterServiceDiagnoseProcedure:           {local: true}, // the handler requires policy.Monitor
	api.ClusterServiceAwaitLeaderProcedure:        {local: true},
	api.ClusterServiceAddMemberProcedure:          {action: policy.Operate},
	api.ClusterServicePromoteMemberProcedure:      {action: policy.Operate},
	api.ClusterServicePromoteStandbyProcedure:     {action: policy.Admin},
	api.ClusterServiceEndGracePeriodProcedure:     {action: policy.Admin},
	api.ClusterServiceClearRollbackProcedure:      {action: policy.Operate},
	api.ClusterServiceReadmitMemberProcedure:      {action: policy.Operate},
	api.ClusterServiceRemoveMemberProcedure:       {action: policy.Operate},
	api.ClusterServiceTransferLeadershipProcedure: {action: policy.Operate},

	api.EncryptionServiceGetEncryptionStatusProcedure:  {action: policy.Operate},
	api.EncryptionServiceRotateEncryptionKeysProcedure: {action: policy.Operate},

	api.BackupServiceSaveBackupProcedure: {action: policy.Admin}, // a backup has the state of every tenant

	api.NamespaceServiceGetDirectoryProcedure:   {action: policy.Monitor},
	api.NamespaceServiceMoveNamespaceProcedure:  {action: policy.Admin},
	api.NamespaceServiceAbortMoveProcedure:      {action: policy.Admin},
	api.NamespaceServiceForgetClusterProcedure:  {action: policy.Admin},
	api.NamespaceServiceForceReconcileProcedure: {action: policy.Admin},

	directoryv1connect.DirectoryServiceIdentifyProcedure:        {}, // reveals no more than GetStatus
	directoryv1connect.DirectoryServiceCheckMembershipProcedure: {}, // reveals no more than a redirect
	directoryv1connect.DirectoryServiceInspectProcedure:         {action: policy.Admin},
	directoryv1connect.DirectoryServiceApplyProcedure:           {action: policy.Admin},

	api.HistoryServiceGetHistoryProcedure:  checkedByHandler,
	api.HistoryServiceListOutagesProcedure: checkedByHandler,

	api.AuditServiceListAuditRecordsProcedure:    {action: policy.Audit},
	api.AuditServiceGetAuditCheckpointsProcedure: {action: policy.Audit},

	api.AuthServiceGetSignInOptionsProcedure: {public: true},

	api.AuthServiceWhoAmIProcedure:      checkedByHandler,
	api.AuthServiceCheckAccessProcedure: checkedByHandler,
	api.AuthServiceGetPolicyProcedure:   {action: policy.Audit},
	api.AuthServiceListTokensProcedure:  {action: policy.Audit},
	api.AuthServiceSetPolicyProcedure:   {action: policy.Admin},
	api.AuthServiceCheckPolicyProcedure: {action: policy.Admin},
	api.AuthServiceCreateTokenProcedure: {action: policy.Admin},
	api.AuthServiceRevokeTokenProcedure: {action: policy.Admin},
}

// maxPolicyAge is how far the policy that authorizes a stale read may lag (HF-15.9).
const maxPolicyAge = 5 * time.Second

// WorksWithoutQuorum reports whether a request to the client or admin port is authenticated against
// local state of any age. It is meant for authn.Config.AllowStale.
func WorksWithoutQuorum(r *http.Request) bool {
	path := r.URL.Path
	return permissions[path].local || path == "/metrics" || strings.HasPrefix(path, "/debug/pprof/")
}

// checkPermission enforces the entry in permissions before the request body is read. It returns the
// context for the handler.
func (s *Services) checkPermission(r *http.Request) (context.Context, *v1.Error) {
	required, declared := permissions[r.URL.Path]
	if required.public {
		return r.Context(), nil
	}
	ctx, err := s.Guard.Authenticate(r)
	// Every request counts as load. Otherwise the sender of streams, probes or invalid requests would seem
	// quieter than its victims.
	s.router.Load().Count(guard.Caller(cmp.Or(ctx, r.Context())).Principal, 1)
	switch {
	case err != nil:
		s.delayFailedAuthentication(r, err)
	case !declared:
		err = s.Guard.Deny(ctx, guard.Requirement{}, "this method has no declared permission")
	case required.action != 0:
		need := guard.Requirement{Action: required.action}
		if err = s.admitRead(ctx, need); err == nil {
			_, err = s.authorize(ctx, need)
		}
	}
	return ctx, err
}

// authorize checks a requirement against the latest policy and API tokens (HF-15.9).
func (s *Services) authorize(ctx context.Context, need guard.Requirement) (*policy.Access, *v1.Error) {
	if s.Guard.NeedsFreshState(ctx) {
		if err := s.router.WaitLinearizable(ctx); err != nil {
			return nil, err
		}
	}
	return s.Guard.Authorize(ctx, need)
}
