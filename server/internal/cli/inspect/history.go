package inspect

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
)

const historyClock = "15:04:05.000"

func newHistoryCommand(env *cmdutil.Env) *cobra.Command {
	req := &holdfastv1.GetHistoryRequest{}
	var limit uint32
	cmd := &cobra.Command{
		Use:   "history NAME",
		Short: "Show who held a lock, who waited, and how it ended",
		Long: `Show the latest holds and waits of a lock, oldest first. They include those of an
ancestor that covers the lock. If records are missing, the output says which.
The kind "cached" is a grant that its client could reuse, so it may cover many uses.

A time is 03:12, 03:12:45, "yesterday 03:12", "2027-01-02 03:12", RFC 3339, Unix
seconds, or an age such as "10m ago". Times are local unless they have a zone, as in
03:12Z. --at 03:12 covers that whole minute, and --at 03:12:45 that second.
See docs/guides/console.md.`,
		Example: `  holdfast history nightly-report --at 03:12
  holdfast history orders --subtree --since "10m ago"
  holdfast history orders/42 --output json | jq '.intervals[] | select(.result == "revoked")'`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch changed := cmd.Flags().Changed; {
			case limit == 0:
				return exit.Usagef("for example --limit 1000", "--limit must be at least 1")
			case changed("at") && (changed("since") || changed("until")):
				return exit.Usagef("use --since and --until for a period", "--at cannot be combined with --since or --until")
			case req.StartTime != nil && req.EndTime != nil && req.EndTime.AsTime().Before(req.StartTime.AsTime()):
				return exit.Usagef("a time without a date means its latest occurrence", "--until %s is before --since %s",
					formatHistoryTime(req.EndTime), formatHistoryTime(req.StartTime))
			}
			req.Namespace, req.Name = env.Namespace, args[0]
			list := output.NewJSONList(env.Stdout, "intervals")
			res, err := fetchHistory(cmd.Context(), env, req, limit, list)
			if err != nil {
				list.Abort()
				return err
			}
			if env.Format == output.JSON {
				return list.Close(res)
			}
			return printHistory(env, req, res)
		},
	}
	flags := cmd.Flags()
	flags.Func("at", "only holds and waits at this `time`", func(s string) error {
		first, last, err := cmdutil.ParseTime(s, time.Now())
		req.StartTime, req.EndTime = timestamppb.New(first), timestamppb.New(last)
		return err
	})
	flags.Func("since", "only holds and waits that lasted until this `time` or later", cmdutil.SetTime(&req.StartTime))
	flags.Func("until", "only holds and waits that began by this `time`", cmdutil.SetTime(&req.EndTime))
	flags.BoolVar(&req.Subtree, "subtree", false, "include the locks below NAME")
	flags.Uint32Var(&limit, "limit", 100, "maximum number of holds and waits")
	cmdutil.AddStaleFlag(cmd, &req.Stale)
	return cmd
}

// fetchHistory merges pages, which may come from different nodes, until it has seen limit intervals. For JSON
// output, the intervals go to list instead of the result.
func fetchHistory(ctx context.Context, env *cmdutil.Env, req *holdfastv1.GetHistoryRequest, limit uint32, list *output.JSONList) (*holdfastv1.GetHistoryResponse, error) {
	all := &holdfastv1.GetHistoryResponse{Complete: true}
	for more := true; more; more = all.NextPageToken != "" && limit > 0 {
		req.PageSize, req.PageToken = min(limit, cmdutil.PageSize), all.NextPageToken
		page, err := cmdutil.Invoke(ctx, env, true, (*cmdutil.Node).GetHistory, req)
		if err != nil {
			return nil, err
		}
		if all.Complete { // names the first node that lacks records
			all.Complete, all.NodeId, all.OldestTime, all.NewestTime = page.Complete, page.NodeId, page.OldestTime, page.NewestTime
		}
		if env.Format != output.JSON {
			all.Intervals = append(all.Intervals, page.Intervals...)
		} else if err := output.AppendJSON(list, page.Intervals); err != nil {
			return nil, err
		}
		all.NextPageToken, limit = page.NextPageToken, limit-min(limit, uint32(len(page.Intervals)))
		all.OpenTruncated = all.OpenTruncated || page.OpenTruncated
		for _, gap := range page.Gaps {
			all.Gaps = mergeGap(all.Gaps, gap)
		}
	}
	return all, nil
}

// mergeGap adds a gap to those of earlier pages. A gap at either end of the history moves between pages.
func mergeGap(gaps []*holdfastv1.HistoryGap, gap *holdfastv1.HistoryGap) []*holdfastv1.HistoryGap {
	for _, g := range gaps {
		if g.Reason == gap.Reason && (g.EndTime == nil || proto.Equal(g.StartTime, gap.StartTime)) {
			if gap.EndTime.AsTime().After(g.EndTime.AsTime()) {
				g.EndTime = gap.EndTime
			}
			return gaps
		}
	}
	return append(gaps, gap)
}

