package inspect

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// statsReport builds the text of `holdfast stats`.
type statsReport struct {
	strings.Builder
	allNamespaces bool
}

func formatStats(resp *holdfastv1.GetStatsResponse) string {
	r := &statsReport{allNamespaces: resp.GetTotal().GetNamespace() == policy.Wildcard}
	r.heading(resp)
	r.totals(resp.GetTotal(), resp.GetEndTime().AsTime().Sub(resp.GetStartTime().AsTime()))

	var rows [][]string
	for _, h := range resp.GetWorstBlockers() {
		rows = append(rows, r.holder(h, "~"+output.Duration(h.GetBlockedTime()), fmt.Sprint("~", h.GetBlockedRequests())))
	}
	r.list("Worst blockers", false, rows, "LOCK", "BLOCKED", "REQUESTS", "HELD", "STATE", "HOLDER", "GRANT")
	rows = nil
	for _, s := range resp.GetMostContended() {
		waited := output.Duration(s.GetWaited())
		if !resp.GetMostContendedExact() {
			waited = ">=" + waited
		}
		rows = append(rows, r.scope(s, waited))
	}
	r.list("Most contended", resp.GetMostContendedExact(), rows, append([]string{"LOCK", "WAITED", "WAITING"}, activityColumns...)...)
	rows = nil
	for _, h := range resp.GetLongestHolders() {
		rows = append(rows, r.holder(h))
	}
	r.list("Longest holders", resp.GetLongestHoldersExact(), rows, "LOCK", "HELD", "STATE", "HOLDER", "GRANT")
	rows = nil
	for _, s := range resp.GetChildren() {
		rows = append(rows, r.scope(s))
	}
	r.list("Most requests", resp.GetChildrenExact(), rows, append([]string{"PREFIX", "WAITING"}, activityColumns...)...)
	rows = nil
	for _, i := range resp.GetSeries() {
		rows = append(rows, append([]string{i.GetStartTime().AsTime().Local().Format(time.TimeOnly)}, figures{i.GetActivity()}.cells()...))
	}
	r.list("Over time", true, rows, append([]string{"FROM"}, activityColumns...)...)
	return r.String()
}

func (r *statsReport) heading(resp *holdfastv1.GetStatsResponse) {
	scope := "Namespace " + resp.GetTotal().GetNamespace()
	if name := resp.GetTotal().GetName(); name != "" {
		scope += ", prefix " + output.Printable(name)
	} else if r.allNamespaces {
		scope = "All namespaces"
	}
	start, end := resp.GetStartTime().AsTime(), resp.GetEndTime().AsTime()
	fmt.Fprintf(r, "%s: %s until %s, from node %s\n", scope, end.Sub(start).Round(time.Second), end.Local().Format(time.TimeOnly), resp.GetNodeId())
	if resp.GetTruncated() {
		r.WriteString("This node has no earlier statistics. Another node may cover the whole window.\n")
	}
	if resp.GetRestricted() {
		r.WriteString("Only the locks that you may read are included.\n")
	}
	if at := resp.GetArrivalTime(); at != nil {
		fmt.Fprintf(r, "The namespace came to this cluster at %s. Any earlier activity is not included.\n", at.AsTime().Local().Format(time.TimeOnly))
	} else if !(figures{resp.GetTotal().GetActivity()}).exact() {
		r.WriteString("Too many names were in use to track this one throughout. Try a shorter prefix or window.\n")
	}
}

