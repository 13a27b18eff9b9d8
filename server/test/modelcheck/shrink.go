package modelcheck

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// replay applies batches to a fresh pair and returns the position and description of the first
// difference. The description is empty if there is none.
func replay(tuning lockcmd.Tuning, batches []lockcmd.Batch) (int, string) {
	p := newPair(tuning)
	defer p.records.close()
	for i, b := range batches {
		if _, difference := p.apply(b); difference != "" {
			return i, difference
		}
	}
	return len(batches), ""
}

// shrink minimizes a failure by removing batches, commands and options while it still reproduces.
func (f *failure) shrink() {
	try := func(batches []lockcmd.Batch) bool {
		at, difference := replay(f.tuning, batches)
		if difference == "" {
			return false
		}
		f.batches, f.difference = batches[:at+1], difference
		return true
	}
	for before := -1; before != f.size(); {
		before = f.size()
		for chunk := len(f.batches) / 2; chunk > 0; chunk /= 2 {
			for i := 0; i+chunk <= len(f.batches); {
				if !try(slices.Delete(slices.Clone(f.batches), i, i+chunk)) {
					i += chunk
				}
			}
		}
		for i := len(f.batches) - 1; i >= 0; i-- {
			for j := 0; i < len(f.batches) && j < len(f.batches[i].Commands); {
				batches := slices.Clone(f.batches)
				batches[i].Commands = slices.Delete(slices.Clone(batches[i].Commands), j, j+1)
				if !try(batches) {
					j++
				}
			}
		}
		for i := range f.batches {
			for j := range f.batches[min(i, len(f.batches)-1)].Commands {
				f.simplify(i, j, try)
			}
		}
	}
}

// simplify tries to remove each claim and option of command j in batch i, if it is an acquire.
func (f *failure) simplify(i, j int, try func([]lockcmd.Batch) bool) {
	tryCommand := func(c lockcmd.Command) bool {
		batches := slices.Clone(f.batches)
		batches[i].Commands = slices.Clone(batches[i].Commands)
		batches[i].Commands[j] = c
		return try(batches)
	}
	current := func() (lockcmd.Acquire, bool) { // returns a copy
		if i >= len(f.batches) || j >= len(f.batches[i].Commands) {
			return lockcmd.Acquire{}, false
		}
		if a, ok := f.batches[i].Commands[j].(*lockcmd.Acquire); ok {
			return *a, true
		}
		return lockcmd.Acquire{}, false
	}
	for k := 0; ; k++ {
		a, ok := current()
		if !ok || k >= len(a.Claims) || len(a.Claims) == 1 {
			break
		}
		a.Claims = slices.Delete(slices.Clone(a.Claims), k, k+1)
		if tryCommand(&a) {
			k--
		}
	}
	for _, change := range []func(*lockcmd.Acquire){
		func(a *lockcmd.Acquire) { a.Enclosing = nil },
		func(a *lockcmd.Acquire) { a.Parents = nil },
		func(a *lockcmd.Acquire) { a.Lease = 0 },
		func(a *lockcmd.Acquire) { a.MaxHold = 0 },
		func(a *lockcmd.Acquire) { a.LockDelay = 0 },
		func(a *lockcmd.Acquire) { a.Priority = 0 },
		func(a *lockcmd.Acquire) { a.OnDeadlock = lockcmd.AbortWait },
		func(a *lockcmd.Acquire) { a.NoReentry = false },
		func(a *lockcmd.Acquire) { a.Request = 0 },
		func(a *lockcmd.Acquire) { a.Acked = 0 },
		func(a *lockcmd.Acquire) { a.Owner = "" },
	} {
		if a, ok := current(); ok {
			b := a
			change(&b)
			if fmt.Sprint(a) != fmt.Sprint(b) {
				tryCommand(&b)
			}
		}
	}
}

func (f *failure) size() int {
	n := len(f.batches)
	for _, b := range f.batches {
		n += len(b.Commands)
	}
	return n
}

// String returns a transcript of the failing scenario.
func (f *failure) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "table and model differ (seed %d, batch work %d, pass limit %d, dedup entries %d)\n", f.seed,
		f.tuning.BatchWork, f.tuning.PassLimit, f.tuning.DedupEntries)
	p := newPair(f.tuning)
	defer p.records.close()
	for _, batch := range f.batches {
		fmt.Fprintf(&b, "batch %d at %d\n", batch.Index, batch.Stamp)
		fx, difference := p.apply(batch)
		for i, c := range batch.Commands {
			fmt.Fprintf(&b, "  %s\n", formatCommand(c))
			if i < len(fx.Results) {
				fmt.Fprintf(&b, "      -> %s\n", formatResult(fx.Results[i]))
			}
		}
		if difference != "" {
			fmt.Fprintf(&b, "%s\nstate of the model:\n%s", difference, dumpModel(p.model))
			break
		}
	}
	return b.String()
}

// formatCommand formats a command on one line, omitting zero fields.
func formatCommand(c lockcmd.Command) string {
	text := fmt.Sprintf("%+v", c)
	var kept []string
	for _, word := range strings.Fields(text) {
		word = strings.ReplaceAll(word, "Caller:{Principal:", "Principal:")
		if value := strings.TrimRight(word, "}"); strings.HasSuffix(value, ":0") || strings.HasSuffix(value, ":") ||
			strings.HasSuffix(value, ":false") {
			continue
		}
		kept = append(kept, word)
	}
	return strings.TrimPrefix(fmt.Sprintf("%T ", c), "*lockcmd.") + strings.Trim(strings.Join(kept, " "), "&{}")
}

func formatResult(r lockcmd.Result) string {
	text := outcomes[r.Outcome] + " " + rejections[r.Rejection]
	if r.Session != 0 {
		text += fmt.Sprintf(" session=%d", r.Session)
	}
	if r.Grant.ID != 0 {
		text += fmt.Sprintf(" grant=%d token=%d depth=%d", r.Grant.ID, r.Grant.Token, r.Grant.Depth)
	}
	if r.Position != 0 {
		text += fmt.Sprintf(" position=%d", r.Position)
	}
	return text
}
