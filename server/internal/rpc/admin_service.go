package rpc

import (
	"cmp"
	"context"
	"math"
	"slices"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/journal/history"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

// adminService implements holdfast.v1.AdminService. The methods are documented in admin.proto.
type adminService struct{ *Services }

func (s adminService) RevokeGrant(ctx context.Context, req *v1.RevokeGrantRequest) (*v1.RevokeGrantResponse, error) {
	reply, err := s.route(ctx, &peerv1.Call{Call: &peerv1.Call_RevokeGrant{RevokeGrant: req}})
	return respond(s.Services, reply.GetRevokeGrant(), err)
}

func (s adminService) RevokeSession(ctx context.Context, req *v1.RevokeSessionRequest) (*v1.RevokeSessionResponse, error) {
	reply, err := s.route(ctx, &peerv1.Call{Call: &peerv1.Call_RevokeSession{RevokeSession: req}})
	return respond(s.Services, reply.GetRevokeSession(), err)
}

func (s adminService) RequestRelease(ctx context.Context, req *v1.RequestReleaseRequest) (*v1.RequestReleaseResponse, error) {
	reply, err := s.route(ctx, &peerv1.Call{Call: &peerv1.Call_RequestRelease{RequestRelease: req}})
	return respond(s.Services, reply.GetRequestRelease(), err)
}

func (s adminService) ClearTombstone(ctx context.Context, req *v1.ClearTombstoneRequest) (*v1.ClearTombstoneResponse, error) {
	reply, err := s.route(ctx, &peerv1.Call{Call: &peerv1.Call_ClearTombstone{ClearTombstone: req}})
	return respond(s.Services, reply.GetClearTombstone(), err)
}

func (s adminService) Freeze(ctx context.Context, req *v1.FreezeRequest) (*v1.FreezeResponse, error) {
	reply, err := s.route(ctx, &peerv1.Call{Call: &peerv1.Call_Freeze{Freeze: req}})
	return respond(s.Services, reply.GetFreeze(), err)
}

func (s adminService) Thaw(ctx context.Context, req *v1.ThawRequest) (*v1.ThawResponse, error) {
	reply, err := s.route(ctx, &peerv1.Call{Call: &peerv1.Call_Thaw{Thaw: req}})
	return respond(s.Services, reply.GetThaw(), err)
}

func (s adminService) ListFreezes(ctx context.Context, req *v1.ListFreezesRequest) (*v1.ListFreezesResponse, error) {
	namespace, invalid := protoconv.ParseNamespace(req.GetNamespace())
	if invalid != nil {
		return nil, apierror.ToConnect(invalid)
	}
	resp := &v1.ListFreezesResponse{}
	err := s.readTable(ctx, req.GetStale(), mayReadPartOf(namespace, ""), resp, func(t *tableView) {
		for _, f := range view.Freezes(t.Table, namespace) {
			if t.filter.Access.AllowsAny(policy.Read, namespace, f.Prefix) {
				resp.Freezes = append(resp.Freezes, protoconv.Freeze(&f, t.Time()))
			}
		}
		resp.Stamp = protoconv.TableStamp(t.Table)
	})
	if err != nil {
		return nil, err
	}
	resp.Cluster = s.router.ClusterRef()
	return resp, nil
}

func (s adminService) ListDeadlocks(ctx context.Context, req *v1.ListDeadlocksRequest) (*v1.ListDeadlocksResponse, error) {
	namespace, namespaceErr := protoconv.ParseNamespace(req.GetNamespace())
	size, sizeErr := protoconv.ParsePageSize(req.GetPageSize())
	if err := cmp.Or(namespaceErr, sizeErr); err != nil {
		return nil, apierror.ToConnect(err)
	}
	resp, forgotten := &v1.ListDeadlocksResponse{}, map[*v1.CycleStep]history.Sighting{}
	err := s.readTable(ctx, req.GetStale(), mayReadPartOf(namespace, ""), resp, func(t *tableView) {
		visible := func(step lockcmd.CycleStep) bool { return t.filter.Visible(step.Name) }
		for _, d := range view.Deadlocks(t.Table, namespace, math.MaxInt) { // The table retains only 1,000.
			if len(resp.Deadlocks) < size && slices.ContainsFunc(d.Cycle, visible) {
				resp.Deadlocks = append(resp.Deadlocks, t.describeDeadlock(&d, forgotten))
			}
		}
		resp.Suspected, resp.SuspectedIncomplete = t.suspectedDeadlocks(size)
		resp.Stamp = protoconv.TableStamp(t.Table)
	})
	if err != nil {
		return nil, err
	}
	s.recallClients(ctx, resp, forgotten)
	suspected := protoconv.TruncatePage(resp.Suspected)
	resp.Suspected, resp.SuspectedIncomplete = suspected, resp.SuspectedIncomplete || len(suspected) < len(resp.Suspected)
	resp.Deadlocks, resp.Cluster = protoconv.TruncatePage(resp.Deadlocks), s.router.ClusterRef()
	return resp, nil
}

// suspectedDeadlocks returns up to limit of the suspected deadlocks that have a visible name.
func (t *tableView) suspectedDeadlocks(limit int) (page []*v1.SuspectedDeadlock, incomplete bool) {
	found, complete := view.SuspectedDeadlocks(t.Table, t.filter.Namespace)
	visible := func(s view.SuspectedSession) bool {
		return t.filter.Visible(s.Held.Name) || t.filter.Visible(s.Wanted.Name)
	}
	for _, d := range found {
		if !slices.ContainsFunc(d.Sessions, visible) {
			continue
		}
		if len(page) == limit {
			return page, true
		}
		page = append(page, protoconv.SuspectedDeadlock(d, t.Time()))
	}
	return page, !complete
}
