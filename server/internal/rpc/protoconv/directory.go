package protoconv

import (
	"cmp"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

const (
	defaultDrainTimeout = time.Minute
	maxClusterNameBytes = 40
)

// RequireNamespace validates a namespace that has no default.
func RequireNamespace(namespace string) *v1.Error {
	if namespace == "" {
		return apierror.Invalid("namespace", "required", "")
	}
	return checkNamespace(namespace)
}

// CheckClusterName validates a reference to the name of a sharded cluster.
func CheckClusterName(field, name string) *v1.Error {
	if name == "" || len(name) > maxClusterNameBytes {
		return apierror.Invalid(field, "missing or too long", fmt.Sprintf("1 to %d bytes", maxClusterNameBytes))
	}
	return nil
}

// NormalizeMove validates a MoveNamespace request, and fills in its default.
func NormalizeMove(req *v1.MoveNamespaceRequest) *v1.Error {
	_, err := fieldPath{}.parseDuration("drain_timeout", req.GetDrainTimeout(), 0)
	if req.GetDrainTimeout().AsDuration() == 0 {
		req.DrainTimeout = durationpb.New(defaultDrainTimeout)
	}
	return cmp.Or(RequireNamespace(req.GetNamespace()), CheckClusterName("cluster", req.GetCluster()), err)
}

// CheckForgetCluster validates a ForgetCluster request.
func CheckForgetCluster(req *v1.ForgetClusterRequest) *v1.Error {
	_, err := fieldPath{}.parseDuration("grace", req.GetGrace(), 0)
	return cmp.Or(CheckClusterName("cluster", req.GetCluster()), err)
}

// CheckApply validates a change from the directory.
func CheckApply(req *dirv1.ApplyRequest) *v1.Error {
	p, maxFloor := req.GetPlace().GetPlacement(), uint64(lockcmd.FirstToken(lockcmd.MaxEpoch))
	floor := max(req.GetPlace().GetTokenFloor(), req.GetReconcile().GetTokenFloor(), req.GetCopy().GetTokenFloor())
	switch id := req.GetDirectory().GetClusterId(); {
	case id == "" || len(id) > maxNodeIDBytes:
		return apierror.Invalid("directory.cluster_id", "missing or too long", fmt.Sprintf("1 to %d bytes", maxNodeIDBytes))
	case floor > maxFloor && !lockcmd.IsV0Token(floor):
		return apierror.Invalid("token_floor", "too large", fmt.Sprintf("at most %d", maxFloor))
	case req.GetStore() != nil:
		return checkExportPage(req.GetStore())
	case req.GetPlace() == nil:
		return nil
	case p.GetState() < dirv1.State_STATE_SERVING || p.GetState() > dirv1.State_STATE_AWAY:
		return apierror.Invalid("place.placement.state", "missing or unsupported", "")
	}
	return cmp.Or(RequireNamespace(p.GetNamespace()), CheckClusterName("place.placement.home", p.GetHome()))
}

func checkExportPage(page *dirv1.ExportPage) *v1.Error {
	switch pages := page.GetExport().GetPages(); {
	case page.GetIndex() >= pages || pages > locktable.MaxExportPages:
		return apierror.Invalid("store.export.pages", "out of range", fmt.Sprintf("above the index, and at most %d", locktable.MaxExportPages))
	case len(page.GetData()) == 0:
		return apierror.Invalid("store.data", "required", "")
	}
	return RequireNamespace(page.GetNamespace())
}
