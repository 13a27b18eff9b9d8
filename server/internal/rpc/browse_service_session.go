package rpc

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
)

// maxPreviewEntries limits each list in the response of PreviewRevoke.
const maxPreviewEntries = 100

func (s browseService) GetSession(ctx context.Context, req *v1.GetSessionRequest) (*v1.GetSessionResponse, error) {
	size, sizeErr := protoconv.ParsePageSize(req.GetPageSize())
	if err := cmp.Or(protoconv.CheckTarget(req.GetSessionId(), 0, req.GetNamespace()), sizeErr); err != nil {
		return nil, apierror.ToConnect(err)
	}
	id, resp := lockcmd.SessionID(req.GetSessionId()), &v1.GetSessionResponse{}
	err := s.readTable(ctx, req.GetStale(), guard.Requirement{}, resp, func(t *tableView) {
		if _, visible := t.selectSession(ctx, id, req.GetNamespace()); visible {
			protoconv.SetSessionDetails(resp, new(view.DescribeSession(t.Table, id, size)), t.Time())
			resp.Stamp = protoconv.TableStamp(t.Table)
		}
	})
	if err != nil || resp.GetSession() == nil {
		return nil, cmp.Or(err, s.checkServed(req.GetNamespace()), targetNotFound(id, 0))
	}
	resp.Grants, resp.Waits, resp.Cluster = protoconv.TruncatePage(resp.Grants), protoconv.TruncatePage(resp.Waits), s.router.ClusterRef()
	return resp, nil
}

// selectSession sets the filter to a session's namespace, which must equal namespace unless that is empty.
// A session is visible to the callers for which ListSessions would list it (HF-15.7).
func (t *tableView) selectSession(ctx context.Context, id lockcmd.SessionID, namespace string) (exists, visible bool) {
	principal, actual, known := view.SessionOwner(t.Table, id)
	if !known || namespace != "" && namespace != actual {
		return false, false
	}
	t.filter.Namespace = actual
	return true, t.filter.Visible("") || principal == guard.Caller(ctx).Principal && mayReadPartOf(actual, "").MetBy(t.filter.Access)
}

// targetNotFound does not distinguish a hidden session or grant from a missing one.
func targetNotFound(session lockcmd.SessionID, grant lockcmd.GrantID) error {
	err := apierror.New(apierror.SessionNotFound, session)
	if grant != 0 {
		err = apierror.New(apierror.NotHolder, grant, fmt.Sprintf("session %d", session))
	}
	err.Hint = "it has ended, is in another namespace, or needs more read access"
	return apierror.ToConnect(err)
}

func (s browseService) PreviewRevoke(ctx context.Context, req *v1.PreviewRevokeRequest) (*v1.PreviewRevokeResponse, error) {
	if err := protoconv.CheckTarget(req.GetSessionId(), req.GetGrantId(), req.GetNamespace()); err != nil {
		return nil, apierror.ToConnect(err)
	}
	session, grant := lockcmd.SessionID(req.GetSessionId()), lockcmd.GrantID(req.GetGrantId())
	resp := &v1.PreviewRevokeResponse{}
	var preview *view.RevokePreview
	var filter redact.Filter
	err := s.readTable(ctx, req.GetStale(), guard.Requirement{}, resp, func(t *tableView) {
		exists, visible := t.selectSession(ctx, session, req.GetNamespace())
		claims := []lockcmd.Claim{{}} // the whole namespace
		if grant != 0 {
			claims = view.ClaimsOf(t.Table, session, grant)
			visible = exists && anyVisible(t.filter, claims)
		}
		if visible {
			preview, filter, resp.Stamp = view.PreviewRevoke(t.Table, session, grant, maxPreviewEntries), t.filter, protoconv.TableStamp(t.Table)
			resp.Allowed = !slices.ContainsFunc(claims, func(c lockcmd.Claim) bool {
				return !filter.Access.Allows(policy.Revoke, filter.Namespace, c.Name)
			})
		}
	})
	if err != nil || preview == nil {
		return nil, cmp.Or(err, s.checkServed(req.GetNamespace()), targetNotFound(session, grant))
	}
	resp.Cluster = s.router.ClusterRef()
	return resp, setPrediction(resp, preview, filter)
}

// setPrediction runs the simulation, which does not block the state machine, and redacts its result.
func setPrediction(resp *v1.PreviewRevokeResponse, preview *view.RevokePreview, filter redact.Filter) error {
	outcomes, err := preview.Simulate()
	if err != nil {
		return apierror.ToConnect(apierror.FromError(err))
	}
	now := resp.GetStamp().GetTimeMs()
	resp.Lost, resp.LostTotal, resp.Incomplete = protoconv.HeldGrants(preview.Lost, now), uint32(preview.LostTotal), preview.Incomplete
	for i := range outcomes {
		if !anyVisible(filter, outcomes[i].Waiter.Claims) {
			continue
		}
		list := &resp.Aborted
		if outcomes[i].Outcome == lockcmd.Granted {
			list = &resp.Next
			resp.NextTotal++
		}
		if len(*list) < maxPreviewEntries {
			*list = append(*list, protoconv.PredictedOutcome(&outcomes[i], now))
		}
	}
	filter.Response(resp)
	resp.Lost = protoconv.TruncatePage(resp.Lost)
	resp.Next, resp.Aborted = protoconv.TruncatePage(resp.Next), protoconv.TruncatePage(resp.Aborted)
	return nil
}

func anyVisible(filter redact.Filter, claims []lockcmd.Claim) bool {
	return slices.ContainsFunc(claims, func(c lockcmd.Claim) bool { return filter.Visible(c.Name) })
}
