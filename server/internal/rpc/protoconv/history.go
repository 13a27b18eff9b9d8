package protoconv

import (
	"cmp"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/journal/history"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

const historyTokenPrefix = "h:"

//exhaustive:enforce
var gapReasons = map[history.Cause]v1.HistoryGapReason{
	history.Retention:  v1.HistoryGapReason_HISTORY_GAP_REASON_RETENTION,
	history.Snapshot:   v1.HistoryGapReason_HISTORY_GAP_REASON_SNAPSHOT,
	history.Corruption: v1.HistoryGapReason_HISTORY_GAP_REASON_CORRUPTION,
	history.Dropped:    v1.HistoryGapReason_HISTORY_GAP_REASON_DROPPED,
	history.ClockStep:  v1.HistoryGapReason_HISTORY_GAP_REASON_CLOCK_STEP,
	history.NotApplied: v1.HistoryGapReason_HISTORY_GAP_REASON_NOT_APPLIED,
	history.Moved:      v1.HistoryGapReason_HISTORY_GAP_REASON_MOVED,
}

// ParseHistoryQuery validates a GetHistory request.
func ParseHistoryQuery(req *v1.GetHistoryRequest) (*history.Query, *v1.Error) {
	namespace, namespaceErr := ParseNamespace(req.GetNamespace())
	limit, limitErr := ParsePageSize(req.GetPageSize())
	after, tokenErr := parseHistoryPageToken(req.GetPageToken())
	since, sinceErr := parseHistoryTime("start_time", req.GetStartTime())
	until, untilErr := parseHistoryTime("end_time", req.GetEndTime())
	if since != nil && until != nil && until.Before(*since) {
		untilErr = apierror.Invalid("end_time", "is before start_time", "start_time or later")
	}
	return &history.Query{
		Namespace: namespace, Name: req.GetName(), Subtree: req.GetSubtree(), Since: since, Until: until,
		Stale: req.GetStale(), Limit: limit, After: after,
	}, cmp.Or(namespaceErr, CheckName(req.GetName()), limitErr, tokenErr, sinceErr, untilErr)
}

func parseHistoryTime(field string, t *timestamppb.Timestamp) (*time.Time, *v1.Error) {
	switch {
	case t == nil:
		return nil, nil
	case !t.IsValid():
		return nil, apierror.Invalid(field, "out of range", "years 1 to 9999")
	}
	return new(t.AsTime()), nil
}

func parseHistoryPageToken(token string) (history.Cursor, *v1.Error) {
	data, err := decodePageToken(historyTokenPrefix, token)
	if data == "" {
		return history.Cursor{}, err
	}
	cursor, ok := history.DecodeCursor([]byte(data))
	if !ok {
		return cursor, invalidPageToken()
	}
	return cursor, nil
}

// HistoryPage converts a page of history. Intervals and their claims keep their order.
func HistoryPage(p *history.Page) *v1.GetHistoryResponse {
	resp := &v1.GetHistoryResponse{
		Complete: len(p.Gaps) == 0 && !p.OpenTruncated, OpenTruncated: p.OpenTruncated,
		OldestTime: optionalTimestamp(p.Oldest), NewestTime: optionalTimestamp(p.Newest),
	}
	if p.Next != (history.Cursor{}) {
		resp.NextPageToken = encodePageToken(historyTokenPrefix, string(p.Next.Encode()))
	}
	for _, g := range p.Gaps {
		resp.Gaps = append(resp.Gaps,
			&v1.HistoryGap{Reason: gapReasons[g.Cause], StartTime: optionalTimestamp(g.Start), EndTime: optionalTimestamp(g.End)})
	}
	for _, in := range p.Intervals {
		kind := v1.HistoryIntervalKind_HISTORY_INTERVAL_KIND_HOLD
		if in.IsWait() {
			kind = v1.HistoryIntervalKind_HISTORY_INTERVAL_KIND_WAIT
		}
		resp.Intervals = append(resp.Intervals, &v1.HistoryInterval{
			Kind: kind, Claims: toClaims(in.Claims), GrantId: int64(in.Grant), FencingToken: int64(in.Token),
			StartTime: optionalTimestamp(in.Start), StartEstimated: in.StartEstimated, EndTime: optionalTimestamp(in.End),
			Duration: toDuration(in.Duration), Result: in.Result, RevokedBy: in.RevokedBy, Reason: in.Reason,
			Principal: in.Principal, SessionId: uint64(in.Session), SessionMetadata: in.SessionMetadata,
			Owner: in.Owner, Metadata: in.Metadata, Cached: in.Cached,
		})
	}
	return resp
}

// Outages converts the outages in a node's history.
func Outages(o history.Outages) *v1.ListOutagesResponse {
	resp := &v1.ListOutagesResponse{CompleteSinceMs: o.CompleteSince, NewestTime: optionalTimestamp(o.Newest), NewestTimeMs: o.NewestAt}
	for _, outage := range o.List {
		resp.Outages = append(resp.Outages, &v1.Outage{TimeMs: outage.Time, Duration: toDuration(outage.Duration.Milliseconds())})
	}
	return resp
}

func optionalTimestamp(t time.Time) *timestamppb.Timestamp {
	if t.IsZero() {
		return nil
	}
	return timestamppb.New(t)
}
