package rpc

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/journal/audit"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

// auditService implements holdfast.v1.AuditService. The methods are documented in audit.proto.
type auditService struct{ *Services }

func (s auditService) ListAuditRecords(ctx context.Context, req *v1.ListAuditRecordsRequest) (*v1.ListAuditRecordsResponse, error) {
	query, failure := parseAuditQuery(req)
	if failure == nil {
		failure = protoconv.CheckPageTokenFormat(query.PageToken)
	}
	if failure == nil {
		failure = s.prepare(ctx, query.PageToken == "")
	}
	if failure != nil {
		return nil, apierror.ToConnect(failure)
	}
	page, err := s.Audit.List(query)
	if err != nil {
		return nil, auditError(err)
	}
	resp := &v1.ListAuditRecordsResponse{NextPageToken: page.NextToken, NodeId: s.NodeID}
	for _, line := range page.Lines {
		record, err := parseAuditRecord(line)
		if err != nil {
			return nil, auditError(err)
		}
		resp.Records = append(resp.Records, record)
	}
	return resp, nil
}

func parseAuditRecord(line []byte) (*v1.AuditRecord, error) {
	var stored activity.Record
	record := &v1.AuditRecord{}
	err := cmp.Or(json.Unmarshal(line, &stored), protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(line, record))
	record.Targets = stored.Targets()
	return record, err
}

func (s auditService) GetAuditCheckpoints(ctx context.Context, _ *v1.GetAuditCheckpointsRequest) (*v1.GetAuditCheckpointsResponse, error) {
	if err := s.prepare(ctx, true); err != nil {
		return nil, apierror.ToConnect(err)
	}
	checkpoints, err := s.Audit.Checkpoints()
	if err != nil {
		return nil, auditError(err)
	}
	resp := &v1.GetAuditCheckpointsResponse{}
	for _, c := range checkpoints {
		resp.Checkpoints = append(resp.Checkpoints, c.String())
	}
	return resp, nil
}

// prepare checks that there is a log and waits for a permit to read it. With catchUp, it first
// tries to apply everything that is committed, so that callers find their own actions.
func (s auditService) prepare(ctx context.Context, catchUp bool) *v1.Error {
	if s.Audit == nil {
		return &v1.Error{
			Reason: apierror.InvalidArgument, Message: "the audit log is disabled on node " + s.NodeID,
			Hint: "start the node with authentication or with --audit-enabled",
		}
	}
	if catchUp {
		_ = s.router.WaitLinearizable(ctx) // the log is also needed during an outage
	}
	return admission.AcquireReadPermit(ctx)
}

func auditError(err error) error {
	if errors.Is(err, audit.ErrPageToken) {
		return apierror.ToConnect(apierror.Invalid("page_token", err.Error(), "the next_page_token of the same node"))
	}
	return apierror.ToConnect(&v1.Error{
		Reason: apierror.Internal, Message: "audit log: " + err.Error(),
		Hint: "check the node's disk, and run `holdfast audit verify` on its audit directory",
	})
}

func parseAuditQuery(req *v1.ListAuditRecordsRequest) (audit.Query, *v1.Error) {
	name := cmp.Or(req.GetCategory(), activity.Admin.String())
	i := slices.IndexFunc(activity.Categories[:], func(c activity.Category) bool { return c.String() == name })
	if i < 0 {
		return audit.Query{}, apierror.Invalid("category", "unknown category", "admin, denials or locks")
	}
	limit, limitErr := protoconv.ParsePageSize(req.GetPageSize())
	_, namespaceErr := protoconv.ParseNamespace(req.GetNamespace())
	since, sinceErr := parseAuditTime("start_time", req.GetStartTime())
	until, untilErr := parseAuditTime("end_time", req.GetEndTime())
	return audit.Query{
		Category: activity.Categories[i], Principal: req.GetPrincipal(), Action: req.GetAction(), Result: req.GetResult(),
		Namespace: req.GetNamespace(), Prefix: req.GetPrefix(), Target: req.GetTarget(), Since: since, Until: until,
		Limit: limit, PageToken: req.GetPageToken(),
	}, cmp.Or(limitErr, namespaceErr, sinceErr, untilErr, protoconv.CheckAuditFilters(req))
}

func parseAuditTime(field string, t *timestamppb.Timestamp) (time.Time, *v1.Error) {
	switch {
	case t == nil:
		return time.Time{}, nil
	case !t.IsValid():
		return time.Time{}, apierror.Invalid(field, "out of range", "years 1 to 9999")
	}
	return t.AsTime(), nil
}
