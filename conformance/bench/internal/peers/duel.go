package peers

import (
	"context"
	"errors"
	"fmt"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/bare"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/scenario"
)

// rivals are those that row 3 speaks of.
var rivals = []struct {
	name  string
	least float64 // times as many pairs per second are to be ours
}{{etcdName, 20}, {zookeeperName, 20}, {redisName, 1}}

// duel is what came of Holdfast and another system taking turns. Rounds say what each is good for; but a machine
// changes its speed from minute to minute, and only neighbours in time can be compared.
type duel struct {
	results.Compared
	callers [2]int  // ours and theirs
	bare    float64 // what the bare libraries do / what they do
	why     string  // there is no result
}

// duels has Holdfast take turns with each rival, both with the number of callers that they did best with.
func duels(ctx context.Context, config Config, contestants []*contestant, raft *bare.Raft) map[string]duel {
	ours, fought := find(contestants, results.Holdfast), map[string]duel{}
	for _, r := range rivals {
		theirs := find(contestants, r.name)
		var limits []float64
		d := fight(ctx, config, ours, theirs, [2]int{results.Best(ours.Pairs).Callers, results.Best(theirs.Pairs).Callers},
			func(r load.Result) float64 { return r.PerSecond }, func() error {
				limit, err := barePairs(ctx, config, raft)
				limits = append(limits, limit)
				return err
			})
		d.bare = results.Median(limits...) / d.Theirs
		fought[r.name] = d
	}
	return fought
}

// alone has a single caller of Holdfast take turns with one of etcd, and compares the P50 of an acquire in ms.
func alone(ctx context.Context, config Config, contestants []*contestant) duel {
	return fight(ctx, config, find(contestants, results.Holdfast), find(contestants, etcdName), [2]int{1, 1},
		func(r load.Result) float64 { return r.P50.Seconds() * 1000 }, func() error { return nil })
}

func fight(ctx context.Context, config Config, ours, theirs *contestant, callers [2]int,
	value func(load.Result) float64, beside func() error) duel {
	if len(ours.Pairs) == 0 || len(theirs.Pairs) == 0 {
		return duel{why: "not all of both were measured: " + ours.Why + theirs.Why}
	}
	config.Say("== %s and %s, %d and %d callers, in turns", ours.Name, theirs.Name, callers[0], callers[1])
	side := func(c *contestant, callers int) (float64, error) {
		r, err := c.measure(ctx, config.Scale, work{callers: callers})
		if errors.Is(err, errDouble) {
			c.leave(err)
		}
		return value(r), err
	}
	c, err := results.InTurns(config.rounds(duelRounds), func() (float64, error) {
		err1 := beside()
		got, err2 := side(ours, callers[0])
		return got, errors.Join(err1, err2)
	}, func() (float64, error) { return side(theirs, callers[1]) })
	if err != nil {
		return duel{why: err.Error()}
	}
	config.Say("   %s / %s", results.Number(c.Ours), results.Number(c.Theirs))
	return duel{Compared: c, callers: callers}
}

// find gives the system of a name, or one that has done nothing.
func find(contestants []*contestant, name string) *contestant {
	for _, c := range contestants {
		if c.Name == name {
			return c
		}
	}
	return &contestant{Peer: results.Peer{Name: name, Why: name + " was left out"}}
}

// judge says what the duels mean for row 3, and for what row 4 says of etcd.
func judge(run *results.Run, pairs map[string]duel, single duel) {
	const command = "make bench-peers"
	for _, r := range rivals {
		target := scenario.Target{Row: 3, What: "pairs per second / " + r.name, Text: fmt.Sprintf(">= %g", r.least),
			Unit: "x", Least: r.least, Command: command}
		d := pairs[r.name]
		if d.why != "" {
			run.Add(target.Unmeasured(d.why))
			continue
		}
		target.Bare = &results.Bare{Value: d.bare, Of: bareAbout}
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
