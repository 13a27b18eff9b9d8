package router

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

// recordOperations counts the commands of one call by kind and outcome. It aggregates them first,
// because the counters are shared by all requests and a batch has only a few distinct labels.
func (r *Router) recordOperations(applied ...protoconv.Applied) {
	type count struct {
		kind, outcome string
		n             int
	}
	counts := make([]count, 0, 8)
	for _, a := range applied {
		kind, outcome := a.Command.Kind(), activity.ResultName(a.Result)
		i := slices.IndexFunc(counts, func(c count) bool { return c.kind == kind && c.outcome == outcome })
		if i < 0 {
			counts = append(counts, count{kind, outcome, 1})
		} else {
			counts[i].n++
		}
	}
	for _, c := range counts {
		r.Observer.Operations(c.kind, c.outcome, c.n)
	}
}
