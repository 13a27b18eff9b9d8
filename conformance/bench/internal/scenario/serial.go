package scenario

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/baseline"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/generator"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

const (
	metricSingleCaller = "Acquire P50 relative to a Raft commit, one caller"
	metricFIFO         = "Grants verified to be in FIFO order"
)

// Rounds are short because the speed of a shared machine varies from second to second. The
// 1,000-client case needs longer to fill its queue, so it is measured separately.
const (
	manyClients = 1000
	shortRound  = 300 * time.Millisecond
	longRound   = time.Second
)

var fewClients = []int{2, 16, 64}

func roundDuration(clients int) time.Duration {
	if clients == manyClients {
		return longRound
	}
	return shortRound
}

func metricHot(clients int) string {
	return fmt.Sprintf("Hand-off rate relative to serial Raft commits, %d clients", clients)
}

func hotLoad(clients int) []string {
	return []string{"hot", "--locks", "1", "--clients", strconv.Itoa(clients), "--outstanding", "1"}
}

// serial compares workloads that commit one entry at a time (a single caller, and a single
// contended lock) with serial commits of the Raft baseline. Disk latency drifts over minutes, so
// the scenario is repeated during a run and accumulates rounds.
func serial() Scenario {
	metrics := []Metric{{Name: metricSingleCaller, Unit: "x",
		Command: generator.Command("one", "--duration", shortRound.String())}}
	for _, n := range append(slices.Clone(fewClients), manyClients) {
		metrics = append(metrics, Metric{Name: metricHot(n), Unit: "x",
			Command: generator.Command(append(hotLoad(n), "--duration", roundDuration(n).String())...)})
	}
	metrics = append(metrics, Metric{Name: metricFIFO,
		Command: "holdfast bench hot --locks 1"})
	var samples serialSamples
	var firstErr error // sticky, so that a later repetition cannot hide a FIFO violation
	return Scenario{Name: "serial", Description: "one caller and one contended lock, compared with serial Raft commits",
		Quick: true, Repeated: true, Metrics: metrics,
		run: func(ctx context.Context, s *runner) (err error) {
			if firstErr != nil {
				return firstErr
			}
			defer func() { firstErr = err }()
			g, raft, stop, err := s.startWithBaseline(ctx, baseline.BoltDB)
			if err != nil {
				return err
			}
			defer stop()
			wal, err := s.startBaseline(ctx, baseline.WAL)
			if err != nil {
				return err
			}
			if err := samples.measure(ctx, s, g, raft, wal); err != nil {
				return err
			}
			return samples.record(s)
		}}
}

// serialSamples accumulates rounds across repetitions. The reference is Raft on raft-boltdb.
type serialSamples struct {
	few        results.Interleaved // subjects: one caller, each of fewClients, and Raft on a WAL
	many       results.Interleaved
	fifoGrants int64 // grants verified to be in FIFO order
}

func (t *serialSamples) measure(ctx context.Context, s *runner, g *generator.Generator, raft, wal *baseline.Raft) error {
	const warmUp = 100 * time.Millisecond
	type measure = func() (results.Sample, error)
	commits := func(raft *baseline.Raft, d time.Duration) measure {
		return func() (results.Sample, error) {
			r, err := raft.Measure(ctx, entryBytes, d)
			return results.Sample{PerSecond: r.PerSecond, P50: r.P50MS}, err
		}
	}
	handOffs := func(clients int) measure {
		return func() (results.Sample, error) {
			queueing := time.Duration(clients) * time.Millisecond // time for all clients to join the queue
			r, err := s.runLoad(ctx, g, warmUp+queueing, roundDuration(clients), hotLoad(clients)...)
			if err != nil {
				return results.Sample{}, err
			}
			t.fifoGrants += r.Checks.FIFOGrants
			return results.Sample{PerSecond: r.Hot.HandoffsPerSecond, P50: r.Acquire.P50 / 1000}, nil
		}
	}
	few := []measure{func() (results.Sample, error) {
		r, err := s.runLoad(ctx, g, warmUp, shortRound, "one")
		if err != nil {
			return results.Sample{}, err
		}
		return results.Sample{PerSecond: r.OperationsPerSecond, P50: r.Acquire.P50 / 1000}, nil
	}}
	for _, n := range fewClients {
		few = append(few, handOffs(n))
	}
	few = append(few, commits(wal, shortRound))
	if err := t.few.Measure(s.count(8), commits(raft, shortRound), few...); err != nil || s.Quick {
		return err
	}
	return t.many.Measure(s.count(5), commits(raft, longRound), handOffs(manyClients))
}

func (t *serialSamples) record(s *runner) error {
	few := t.few.WithoutSlowRounds()
	one, wal := few.Latency(0), len(fewClients)+1
	const walNote = "; %s× relative to Raft with a WAL"
	s.recordRatio(metricSingleCaller, one, "%s ms vs. %s ms"+walNote, results.Number(one.Subject), results.Number(one.Reference),
		results.Number(one.Ratio/few.Latency(wal).Ratio))
	bar, reference := results.Series{Name: "Holdfast"}, results.Series{Name: "Serial Raft commits"}
	hot := func(n int, samples *results.Interleaved, i int) {
		c, waited := samples.Throughput(i), samples.Latency(i)
		s.recordRatio(metricHot(n), c, "%s/s vs. %s/s; acquire P50 %s ms"+walNote, results.Number(c.Subject), results.Number(c.Reference),
			results.Number(waited.Subject), results.Number(c.Ratio/few.Throughput(wal).Ratio))
		label := fmt.Sprintf("%d clients", n)
		bar.Labels, bar.Y = append(bar.Labels, label), append(bar.Y, c.Subject)
		reference.Labels, reference.Y = append(reference.Labels, label), append(reference.Y, c.Reference)
	}
	for i, n := range fewClients {
		hot(n, few, i+1)
	}
	if !s.Quick {
		hot(manyClients, t.many.WithoutSlowRounds(), 0)
	}
	s.Run.AddPlots(results.Plot{Name: "hot-lock", Title: "Hand-offs per second on one contended lock", Y: "/s", Bars: true,
		Series: []results.Series{bar, reference}})
	return s.recordFIFO(t.fifoGrants, "")
}
