package rpc

import (
	"context"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

// statsService implements holdfast.v1.StatsService. The methods are documented in stats.proto.
type statsService struct{ *Services }

func (s statsService) GetStats(ctx context.Context, req *v1.GetStatsRequest) (*v1.GetStatsResponse, error) {
	query, invalid := protoconv.ParseStatsQuery(req)
	if invalid != nil {
		return nil, apierror.ToConnect(invalid)
	}
	need := mayReadPartOf(query.Namespace, query.Prefix)
	if query.Namespace == policy.Wildcard {
		need = mayRead(policy.Wildcard, "")
	}
	// Hidden names must not contribute to sums and rankings, so the query filters as it runs (HF-19.6).
	if err := s.readTable(ctx, req.GetStale(), need, nil, func(t *tableView) { query.Access = t.filter }); err != nil {
		return nil, err
	}
	if s.Stats == nil {
		return nil, s.disabledError()
	}
	resp := protoconv.StatsReport(s.Stats.Report(time.Now(), query, s.Node.View))
	resp.NodeId, resp.Cluster = s.NodeID, s.router.ClusterRef()
	resp.Truncated = resp.GetTruncated() || runCheck(s.CheckClock) != nil
	return resp, nil
}

func (s statsService) ListInversions(ctx context.Context, req *v1.ListInversionsRequest) (*v1.ListInversionsResponse, error) {
	namespace, invalid := protoconv.ParseNamespace(req.GetNamespace())
	if invalid != nil {
		return nil, apierror.ToConnect(invalid)
	}
	var visible func(string) bool
	if err := s.readTable(ctx, req.GetStale(), mayReadPartOf(namespace, ""), nil, func(t *tableView) { visible = t.filter.Visible }); err != nil {
		return nil, err
	}
	if s.LockOrder == nil {
		return nil, s.disabledError()
	}
	resp := protoconv.InversionReport(s.LockOrder.Report(time.Now(), namespace, visible))
	resp.Cluster = s.router.ClusterRef()
	resp.Incomplete = resp.GetIncomplete() || runCheck(s.CheckClock) != nil
	return resp, nil
}

func (s statsService) disabledError() error {
	return apierror.ToConnect(&v1.Error{
		Reason: apierror.InvalidArgument, Message: "statistics are disabled on node " + s.NodeID,
		Hint: "start the node without --stats-enabled=false",
	})
}
