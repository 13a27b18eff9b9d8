package suite

import (
	"context"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/catalog"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/system"
)

// trialsPerCluster is how often a cluster is reused before the next system has its turn.
const trialsPerCluster = 20

// fault is a way to lose the leader.
type fault struct {
	name   string
	metric results.Metric
}

var faults = []fault{{"kill", results.AfterKill}, {"silence", results.AfterSilence}}

// failover measures the time from the loss of the leader to the next grant. ZooKeeper is slow to restart, so it gets
// only the first turn.
func (s *Suite) failover(ctx context.Context) error {
	selected := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return !s.Operations.MatchString(f.name) })
	var sdks []catalog.Interface
	for _, i := range catalog.Interfaces {
		if i.Role == catalog.SDK && s.Interfaces.MatchString(sdkSeries(i)) {
			sdks = append(sdks, i)
		}
	}
	systems := slices.DeleteFunc([]string{results.Holdfast, results.Etcd, results.ZooKeeper}, func(series string) bool {
		return !s.Interfaces.MatchString(series) && (series != results.Holdfast || len(sdks) == 0)
	})
	if len(systems) == 0 || len(selected) == 0 {
		return errNothingSelected
	}
	for left := s.Trials; left > 0; left -= trialsPerCluster {
		if err := alternate(1, systems, func(series string) error {
			cluster := newSystem(series)
			var clients []catalog.Interface
			switch c := cluster.(type) {
			case *system.Holdfast:
				clients = sdks
			case *system.ZooKeeper:
				c.Tick = 200 * time.Millisecond // matches etcd's election timeout of 1 s
			}
			return s.with(ctx, cluster, func() error {
				return s.runTrials(ctx, series, cluster, clients, slices.Repeat(selected, min(left, trialsPerCluster)))
			})
		}); err != nil {
			return err
		}
		systems = slices.DeleteFunc(systems, func(series string) bool { return series == results.ZooKeeper })
		slices.Reverse(systems)
	}
	return nil
}

func sdkSeries(i catalog.Interface) string {
	return results.Holdfast + ", " + i.Language() + " " + i.Flavor()
}

func (s *Suite) runTrials(ctx context.Context, series string, cluster system.System, sdks []catalog.Interface, trials []fault) error {
	var workers []workerProcess
	defer func() { killWorkers(workers) }()
	for _, i := range sdks {
		w, err := s.startWorker(i, cluster.Addresses())
		if err != nil {
			return err
		}
		workers = append(workers, w)
		if _, err := w.call(ctx, catalog.Lock, 1, sized(s, i.WarmUp()/4, 0), s.uniqueName()); err != nil {
			return err
		}
	}
	for _, f := range trials {
		outages, err := s.failLeader(ctx, cluster, workers, f)
		if err != nil {
			return err
		}
		s.record(series, 0, results.Values{f.metric: outages[0].Seconds() * 1000})
		for i, w := range workers {
			s.record(sdkSeries(w.Interface), 0, results.Values{f.metric: outages[i+1].Seconds() * 1000})
		}
	}
	return nil
}

// failLeader returns the outage of the system's Go client, followed by those of the workers. Each trial has new
// clients, and ends with a restart of the failed node.
func (s *Suite) failLeader(ctx context.Context, cluster system.System, workers []workerProcess, f fault) ([]time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	leader, err := awaitLeader(ctx, cluster)
	if err != nil {
		return nil, err
	}
	nodes := cluster.Nodes()
	client, err := cluster.Connect(ctx, (leader+1)%len(nodes), 1)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	acquire, name := client.Callers[0], s.uniqueName()
	lockOnce := func(w workerProcess, window time.Duration) error {
		_, err := w.call(ctx, catalog.Lock, 1, window, name+w.Language()+w.Flavor())
		return err
	}
	if err := load.Each(len(workers), func(i int) error {
		if _, err := workers[i].call(ctx, catalog.Reconnect, 0, 0, name); err != nil {
			return err
		}
		return lockOnce(workers[i], s.Window/20)
	}); err != nil {
		return nil, err
	}
	// This also lets the node that the previous trial restarted catch up.
	for start := time.Now(); time.Since(start) < s.Window/2; {
		if err := acquire.Once(ctx, name); err != nil {
			return nil, err
		}
	}
	if leader, err = awaitLeader(ctx, cluster); err != nil {
		return nil, err
	}
	start := time.Now()
	if f.metric == results.AfterKill {
		nodes[leader].Kill()
	} else if err := nodes[leader].Freeze(); err != nil {
		return nil, err
	}
	// Signals are asynchronous, and a request that the old leader still served would end the measurement.
	if err := load.Sleep(ctx, 10*time.Millisecond); err != nil {
		return nil, err
	}
	outages := make([]time.Duration, 1+len(workers))
	if err := load.Each(len(outages), func(i int) (err error) {
		if i == 0 {
			_, err = load.FirstGrant(ctx, acquire, name+"-")
		} else {
			err = lockOnce(workers[i-1], 0)
		}
		outages[i] = time.Since(start)
		return err
	}); err != nil {
		return nil, err
	}
	return outages, cluster.Restart(ctx, leader)
}

// awaitLeader allows for another election after the previous trial's restart.
func awaitLeader(ctx context.Context, cluster system.System) (int, error) {
	for {
		leader, err := cluster.Leader(ctx)
		if err == nil || load.Sleep(ctx, 100*time.Millisecond) != nil {
			return leader, err
		}
	}
}
