package modelcheck

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/model"
	"github.com/holdfast-dev/holdfast/server/internal/journal/history"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

// diffHistory asks about a random period, and requires that a complete answer has exactly the model's intervals (HF-20.4).
func (r *records) diffHistory(table locktable.Table, random *rand.Rand, namespace, name string) string {
	instant := func() time.Time { return pick(random, []time.Time{r.now, pick(random, r.samples).at}) }
	period := []time.Time{instant(), instant()}
	slices.SortFunc(period, time.Time.Compare)
	since, until := period[random.IntN(2)], period[1]
	q := &history.Query{Namespace: namespace, Name: name, Subtree: random.IntN(2) == 0, Since: &since, Until: &until, Limit: 25}
	question := fmt.Sprintf("history of %s/%s (subtree: %t) from %v to %v", namespace, name, q.Subtree, since, until)

	var got []*history.Interval
	for live := q.Live(table); ; {
		page, err := r.history.Search(context.Background(), q, live)
		if err != nil {
			return fmt.Sprintf("%s: %v", question, err)
		}
		if complete := protoconv.HistoryPage(&page).GetComplete(); !complete && (r.hasGap || r.hasMoves) {
			return ""
		} else if !complete {
			return fmt.Sprintf("%s is incomplete without a reason: %+v", question, page.Gaps)
		}
		got, q.After = append(got, page.Intervals...), page.Next
		if page.Next == (history.Cursor{}) {
			break
		}
	}
	if !since.After(r.awayUntil[namespace]) {
		return question + " is complete, but the namespace was in another cluster"
	}
	for _, want := range r.intervals {
		matches := slices.ContainsFunc(want.claims, func(c model.Claim) bool {
			return c.Name == name || q.Subtree && isWithin(c.Name, name) || c.Mode >= model.S && isWithin(name, c.Name)
		})
		if !matches || want.namespace != namespace || want.start.After(until) || want.result != "" && want.end.Before(since) {
			continue
		}
		at := slices.IndexFunc(got, want.isDescribedBy)
		if at < 0 {
			return fmt.Sprintf("%s is complete, but lacks %+v; it has:%s", question, *want, formatIntervals(got))
		}
		got = slices.Delete(got, at, at+1)
	}
	if len(got) > 0 {
		return question + " has intervals that never existed:" + formatIntervals(got)
	}
	return ""
}

// isDescribedBy compares everything that the history does not mark as estimated or unknown.
func (i *interval) isDescribedBy(h *history.Interval) bool {
	if model.Index(h.Arrival) != i.arrival || !h.IsWait() && (int64(h.Grant) != i.grant || int64(h.Token) != i.token) ||
		!i.hasClaims(claims(h.Claims)) || h.Principal != i.principal || uint64(h.Session) != i.owner.Session || h.Owner != i.owner.Key ||
		h.Cached != i.cached {
		return false
	}
	if h.Result == "unknown" {
		return i.result != "" && !h.End.After(i.end) && (h.StartEstimated || h.Start.Equal(i.start))
	}
	return h.Result == i.result && h.End.Equal(i.end) && (h.StartEstimated || h.Start.Equal(i.start) && (i.result == "" || h.Duration == i.length))
}

func formatIntervals(intervals []*history.Interval) (text string) {
	for _, i := range intervals {
		text += fmt.Sprintf("\n  %+v from %v (estimated: %t) to %v: %q", i.HoldRecord, i.Start, i.StartEstimated, i.End, i.Result)
	}
	return text
}
