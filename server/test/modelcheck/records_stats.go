package modelcheck

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/model"
	"github.com/holdfast-dev/holdfast/server/internal/journal/stats"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

const topListLength = 3

type fullAccess struct{}

func (fullAccess) Visible(string) bool             { return true }
func (fullAccess) Subtrees(prefix string) []string { return []string{prefix} }

// diffStats requires that whatever a report marks as exact equals the model's figure (HF-19.4, HF-19.5).
func (r *records) diffStats(table locktable.Table, random *rand.Rand, namespace, prefix string) string {
	q := stats.Query{
		Namespace: namespace, Prefix: prefix, Limit: topListLength, Series: true, Access: fullAccess{},
		Window: pick(random, []time.Duration{stats.MinWindow, time.Minute, 2 * time.Minute, 20 * time.Minute}),
	}
	got := r.stats.Report(r.now, q, func(read func(locktable.Table)) { read(table) })
	question := fmt.Sprintf("statistics of %s/%s since %v: ", namespace, prefix, got.Start)
	exact := []bool{got.Total.Accuracy == stats.Exact, got.ChildrenExact, got.MostContendedExact, got.LongestHoldersExact}
	switch {
	case got.Truncated && !r.hasGap, !got.Truncated && got.Start.After(r.now.Add(-q.Window)) && got.Start.After(r.samples[0].at):
		return question + fmt.Sprintf("truncated is %t for a window of %v", got.Truncated, q.Window)
	case !got.Start.After(r.awayUntil[namespace]) && slices.Contains(exact, true):
		return question + fmt.Sprintf("the marks of exactness are %v, but the namespace was in another cluster", exact)
	case !r.hasMoves && got.Total.Accuracy != stats.Exact:
		return question + "the total is inexact without a reason"
	}
	samples := slices.DeleteFunc(slices.Clone(r.samples), func(s sample) bool { return s.namespace != namespace || s.at.Before(got.Start) })
	for _, scope := range slices.Concat([]stats.Scope{got.Total}, got.Children, got.MostContended) {
		if difference := diffActivity(scope.Activity, samples, scope.Name); difference != "" {
			return question + scope.Name + difference
		}
	}
	for i, point := range got.Series {
		rest := slices.IndexFunc(samples, func(s sample) bool { return !s.at.Before(point.Start) })
		during := samples[cmp.Or(rest+1, len(samples)+1)-1:]
		if end := slices.IndexFunc(during, func(s sample) bool { return !s.at.Before(point.End) }); end >= 0 && i < len(got.Series)-1 {
			during = during[:end]
		}
		if point.Accuracy == stats.Exact && !point.Start.After(r.awayUntil[namespace]) {
			return question + fmt.Sprintf("the interval from %v is exact, but the namespace was in another cluster", point.Start)
		}
		if difference := diffActivity(point.Activity, during, prefix); difference != "" {
			return question + fmt.Sprintf("the interval from %v%s", point.Start, difference)
		}
	}
	open := slices.DeleteFunc(slices.Clone(r.intervals), func(i *interval) bool { return i.namespace != namespace || i.result != "" })
	var children, contended, holders []string
	for _, s := range got.Children {
		children = append(children, s.Name)
	}
	for _, s := range got.MostContended {
		contended = append(contended, fmt.Sprint(s.Name, " ", s.Waited.Milliseconds()))
	}
	for _, h := range got.LongestHolders {
		holders = append(holders, fmt.Sprint(h.Held))
	}
	for i, list := range [][2][]string{
		{children, busiestChildren(samples, prefix)},
		{contended, mostContended(samples, open, prefix, table.Time())},
		{holders, longestHolds(samples, open, prefix, table.Time())},
	} {
		if want := list[1][:min(len(list[1]), topListLength)]; exact[i+1] && !slices.Equal(list[0], want) {
			return question + fmt.Sprintf("the exact list of %s is %q, want %q", []string{"children", "contended locks", "holders"}[i], list[0], want)
		}
	}
	return ""
}