func (r *statsReport) totals(total *holdfastv1.LockStats, period time.Duration) {
	f := figures{total.GetActivity()}
	var rate, ratio string
	if requests := float64(f.GetRequests()); f.exact() && requests > 0 && period > 0 {
		rate, ratio = fmt.Sprintf(" (%.2f/s)", requests/period.Seconds()), fmt.Sprintf(" (%.1f%%)", 100*float64(f.GetContended())/requests)
	}
	fmt.Fprintf(r, "Now:       %d held, %d waiting\n", total.GetHolders(), total.GetWaiters())
	fmt.Fprintf(r, "Requests:  %s%s, %s acquired, %s contended%s, longest queue %s\n",
		f.mark(f.GetRequests()), rate, f.mark(f.GetAcquisitions()), f.mark(f.GetContended()), ratio, f.mark(f.GetMaxQueueLength()))
	fmt.Fprintf(r, "Failures:  %s refused, %s timed out, %s cancelled, %s deadlocked, %s expired, %s revoked\n",
		f.mark(f.GetRefused()), f.mark(f.GetTimeouts()), f.mark(f.GetCancellations()), f.mark(f.GetDeadlocks()),
		f.mark(f.GetExpirations()), f.mark(f.GetRevocations()))
	fmt.Fprintf(r, "Waits:     %s\nHolds:     %s\n", f.durations(f.GetWaitTime()), f.durations(f.GetHoldTime()))
	if f.GetCachedGrants() > 0 {
		fmt.Fprintf(r, "Cached:    %s ended, not counted as holds\n", f.mark(f.GetCachedGrants()))
	}
}

// list prints a table, unless it is empty.
func (r *statsReport) list(title string, exact bool, rows [][]string, header ...string) {
	if len(rows) == 0 {
		return
	}
	if !exact {
		title += " (approximate)"
	}
	fmt.Fprintf(r, "\n%s\n", title)
	t := output.NewTable(r, header...)
	for _, row := range rows {
		t.Row(row...)
	}
	_ = t.Flush() // writing to memory cannot fail
}

func (r *statsReport) scope(s *holdfastv1.LockStats, waited ...string) []string {
	return slices.Concat([]string{r.name(s.GetNamespace(), s.GetName())}, waited, []string{fmt.Sprint(s.GetWaiters())}, figures{s.GetActivity()}.cells())
}

func (r *statsReport) name(namespace, name string) string {
	if r.allNamespaces {
		return strings.TrimSuffix(namespace+": "+name, ": ")
	}
	return name
}

func (r *statsReport) holder(h *holdfastv1.HolderStats, blocked ...string) []string {
	state := "ended"
	if h.GetHolding() {
		state = "holding"
	}
	if h.GetCached() {
		state += cachedSuffix
	}
	// The description comes before the long ID, because `top` cuts lines at the edge of the terminal.
	return slices.Concat([]string{r.name(h.GetNamespace(), h.GetName())}, blocked, []string{
		output.Duration(h.GetHeld()), state, output.JoinDetails(h.GetPrincipal(), h.GetSessionMetadata(), h.GetMetadata()),
		output.GrantRef(h.GetGrantId(), h.GetSessionId()),
	})
}

// figures formats activity with the marks of its accuracy (HF-19.4).
type figures struct{ *holdfastv1.LockActivity }

var activityColumns = []string{"REQUESTS", "CONTENDED", "TIMEOUTS", "WAIT P99", "HOLD P99"}

func (f figures) cells() []string {
	return []string{
		f.mark(f.GetRequests()), f.mark(f.GetContended()), f.mark(f.GetTimeouts()),
		formatPercentile(f.GetWaitTime().GetP99()), formatPercentile(f.GetHoldTime().GetP99()),
	}
}

func (f figures) exact() bool {
	return f.GetAccuracy() == holdfastv1.StatsAccuracy_STATS_ACCURACY_EXACT
}

func (f figures) mark(value any) string {
	switch f.GetAccuracy() {
	case holdfastv1.StatsAccuracy_STATS_ACCURACY_EXACT:
		return fmt.Sprint(value)
	case holdfastv1.StatsAccuracy_STATS_ACCURACY_LOWER_BOUND:
		return fmt.Sprint(">=", value)
	default:
		return "?"
	}
}

func (f figures) durations(d *holdfastv1.DurationStats) string {
	count := f.mark(d.GetCount()) + " ended"
	if d.GetCount() == 0 {
		return count
	}
	return fmt.Sprintf("%s, p50 %s, p90 %s, p99 %s, max %s", count,
		formatPercentile(d.GetP50()), formatPercentile(d.GetP90()), formatPercentile(d.GetP99()), f.mark(output.Duration(d.GetMax())))
}

func formatPercentile(d *durationpb.Duration) string {
	if d == nil {
		return ""
	}
	return "~" + output.RoundDuration(d.AsDuration().Round(time.Millisecond))
}
