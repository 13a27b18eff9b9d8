package suite

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"runtime"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/catalog"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/system"
)

// slowClose is the number of held locks from which a close has one round, because acquiring them takes seconds.
const slowClose = 10_000

// backlogTime lets the server remove the grants of a closed session (HF-2.3a). A leaked lock would outlast it.
const backlogTime = time.Second

// maxFloorCallers keeps plain HTTP, which has no retries here, from being refused by overload control.
const maxFloorCallers = 32

var errNothingSelected = errors.New("-interfaces and -operations select nothing (hint: see conformance/bench/README.md)")

// backends are the running systems of the interfaces section.
type backends struct {
	holdfast *system.Holdfast
	clusters map[catalog.Backend]system.System // the one that keeps a backend's locks
}

// interfaces measures each operation through each interface that has it. X is the operation's size.
func (s *Suite) interfaces(ctx context.Context) error {
	operations := slices.DeleteFunc(slices.Clone(catalog.Operations), func(o catalog.Operation) bool { return !s.Operations.MatchString(o.Name) })
	b := backends{&system.Holdfast{}, map[catalog.Backend]system.System{}}
	var workers []workerProcess
	defer func() {
		killWorkers(workers)
		for _, cluster := range b.clusters {
			if cluster != s.zookeeper {
				cluster.Kill()
			}
		}
	}()
	for _, i := range catalog.Interfaces {
		if !s.Interfaces.MatchString(i.Name) || !slices.ContainsFunc(operations, func(o catalog.Operation) bool { return i.Has(o.Name) }) {
			continue
		}
		endpoints, err := s.endpoints(ctx, b, i.Backend)
		if err != nil {
			return err
		}
		w, err := s.startWorker(i, endpoints)
		if err != nil {
			return err
		}
		workers = append(workers, w)
	}
	if len(workers) == 0 {
		return errNothingSelected
	}
	for _, w := range workers {
		for _, callers := range sized(s, []int{32, 1}, []int{1}) {
			if _, err := w.call(ctx, catalog.Lock, callers, sized(s, w.WarmUp()/2, 0), s.uniqueName()); err != nil {
				return err
			}
		}
	}
	for _, operation := range operations {
		for _, size := range sized(s, operation.Sizes, operation.Sizes[:1]) {
			able := slices.DeleteFunc(slices.Clone(workers), func(w workerProcess) bool {
				return !w.Has(operation.Name) || w.Role == catalog.Floor && operation.Name == catalog.Lock && size > maxFloorCallers
			})
			if err := s.measureOperation(ctx, b, able, operation.Name, size); err != nil {
				return err
			}
		}
	}
	return nil
}

// endpoints starts a backend if it is not running. Clients that do not look for the leader get only its address.
func (s *Suite) endpoints(ctx context.Context, b backends, backend catalog.Backend) ([]string, error) {
	if b.clusters[backend] == nil {
		if err := s.startBackend(ctx, b, backend); err != nil {
			return nil, err
		}
	}
	cluster := b.clusters[backend]
	s.recordVersion(cluster)
	switch backend {
	case catalog.Holdfast:
		return cluster.Addresses(), nil
	case catalog.Proxy:
		proxy, err := b.holdfast.StartRedisProxy(ctx)
		if err != nil {
			return nil, err
		}
		return proxy.Addresses(), nil
	}
	leader, err := cluster.Leader(ctx)
	return cluster.Addresses()[leader : leader+1], err
}

func (s *Suite) startBackend(ctx context.Context, b backends, backend catalog.Backend) error {
	if backend == catalog.ZooKeeper {
		err := s.warmZooKeeper(ctx)
		if err == nil {
			b.clusters[backend] = s.zookeeper
		}
		return err
	}
	dir, err := os.MkdirTemp(s.Dir, "")
	if err != nil {
		return err
	}
	if backend == catalog.Etcd {
		b.clusters[backend] = &system.Etcd{}
	} else {
		b.clusters[catalog.Holdfast], b.clusters[catalog.HoldfastLeader], b.clusters[catalog.Proxy] = b.holdfast, b.holdfast, b.holdfast
	}
	return b.clusters[backend].Start(ctx, dir)
}

// measureOperation lets the workers take turns. It fails if a lock is still held in Holdfast afterwards.
func (s *Suite) measureOperation(ctx context.Context, b backends, workers []workerProcess, operation string, size int) error {
	rounds, window, listed := s.Rounds, s.Window/8, s.uniqueName()
	var filled []system.System
	var holders []system.Client
	switch {
	case operation == catalog.Lock:
		window = s.Window / 3
	case operation == catalog.Close && size >= slowClose:
		rounds = 1
	case operation == catalog.List:
		for _, w := range workers {
			if cluster := b.clusters[w.Backend]; !slices.Contains(filled, cluster) {
				holder, err := holdBelow(ctx, cluster, listed, size)
				if err != nil {
					return err
				}
				filled, holders = append(filled, cluster), append(holders, holder)
			}
		}
	}
	warm := map[string]bool{}
	err := alternate(rounds, workers, func(w workerProcess) error {
		name := listed
		if operation != catalog.List {
			name = s.uniqueName()
		}
		// A JIT compiler gets one unmeasured sample, unless that takes seconds to prepare.
		if !warm[w.Name] && w.WarmUp() > 0 && size < slowClose && !s.Smoke {
			warm[w.Name] = true
			if _, err := w.call(ctx, operation, size, window, name); err != nil {
				return err
			}
		}
		r, err := w.call(ctx, operation, size, window, name)
		if err != nil {
			return err
		}
		values := results.Values{results.StepTime: micros(r.elapsed) / float64(r.steps), results.StepCPU: micros(r.cpu) / float64(r.steps)}
		s.section.AddOperation(operation, w.Name, size, values)
		log.Printf("%-20s %-9s %5d %v", w.Name, operation, size, values)
		return nil
	})
	combine(holders).Close()
	if err != nil || b.clusters[catalog.Holdfast] == nil {
		return err
	}
	held, err := b.holdfast.CountHeld(ctx)
	for deadline := time.Now().Add(backlogTime); held > 0 && time.Now().Before(deadline); {
		held, err = b.holdfast.CountHeld(ctx)
	}
	if held > 0 {
		return fmt.Errorf("%d locks are still held after %s %d", held, operation, size)
	}
	return err
}

func micros(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }

// holdBelow acquires locks below prefix, until the client is closed.
func holdBelow(ctx context.Context, cluster system.System, prefix string, locks int) (system.Client, error) {
	leader, err := cluster.Leader(ctx)
	if err != nil {
		return system.Client{}, err
	}
	client, err := cluster.Connect(ctx, leader, 64)
	if err != nil {
		return system.Client{}, err
	}
	releases := make([]load.Release, locks)
	return system.Client{Close: func() {
		client.Close()
		runtime.KeepAlive(releases) // the SDK gives up locks whose handles are collected
	}}, hold(ctx, client.Callers, prefix+"/", releases, 0)
}