func diffActivity(got stats.Activity, samples []sample, prefix string) string {
	var want stats.Activity
	for _, s := range samples {
		if !slices.ContainsFunc(s.names, func(name string) bool { return isWithin(name, prefix) }) {
			continue
		}
		for _, c := range s.counters {
			want.Counts[c]++
		}
		if s.ended != nil && !s.ended.cached {
			d, length := &want.Wait, time.Duration(s.length)*time.Millisecond
			if s.ended.grant != 0 {
				d = &want.Hold
			}
			d.Count, d.Total, d.Max = d.Count+1, d.Total+length, max(d.Max, length)
		}
	}
	figures := func(a stats.Activity) []uint64 {
		return append(a.Counts[:], a.Wait.Count, uint64(a.Wait.Total), uint64(a.Wait.Max), a.Hold.Count, uint64(a.Hold.Total), uint64(a.Hold.Max))
	}
	if !slices.EqualFunc(figures(got), figures(want), func(g, w uint64) bool { return g == w || g < w && got.Accuracy != stats.Exact }) {
		return fmt.Sprintf(" has the figures %v with accuracy %d, want %v", figures(got), got.Accuracy, figures(want))
	}
	return ""
}

// rank returns the keys with a nonzero score, highest first.
func rank(scores map[string][2]int64) []string {
	maps.DeleteFunc(scores, func(_ string, score [2]int64) bool { return score == [2]int64{} })
	return slices.SortedFunc(maps.Keys(scores), func(a, b string) int {
		return cmp.Or(cmp.Compare(scores[b][0], scores[a][0]), cmp.Compare(scores[b][1], scores[a][1]), strings.Compare(a, b))
	})
}

func busiestChildren(samples []sample, prefix string) []string {
	depth, requests := len(strings.FieldsFunc(prefix, func(r rune) bool { return r == '/' })), map[string][2]int64{}
	for _, s := range samples {
		children := map[string]bool{}
		for _, name := range s.names {
			if name != prefix && isWithin(name, prefix) && slices.Contains(s.counters, stats.Requests) {
				children[strings.Join(strings.Split(name, "/")[:depth+1], "/")] = true
			}
		}
		for child := range children {
			requests[child] = [2]int64{requests[child][0] + 1}
		}
	}
	return rank(requests)
}

func mostContended(samples []sample, open []*interval, prefix string, now model.Millis) (list []string) {
	scores := map[string][2]int64{} // waiting time and contended requests
	add := func(names []string, waited, requests int64) {
		for _, name := range names {
			if isWithin(name, prefix) {
				scores[name] = [2]int64{scores[name][0] + waited, scores[name][1] + requests}
			}
		}
	}
	for _, s := range samples {
		if slices.Contains(s.counters, stats.Contended) {
			add(s.names, 0, 1)
		} else if s.ended != nil && s.ended.grant == 0 {
			add(s.names, s.length, 0)
		}
	}
	for _, i := range open {
		if i.grant == 0 {
			add(namesOf(i.claims), now-i.since, 0)
		}
	}
	for _, name := range rank(scores) {
		list = append(list, fmt.Sprint(name, " ", scores[name][0]))
	}
	return list
}

// longestHolds returns the lengths of the current grants, and of the longest ended one of each lock.
func longestHolds(samples []sample, open []*interval, prefix string, now model.Millis) (list []string) {
	longest, lengths := map[string]sample{}, map[int64]model.Millis{}
	for _, s := range samples {
		for _, name := range s.names {
			if s.ended != nil && s.ended.grant != 0 && !s.marked && isWithin(name, prefix) && s.length > longest[name].length {
				longest[name] = s
			}
		}
	}
	for _, s := range longest {
		lengths[s.ended.grant] = s.length
	}
	for _, i := range open {
		if i.grant != 0 && slices.ContainsFunc(i.claims, func(c model.Claim) bool { return isWithin(c.Name, prefix) }) {
			lengths[i.grant] = now - i.since
		}
	}
	for _, length := range slices.Backward(slices.Sorted(maps.Values(lengths))) {
		list = append(list, fmt.Sprint(length))
	}
	return list
}
