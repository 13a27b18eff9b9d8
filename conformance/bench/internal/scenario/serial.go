package scenario

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/bare"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/generator"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

const (
	whatOne   = "acquire P50 / bare Raft entry P50"
	whatOrder = "grants whose order was that of the queue"
)

// The speed of a shared machine changes within a second, so rounds are short and many. A crowd needs seconds to come
// together, and has rounds of its own.
const (
	crowd      = 1000
	shortRound = 300 * time.Millisecond
	crowdRound = time.Second
)

var fewClients = []int{2, 16, 64}

func roundOf(clients int) time.Duration {
	if clients == crowd {
		return crowdRound
	}
	return shortRound
}

func whatHot(clients int) string {
	return fmt.Sprintf("hand-offs / bare serial commits, %d clients", clients)
}

func hotLoad(clients int) []string {
	return []string{"hot", "--locks", "1", "--clients", strconv.Itoa(clients), "--outstanding", "1"}
}

// serial is rows 4 and 5: one commit after the other, taken in turns with the bare Raft library. How long the disk takes
// for one changes with whatever else it has to do, by the minute, so this scenario has several places in a run, and each
// time adds rounds to those before.
func serial() Scenario {
	targets := []Target{{Row: 4, What: whatOne, Text: "<= 1.25", Unit: "x", Most: 1.25,
		Command: generator.Command("one", "--duration", shortRound.String())}}
	for _, n := range append(slices.Clone(fewClients), crowd) {
		targets = append(targets, Target{Row: 5, What: whatHot(n), Text: ">= 0.8", Unit: "x", Least: 0.8,
			Command: generator.Command(append(hotLoad(n), "--duration", roundOf(n).String())...)})
	}
	targets = append(targets, Target{Row: 5, What: whatOrder, Text: "all: exactly FIFO", Unit: "", Least: 1,
		Command: "the same; the generator compares each grant with the queue"})
	var taken serialTurns
	var broken error // once, and there is no figure: it may be that an order was wrong
	return Scenario{Name: "serial", About: "one client, and clients that queue for one lock, and one bare Raft entry, in turns",
		Quick: true, Again: true, Targets: targets,
		run: func(ctx context.Context, s *stage) (err error) {
			if broken != nil {
				return broken
			}
			defer func() { broken = err }()
			g, raft, stop, err := s.besideRaft(ctx, bare.Database)
			if err != nil {
				return err
			}
			defer stop()
			journal, err := s.bareRaft(ctx, bare.Journal)
			if err != nil {
				return err
			}
			if err := taken.more(ctx, s, g, raft, journal); err != nil {
				return err
			}
			taken.judge(s)
			return nil
		}}
}

// serialTurns is the rounds of rows 4 and 5 so far.
type serialTurns struct {
	few     results.Turns // one client alone, fewClients, and the bare library with a journal like ours
	crowd   results.Turns
	inOrder int64 // grants; one that is not is an error of load
}

func (t *serialTurns) more(ctx context.Context, s *stage, g *generator.Generator, raft, journal *bare.Raft) error {
	const warmUp = 100 * time.Millisecond
	type measure = func() (results.Sample, error)
	commits := func(raft *bare.Raft, d time.Duration) measure {
		return func() (results.Sample, error) {
			r, err := raft.Measure(ctx, entryBytes, d)
			return results.Sample{PerSecond: r.PerSecond, P50: r.P50MS}, err
		}
	}
	handOffs := func(clients int) measure {
		return func() (results.Sample, error) {
			queueing := time.Duration(clients) * time.Millisecond // until all stand in the queue
			r, err := s.load(ctx, g, warmUp+queueing, roundOf(clients), hotLoad(clients)...)
			if err != nil {
				return results.Sample{}, err
			}
			t.inOrder += r.Checks.FIFOGrants
			return results.Sample{PerSecond: r.Hot.HandoffsPerSecond, P50: r.Acquire.P50 / 1000}, nil
		}
	}
	few := []measure{func() (results.Sample, error) {
		r, err := s.load(ctx, g, warmUp, shortRound, "one")
		if err != nil {
			return results.Sample{}, err
		}
		return results.Sample{PerSecond: r.OperationsPerSecond, P50: r.Acquire.P50 / 1000}, nil
	}}
	for _, n := range fewClients {
		few = append(few, handOffs(n))
	}
	few = append(few, commits(journal, shortRound))
	if err := t.few.Take(s.count(8), commits(raft, shortRound), few...); err != nil || s.Quick {
		return err
	}
	return t.crowd.Take(s.count(5), commits(raft, crowdRound), handOffs(crowd))
}

func (t *serialTurns) judge(s *stage) {
	few := t.few.Quiet()
	one, journal := few.Times(0), len(fewClients)+1
	const likeOurs = "; %s against a bare entry with a journal like ours"
	s.ratio(whatOne, one, "%s ms / %s ms"+likeOurs, results.Number(one.Ours), results.Number(one.Theirs),
		results.Number(one.Ratio/few.Times(journal).Ratio))
	bar, limit := results.Line{Name: "Holdfast"}, results.Line{Name: "bare Raft, serial"}
	hot := func(n int, turns *results.Turns, i int) {
		c, waited := turns.Rates(i), turns.Times(i)
		s.ratio(whatHot(n), c, "%s/s / %s/s; acquire P50 %s ms"+likeOurs, results.Number(c.Ours), results.Number(c.Theirs),
			results.Number(waited.Ours), results.Number(c.Ratio/few.Rates(journal).Ratio))
		label := fmt.Sprintf("%d clients", n)
		bar.Labels, bar.Y = append(bar.Labels, label), append(bar.Y, c.Ours)
		limit.Labels, limit.Y = append(limit.Labels, label), append(limit.Y, c.Theirs)
	}
	for i, n := range fewClients {
		hot(n, few, i+1)
	}
	if !s.Quick {
		hot(crowd, t.crowd.Quiet(), 0)
	}
	s.got(whatOrder, float64(t.inOrder), "")
	s.Run.Draw(results.Plot{Name: "hot-lock", Title: "One lock for all: hand-offs per second", Y: "/s", Bars: true,
		Lines: []results.Line{bar, limit}})
}
