package protoconv

import (
	"cmp"
	"fmt"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/journal/stats"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

const defaultStatsLimit, maxStatsLimit = 10, 100

// ParseStatsQuery validates a request and applies its defaults. The caller must set Access.
func ParseStatsQuery(req *v1.GetStatsRequest) (q stats.Query, err *v1.Error) {
	q = stats.Query{
		Namespace: req.GetNamespace(), Prefix: req.GetPrefix(), Series: req.GetIncludeSeries(),
		Window: cmp.Or(req.GetWindow().AsDuration(), stats.DefaultWindow), Limit: int(cmp.Or(req.GetLimit(), defaultStatsLimit)),
	}
	switch {
	case q.Window < stats.MinWindow || q.Window > stats.MaxWindow:
		err = apierror.Invalid("window", q.Window.String(), "10s to 1h")
	case req.GetLimit() > maxStatsLimit:
		err = apierror.Invalid("limit", fmt.Sprint(req.GetLimit()), "1 to 100")
	case q.Namespace != policy.Wildcard:
		q.Namespace, err = ParseNamespace(q.Namespace)
	case q.Prefix != "":
		err = apierror.Invalid("prefix", "set for all namespaces", "a prefix in one namespace")
	}
	return q, cmp.Or(CheckPrefix(q.Prefix), err)
}

// StatsReport converts a report.
func StatsReport(r *stats.Report) *v1.GetStatsResponse {
	resp := &v1.GetStatsResponse{
		StartTime: timestamppb.New(r.Start), EndTime: timestamppb.New(r.End), Truncated: r.Truncated, Restricted: r.Restricted,
		Total:    lockStats(r.Total)[0],
		Children: lockStats(r.Children...), ChildrenExact: r.ChildrenExact,
		MostContended: lockStats(r.MostContended...), MostContendedExact: r.MostContendedExact,
		LongestHolders: holderStats(r.LongestHolders), LongestHoldersExact: r.LongestHoldersExact,
		WorstBlockers: holderStats(r.WorstBlockers),
	}
	resp.ArrivalTime = optionalTimestamp(r.Arrival)
	for i, l := range r.MostContended {
		resp.MostContended[i].Waited = durationpb.New(l.Waited)
	}
	for _, i := range r.Series {
		resp.Series = append(resp.Series,
			&v1.StatsInterval{StartTime: timestamppb.New(i.Start), EndTime: timestamppb.New(i.End), Activity: lockActivity(&i.Activity)})
	}
	return resp
}

func lockStats(scopes ...stats.Scope) (out []*v1.LockStats) {
	for _, s := range scopes {
		out = append(out, &v1.LockStats{
			Namespace: s.Namespace, Name: s.Name, Holders: uint64(s.Holders), Waiters: uint64(s.Waiters), Activity: lockActivity(&s.Activity),
		})
	}
	return out
}

var statsAccuracies = [...]v1.StatsAccuracy{
	stats.Exact:      v1.StatsAccuracy_STATS_ACCURACY_EXACT,
	stats.LowerBound: v1.StatsAccuracy_STATS_ACCURACY_LOWER_BOUND,
	stats.Untracked:  v1.StatsAccuracy_STATS_ACCURACY_UNTRACKED,
}

func lockActivity(a *stats.Activity) *v1.LockActivity {
	return &v1.LockActivity{
		Accuracy:       statsAccuracies[a.Accuracy],
		Requests:       a.Counts[stats.Requests],
		Acquisitions:   a.Counts[stats.Acquisitions],
		Contended:      a.Counts[stats.Contended],
		Refused:        a.Counts[stats.Refused],
		Timeouts:       a.Counts[stats.Timeouts],
		Cancellations:  a.Counts[stats.Cancellations],
		Expirations:    a.Counts[stats.Expirations],
		Revocations:    a.Counts[stats.Revocations],
		Deadlocks:      a.Counts[stats.Deadlocks],
		CachedGrants:   a.Counts[stats.CachedGrants],
		MaxQueueLength: a.MaxQueueLength,
		WaitTime:       durationStats(a.Wait),
		HoldTime:       durationStats(a.Hold),
	}
}

func durationStats(d stats.Durations) *v1.DurationStats {
	if d.Count == 0 {
		return &v1.DurationStats{}
	}
	return &v1.DurationStats{
		Count: d.Count, Total: durationpb.New(d.Total), Max: durationpb.New(d.Max),
		P50: durationpb.New(d.P50), P90: durationpb.New(d.P90), P99: durationpb.New(d.P99),
	}
}

func holderStats(holders []stats.Holder) (out []*v1.HolderStats) {
	for _, h := range holders {
		entry := &v1.HolderStats{
			Namespace: h.Namespace, Name: h.Name, Principal: h.Principal, SessionId: uint64(h.Session), SessionMetadata: h.SessionMetadata,
			Owner: h.Owner, GrantId: int64(h.Grant), Metadata: h.Metadata, Holding: h.Holding, Held: toDuration(h.Held), Cached: h.Cached,
		}
		if h.BlockedRequests > 0 {
			entry.BlockedRequests, entry.BlockedTime = h.BlockedRequests, toDuration(h.BlockedTime)
		}
		out = append(out, entry)
	}
	return out
}
