package chaos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/check"
	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
)

// Config of a run.
type Config struct {
	Binary string // holdfast
	Self   string // the executable whose `client` command RunClient is
	Dir    string // for data and logs; empty means one that is removed when all was well
	Faults string // names with commas between them, or "all"
	Length time.Duration
	Round  time.Duration // with faults, of each cluster
	Hold   time.Duration // of a fault, at most
	Calm   time.Duration // between two of them, at most
	Times  int           // to inject each fault, after which the run ends early; 0 means no end
	Nodes  int           // 3 or 5; 0 takes turns
	Seed   uint64

	Failpoints bool   // the servers have some
	Pictures   string // where Porcupine leaves a picture of what it refuses
	Out        io.Writer
}

// Names are those of all faults.
func Names() (names []string) {
	for _, f := range menu {
		names = append(names, f.name)
	}
	return names
}

// chosen are the faults that a configuration names.
func (c Config) chosen() (list []fault, err error) {
	if c.Faults == "all" {
		return menu, nil
	}
	for name := range strings.SplitSeq(c.Faults, ",") {
		i := slices.IndexFunc(menu, func(f fault) bool { return f.name == name })
		if i < 0 {
			return nil, fmt.Errorf("there is no fault %q; there are %s", name, strings.Join(Names(), ", "))
		}
		list = append(list, menu[i])
	}
	return list, nil
}

// Run lives through one cluster after the other, each tormented and judged, and reports. It fails if a
// promise was broken, a fault of the menu was neither injected nor impossible here, or ctx ended first.
func Run(ctx context.Context, config Config) error {
	faults, err := config.chosen()
	if err != nil {
		return err
	}
	keep := config.Dir != ""
	if !keep {
		if config.Dir, err = os.MkdirTemp(memory(), "holdfast-chaos"); err != nil {
			return err
		}
	}
	var points *points
	if config.Failpoints {
		points = newPoints(filepath.Join(config.Dir, "failpoints"), config.Times)
	}
	p := newPlaces(config.Dir, 5, points)
	defer p.end()
	t := newTotals(config, faults, p)
	if len(t.able) == 0 {
		t.print()
		return errors.New("none of these faults is possible here")
	}
	fmt.Fprintf(config.Out, "seed %d, %v, data in %s\n", config.Seed, config.Length, config.Dir)
	draw := deck(t.able, rand.New(rand.NewPCG(config.Seed, 0)))
	end := time.Now().Add(config.Length)
	for number := uint64(0); ctx.Err() == nil && t.goOn(time.Now().Before(end)); number++ {
		if err := liveRound(ctx, config, p, number, draw, t); err != nil {
			t.print()
			return fmt.Errorf("round %d (seed %d; data in %s): %w", number, config.Seed, config.Dir, err)
		}
	}
	t.print()
	if missing := t.missing(); len(missing) > 0 && ctx.Err() == nil {
		return fmt.Errorf("not injected, though possible here: %s", strings.Join(missing, ", "))
	}
	if t.plain == 0 && ctx.Err() == nil {
		return errors.New("there was nothing for Porcupine to judge")
	}
	if !keep {
		err = os.RemoveAll(config.Dir)
	}
	if ctx.Err() != nil {
		return fmt.Errorf("the run was cut short: %w", context.Cause(ctx))
	}
	return err
}

// deck deals the faults in any order, and again when all have been dealt.
func deck(faults []fault, c *rand.Rand) func() fault {
	var left []int
	return func() fault {
		if len(left) == 0 {
			left = c.Perm(len(faults))
		}
		i := left[0]
		left = left[1:]
		return faults[i]
	}
}

func liveRound(ctx context.Context, config Config, p *places, number uint64, draw func() fault, t *totals) error {
	nodes := config.Nodes
	if nodes == 0 {
		nodes = []int{3, 3, 5}[number%3]
	}
	r, err := newRound(ctx, config, p, nodes, config.Seed+number)
	if r != nil {
		defer r.clean()
		defer r.end()
	}
	if err != nil {
		return err
	}
	r.torment(ctx, config.Round, draw)
	committed := r.settle()
	if !r.broken() {
		r.end()
		r.note("judging")
		v, err := r.judge(committed)
		r.note("judged")
		if err != nil {
			r.trouble("%v", err)
		}
		t.add(r, v)
	}
	if r.store.fenced.lost > 0 || r.store.fenced.late > 0 {
		r.trouble("the fenced register lost %d writes and took %d late ones", r.store.fenced.lost, r.store.fenced.late)
	}
	fmt.Fprintf(config.Out, "round %d: %d nodes, %d faults, %d operations\n", number, nodes, len(r.strikes), t.sum.Completed)
	if r.broken() {
		r.keepData()
		return fmt.Errorf("%d violations, the first: %s", len(r.troubles), r.troubles[0])
	}
	return nil
}

// goOn tells whether there is to be another cluster. When the time is over there is as long as each finds
// time for a fault that had none: a slow machine must not fail a run.
func (t *totals) goOn(inTime bool) bool {
	before := t.waiting
	t.waiting = len(t.missing())
	return inTime && !t.enough() || t.waiting > 0 && t.waiting < before
}

