package scenario

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/baseline"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/generator"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

// hotLocks must match the default of `holdfast bench many-hot --locks`.
const (
	hotLocks   = 1000
	hotCallers = 10 * hotLocks
)

// hotClients lists the client counts to spread the callers over. More clients mean smaller batches
// of requests and events, and therefore a higher cost per hand-off.
var hotClients = []int{10, 50}

func metricManyHot(clients int) string { return fmt.Sprintf("Hand-offs, %d clients", clients) }

func manyHotLoad(clients int) []string {
	return []string{"many-hot", "--clients", strconv.Itoa(clients), "--outstanding", strconv.Itoa(hotCallers / clients)}
}

func watchAllLoad() []string {
	return append(manyHotLoad(hotClients[0]), "--watch", strconv.Itoa(hotLocks))
}

// manyHot measures hand-offs on many contended locks. A hand-off consists of a release, the event
// that wakes the next waiter, and the acquire with which the previous holder rejoins the queue.
func manyHot() Scenario {
	var metrics []Metric
	for _, n := range hotClients {
		metrics = append(metrics, Metric{Name: metricManyHot(n), Unit: "/s",
			Command: generator.Command(append(manyHotLoad(n), "--duration", "10s")...)})
	}
	metrics = append(metrics, Metric{Name: metricFIFO,
		Command: generator.Command(append(watchAllLoad(), "--duration", "3s")...)})
	return Scenario{Name: "many-hot", Description: "1,000 contended locks with 10 waiters each", Metrics: metrics,
		run: func(ctx context.Context, s *runner) error {
			for _, n := range hotClients {
				if err := s.handOffs(ctx, n); err != nil {
					return err
				}
			}
			return s.verifyAllQueues(ctx)
		}}
}

// verifyAllQueues checks FIFO order on every lock in a separate run. Watching all locks costs a
// third of the throughput, so the timed runs watch only one.
func (s *runner) verifyAllQueues(ctx context.Context) error {
	_, g, stop, err := s.startCluster(ctx)
	if err != nil {
		return err
	}
	defer stop()
	r, err := s.runLoad(ctx, g, s.duration(time.Second), s.duration(3*time.Second), watchAllLoad()...)
	if err != nil {
		return err
	}
	return s.recordFIFO(r.Checks.FIFOGrants, fmt.Sprintf("all %d queues, in a separate run", hotLocks))
}

// recordFIFO records the number of grants whose order was verified. Zero is an error, because it
// means that the generator's check did not run.
func (s *runner) recordFIFO(grants int64, note string) error {
	if grants == 0 {
		return errors.New("no grants were checked for FIFO order")
	}
	s.record(metricFIFO, float64(grants), "%s", note)
	return nil
}

// handOffs measures hand-off throughput on a fresh cluster.
func (s *runner) handOffs(ctx context.Context, clients int) error {
	g, raft, stop, err := s.startWithBaseline(ctx, baseline.WAL)
	if err != nil {
		return err
	}
	defer stop()
	var r *generator.Report
	c, err := results.CompareThroughput(1, func() (_ float64, err error) {
		if r, err = s.runLoad(ctx, g, s.duration(4*time.Second), s.duration(10*time.Second), manyHotLoad(clients)...); err != nil {
			return 0, err
		}
		return r.Hot.HandoffsPerSecond, nil
	}, func() (float64, error) {
		r, err := raft.HandOffs(ctx, clients, hotCallers/clients, hotLocks, s.duration(time.Second), s.duration(5*time.Second))
		return r.PerSecond, err
	})
	if err != nil {
		return err
	}
	name := metricManyHot(clients)
	s.setBaseline(name, c.Reference, "%s, fixed hand-off order", raftBaseline)
	s.record(name, c.Subject, "%s of baseline; acquire P50 %s ms, P99 %s ms",
		results.Number(c.Ratio), results.Number(r.Acquire.P50/1000), results.Number(r.Acquire.P99/1000))
	return nil
}