func printHistory(env *cmdutil.Env, req *holdfastv1.GetHistoryRequest, res *holdfastv1.GetHistoryResponse) error {
	subject := output.Printable(req.Name) + " " + env.InNamespace() + " " + formatHistoryPeriod(req.StartTime, req.EndTime)
	switch {
	case len(res.Intervals) > 0:
		if err := printIntervals(env, res.Intervals); err != nil {
			return err
		}
	case res.Complete:
		fmt.Fprintf(env.Stdout, "nobody held or waited for %s\n", subject)
	default:
		fmt.Fprintf(env.Stdout, "unknown: there is no record of %s, but the history is incomplete\n", subject)
	}
	printGaps(env, req, res)
	if len(res.Intervals) == 0 && !req.Subtree {
		fmt.Fprintln(env.Stderr, "hint: --subtree includes the locks below this name")
	}
	if res.NextPageToken != "" {
		fmt.Fprintln(env.Stderr, "stopped at --limit; there may be holds and waits that began earlier")
	}
	return nil
}

func printIntervals(env *cmdutil.Env, intervals []*holdfastv1.HistoryInterval) error {
	slices.Reverse(intervals)
	slices.SortStableFunc(intervals, func(a, b *holdfastv1.HistoryInterval) int { return a.StartTime.AsTime().Compare(b.StartTime.AsTime()) })
	t := output.NewTable(env.Stdout, "START", "END", "DURATION", "KIND", "LOCKS", "TOKEN", "RESULT", "WHO")
	for _, in := range intervals {
		t.Row(historyRow(in)...)
	}
	return t.Flush()
}

func historyRow(in *holdfastv1.HistoryInterval) []string {
	start, end, duration := formatHistoryTime(in.StartTime), formatHistoryTime(in.EndTime), output.Duration(in.Duration)
	if strings.HasPrefix(end, start[:len(time.DateOnly)]) {
		end = in.EndTime.AsTime().Local().Format(historyClock)
	}
	// The recorded duration is cluster time, which leaves out outages.
	if elapsed := in.EndTime.AsTime().Sub(in.StartTime.AsTime()); elapsed > in.Duration.AsDuration()+time.Second {
		duration = output.Duration(durationpb.New(elapsed))
	}
	if in.StartEstimated {
		start = "~" + start
	}
	if in.Result == activity.Unknown {
		end, duration = ">"+end, ">"+duration
	}
	kind, result := "hold", "still held"
	if in.Kind == holdfastv1.HistoryIntervalKind_HISTORY_INTERVAL_KIND_WAIT {
		kind, result = "wait", "still waiting"
	}
	if in.Cached {
		kind = "cached"
	}
	result = cmp.Or(strings.ReplaceAll(in.Result, "_", " "), result)
	if in.RevokedBy != "" {
		result += " by " + in.RevokedBy
	}
	if in.Reason != "" {
		result += fmt.Sprintf(": %q", in.Reason)
	}
	who := withPrincipal(output.OwnerName(in.SessionId, in.Owner), in.Principal) + " " + output.JoinDetails(in.SessionMetadata, in.Metadata)
	return []string{start, end, duration, kind, output.Claims(in.Claims), formatID(in.FencingToken), result, strings.TrimSpace(who)}
}

var gapExplanations = map[holdfastv1.HistoryGapReason]string{
	holdfastv1.HistoryGapReason_HISTORY_GAP_REASON_RETENTION:   "they exceeded the size or age limit",
	holdfastv1.HistoryGapReason_HISTORY_GAP_REASON_SNAPSHOT:    "it caught up from a snapshot; another node may have them",
	holdfastv1.HistoryGapReason_HISTORY_GAP_REASON_CORRUPTION:  "they are corrupt; another node may have them",
	holdfastv1.HistoryGapReason_HISTORY_GAP_REASON_DROPPED:     "its disk was full, failing or too slow; another node may have them",
	holdfastv1.HistoryGapReason_HISTORY_GAP_REASON_CLOCK_STEP:  "the leader's clock was wrong, so they have other dates; search without a period",
	holdfastv1.HistoryGapReason_HISTORY_GAP_REASON_NOT_APPLIED: "it has applied nothing later",
	holdfastv1.HistoryGapReason_HISTORY_GAP_REASON_MOVED:       "the namespace has moved here from another cluster",
}

// printGaps writes to stdout, because gaps are part of the answer.
func printGaps(env *cmdutil.Env, req *holdfastv1.GetHistoryRequest, res *holdfastv1.GetHistoryResponse) {
	for _, g := range res.Gaps {
		fmt.Fprintf(env.Stdout, "gap: node %s has no records %s: %s\n",
			output.Printable(res.NodeId), formatHistoryPeriod(g.StartTime, g.EndTime), gapExplanations[g.Reason])
	}
	if len(res.Gaps) == 2 && res.Gaps[1].Reason != holdfastv1.HistoryGapReason_HISTORY_GAP_REASON_CLOCK_STEP && res.Gaps[0].EndTime.AsTime().Before(req.StartTime.AsTime()) {
		fmt.Fprintln(env.Stdout, "only a hold or wait that lasted from the first gap to the second can be missing")
	}
	if res.OpenTruncated {
		fmt.Fprintln(env.Stdout, "there are too many current holders and waiters to examine; those that began in a gap may be missing")
	}
}

func formatHistoryTime(t *timestamppb.Timestamp) string {
	if t == nil {
		return ""
	}
	return t.AsTime().Local().Format(time.DateOnly + " " + historyClock + "Z07:00")
}

func formatHistoryPeriod(start, end *timestamppb.Timestamp) string {
	switch from, to := formatHistoryTime(start), formatHistoryTime(end); {
	case from == to:
		return "at " + cmp.Or(from, "any time")
	case from == "":
		return "before " + to
	case to == "":
		return "since " + from
	default:
		return "from " + from + " to " + to
	}
}