// enough tells whether every fault was injected as often as is wanted.
func (t *totals) enough() bool {
	for _, f := range t.able {
		n := t.faults[f.name].injected
		if f.needs == failpoints {
			n = t.points.least()
		}
		if n < t.config.Times {
			return false
		}
	}
	return t.config.Times > 0
}

// totals of a run.
type totals struct {
	config     Config
	impossible map[string]string // fault, and why
	able       []fault
	began      time.Time
	waiting    int     // faults that had not been injected before the last cluster
	points     *points // nil if the servers have none

	rounds, leaders, plain int
	sum                    check.Summary
	faults                 map[string]*figures
	found                  map[string]int
	fenced, bare           register
	grown                  usage
}

// figures of one fault.
type figures struct {
	injected  int
	attempts  int // made while it lasted
	inASecond int // of those, answered within one
}

func newTotals(config Config, faults []fault, p *places) *totals {
	t := &totals{config: config, impossible: map[string]string{}, faults: map[string]*figures{}, found: map[string]int{},
		began: time.Now(), waiting: len(faults) + 1, points: p.points}
	for _, f := range faults {
		if !p.can(f.needs) {
			t.impossible[f.name] = p.cannot[f.needs]
			continue
		}
		t.able = append(t.able, f)
		t.faults[f.name] = &figures{}
	}
	return t
}

func (t *totals) add(r *round, v verdict) {
	t.rounds++
	t.leaders += v.leaders
	t.plain += v.plain
	s := v.summary
	t.sum.Entries += s.Entries
	t.sum.Commands += s.Commands
	t.sum.Completed += s.Completed
	t.sum.Unknown += s.Unknown
	t.sum.NotDone += s.NotDone
	t.sum.Resolved += s.Resolved
	t.sum.OutcomeEvents += s.OutcomeEvents
	t.sum.Grants += s.Grants
	t.sum.Expired += s.Expired
	t.sum.Deadlocks += s.Deadlocks
	for name, n := range r.found {
		t.found[name] += n
	}
	t.grown = usage{max(t.grown.goroutines, r.grown.goroutines), max(t.grown.files, r.grown.files)}
	t.fenced.add(r.store.fenced)
	t.bare.add(r.store.bare)
	for _, strike := range r.strikes {
		f := t.faults[strike.fault]
		f.injected++
		for _, a := range v.attempts {
			if a.Call >= strike.from && a.Call <= strike.to {
				f.attempts++
				if a.Status == check.Completed && a.Return-a.Call <= time.Second {
					f.inASecond++
				}
			}
		}
	}
}

func (r *register) add(of register) {
	r.writes += of.writes
	r.lost += of.lost
	r.late += of.late
	r.refused += of.refused
}

// missing are faults that could have been injected and were not.
func (t *totals) missing() (names []string) {
	for _, f := range t.able {
		if t.faults[f.name].injected == 0 {
			names = append(names, f.name)
		}
	}
	return names
}

func (t *totals) print() {
	out, s := t.config.Out, t.sum
	fmt.Fprintf(out, "\n%d clusters in %v, %d changes of leader\n", t.rounds, time.Since(t.began).Round(time.Second), t.leaders)
	fmt.Fprintf(out, "%d entries, %d commands; attempts: %d answered, %d unknown (%d of them found in the log), %d not done; "+
		"%d outcomes heard\n", s.Entries, s.Commands, s.Completed, s.Unknown, s.Resolved, s.NotDone, s.OutcomeEvents)
	fmt.Fprintf(out, "%d grants, %d leases ended, %d deadlocks; %d operations judged by Porcupine too\n", s.Grants, s.Expired,
		s.Deadlocks, t.plain)
	fmt.Fprintf(out, "storage that checks tokens: %d writes, %d lost, %d taken late, %d accesses refused\n", t.fenced.writes,
		t.fenced.lost, t.fenced.late, t.fenced.refused)
	fmt.Fprintf(out, "storage that does not:      %d writes, %d lost, %d taken late\n", t.bare.writes, t.bare.lost, t.bare.late)
	fmt.Fprintf(out, "when all clients had gone, no node had more than %d goroutines and %d files more than before\n\n",
		t.grown.goroutines, t.grown.files)
	fmt.Fprintf(out, "%-26s %8s %10s %12s\n", "fault", "injected", "attempts", "within 1 s")
	for _, f := range t.able {
		n := t.faults[f.name]
		share := "-"
		if n.attempts > 0 {
			share = fmt.Sprintf("%.1f %%", 100*float64(n.inASecond)/float64(n.attempts))
		}
		fmt.Fprintf(out, "%-26s %8d %10d %12s\n", f.name, n.injected, n.attempts, share)
	}
	for _, name := range slices.Sorted(maps.Keys(t.impossible)) {
		fmt.Fprintf(out, "%-26s not possible here: %s\n", name, t.impossible[name])
	}
	for _, name := range slices.Sorted(maps.Keys(t.found)) {
		fmt.Fprintf(out, "%8d %s\n", t.found[name], name)
	}
	if t.points != nil {
		for _, name := range slices.Sorted(slices.Values(failpoint.Names)) {
			fmt.Fprintf(out, "%8d died at %s\n", t.points.deaths[name], name)
		}
	}
}
