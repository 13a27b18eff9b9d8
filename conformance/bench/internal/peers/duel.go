package peers

import (
	"context"
	"errors"
	"fmt"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/scenario"
)

// rivals are those that row 3 speaks of.
var rivals = []struct {
	name  string
	least float64 // times as many pairs per second are to be ours
}{{etcdName, 20}, {zookeeperName, 20}, {redisName, 1}}

// duel is Holdfast and another system taking turns. Rounds say what each is good for; but a machine changes its speed
// from minute to minute, and only neighbours in time can be compared.
type duel struct {
	sides   [2]*contestant // ours and theirs
	callers [2]int
	turns   results.Turns
	why     string // there is no result
}

func newDuel(ours, theirs *contestant, callers func(*contestant) int) *duel {
	d := &duel{sides: [2]*contestant{ours, theirs}, callers: [2]int{callers(ours), callers(theirs)}}
	if len(ours.Pairs) == 0 || len(theirs.Pairs) == 0 {
		d.why = "not all of both were measured: " + ours.Why + theirs.Why
	}
	return d
}

// turn measures ours once more, between two times of theirs.
func (d *duel) turn(ctx context.Context, config Config) {
	if d.why != "" {
		return
	}
	side := func(i int) func() (results.Sample, error) {
		return func() (results.Sample, error) {
			c := d.sides[i]
			r, err := c.measure(ctx, config.Scale, work{callers: d.callers[i]})
			if errors.Is(err, errDouble) {
				c.leave(err)
			}
			config.Say("   %-12s %5d callers: %9s/s", c.Name, d.callers[i], results.Number(r.PerSecond))
			return results.Sample{PerSecond: r.PerSecond, P50: r.P50.Seconds() * 1000}, err
		}
	}
	if err := d.turns.Take(1, side(1), side(0)); err != nil {
		d.why = err.Error()
	}
}

// outcome is what came of a duel.
type outcome struct {
	results.Compared
	callers [2]int
	why     string
}

func (d *duel) outcome(by func(*results.Turns, int) results.Compared) outcome {
	for _, c := range d.sides {
		if c.out { // maybe in another duel
			return outcome{why: c.Why}
		}
	}
	if d.why != "" {
		return outcome{why: d.why}
	}
	return outcome{Compared: by(&d.turns, 0), callers: d.callers}
}

// duels has Holdfast take turns with each of the others, both with the number of callers that they did best with, and a
// single caller of it with one of etcd. Each round has all of these, so that a bad minute meets one turn of each.
func duels(ctx context.Context, config Config, contestants []*contestant, limit func() (float64, error)) {
	ours := find(contestants, results.Holdfast)
	best := func(c *contestant) int { return results.Best(c.Pairs).Callers }
	var all []*duel
	for _, theirs := range contestants {
		if theirs != ours {
			all = append(all, newDuel(ours, theirs, best))
		}
	}
	single := newDuel(ours, find(contestants, etcdName), func(*contestant) int { return 1 })
	var limits []float64
	for round := range config.rounds(duelRounds) {
		config.Say("== in turns, round %d of %d", round+1, config.rounds(duelRounds))
		for _, d := range all {
			d.turn(ctx, config)
		}
		single.turn(ctx, config)
		if pairs, err := limit(); err == nil {
			limits = append(limits, pairs)
		} else {
			config.Say("   without a limit: %v", err)
		}
	}
	pairs := map[string]outcome{}
	for _, d := range all {
		theirs, o := d.sides[1], d.outcome((*results.Turns).Rates)
		pairs[theirs.Name] = o
		if o.why != "" {
			config.Run.Parts = append(config.Run.Parts, results.Part{Name: "turns with " + theirs.Name, Error: o.why})
			continue
		}
		theirs.InTurns = &o.Compared
	}
	judge(config.Run, pairs, single.outcome((*results.Turns).Times), limits)
}

const leftOut = " was left out"

// find gives the system of a name, or one that has done nothing.
func find(contestants []*contestant, name string) *contestant {
	for _, c := range contestants {
		if c.Name == name {
			return c
		}
	}
	return &contestant{Peer: results.Peer{Name: name, Why: name + leftOut}}
}

// judge says what the duels mean for row 3, and for what row 4 says of etcd. Limits are pairs per second of the bare libraries.
func judge(run *results.Run, pairs map[string]outcome, single outcome, limits []float64) {
	const command = "make bench-peers"
	for _, r := range rivals {
		target := scenario.Target{Row: 3, What: "pairs per second / " + r.name, Text: fmt.Sprintf(">= %g", r.least),
			Unit: "x", Least: r.least, Command: command}
		d, fought := pairs[r.name]
		if !fought {
			d.why = r.name + leftOut
		}
		if d.why != "" {
			run.Add(target.Unmeasured(d.why))
			continue
		}
		if len(limits) > 0 {
			target.Bare = &results.Bare{Value: results.Median(limits...) / d.Theirs, Of: bareAbout}
		}
		run.Add(target.Compare(d.Compared, fmt.Sprintf("%s/s (%d callers) / %s/s (%d callers), in turns",
			results.Number(d.Ours), d.callers[0], results.Number(d.Theirs), d.callers[1])))
	}
	target := scenario.Target{Row: 4, What: "acquire P50 / that of etcd, one caller", Text: "< 1", Unit: "x", Most: 1, Command: command}
	if single.why != "" {
		run.Add(target.Unmeasured(single.why))
		return
	}
	run.Add(target.Compare(single.Compared, fmt.Sprintf("%s ms / %s ms, in turns", results.Number(single.Ours), results.Number(single.Theirs))))
}
