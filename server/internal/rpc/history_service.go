package rpc

import (
	"context"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/journal/history"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
)

// historyService implements holdfast.v1.HistoryService. The methods are documented in history.proto.
type historyService struct{ *Services }

func (s historyService) GetHistory(ctx context.Context, req *v1.GetHistoryRequest) (*v1.GetHistoryResponse, error) {
	query, invalid := protoconv.ParseHistoryQuery(req)
	if invalid != nil {
		return nil, apierror.ToConnect(invalid)
	}
	var live history.Live
	var filter redact.Filter
	err := s.readTable(ctx, query.Stale, mayRead(query.Namespace, query.Name), nil, func(t *tableView) {
		live, filter = query.Live(t.Table), t.filter
	})
	if err != nil {
		return nil, err
	}
	page, err := s.search(ctx, query, live)
	if err != nil {
		return nil, err
	}
	resp := protoconv.HistoryPage(&page)
	resp.NodeId = s.NodeID
	for i, interval := range page.Intervals {
		filter.HistoryInterval(resp.Intervals[i], func(claim int) bool { return query.Matches(interval.Claims[claim]) })
	}
	return resp, nil
}

func (s historyService) ListOutages(ctx context.Context, req *v1.ListOutagesRequest) (*v1.ListOutagesResponse, error) {
	var need guard.Requirement
	if req.GetNamespace() != "" {
		namespace, invalid := protoconv.ParseNamespace(req.GetNamespace())
		if invalid != nil {
			return nil, apierror.ToConnect(invalid)
		}
		need = mayReadPartOf(namespace, "")
	}
	if err := s.readTable(ctx, req.GetStale(), need, nil, func(*tableView) {}); err != nil {
		return nil, err
	}
	if s.History == nil {
		return nil, s.disabled()
	}
	return protoconv.Outages(s.History.Outages()), nil
}

func (s historyService) disabled() error {
	return apierror.ToConnect(&v1.Error{
		Reason: apierror.InvalidArgument, Message: "history is disabled on node " + s.NodeID,
		Hint: "start the node without --history-enabled=false",
	})
}

func (s historyService) search(ctx context.Context, query *history.Query, live history.Live) (history.Page, error) {
	if s.History == nil {
		return history.Page{}, s.disabled()
	}
	// The history receives an entry just after the table does.
	if err := s.router.WaitApplied(ctx, live.Index); err != nil {
		return history.Page{}, apierror.ToConnect(err)
	}
	page, err := s.History.Search(ctx, query, live)
	if err != nil && ctx.Err() == nil {
		err = apierror.ToConnect(&v1.Error{
			Reason: apierror.Internal, Message: "read history: " + err.Error(), Hint: "ask another node, and check this node's disk",
		})
	}
	return page, err
}
