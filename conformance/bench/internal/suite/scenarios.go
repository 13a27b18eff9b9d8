package suite

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/scenario"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/system"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// deadlock measures how fast cycles of up to 32 owners are resolved, with X owners in total.
func (s *Suite) deadlock(ctx context.Context) error {
	owners := sized(s, 1000, 20)
	return s.runScenario(ctx, results.Holdfast, owners, sized(s, 50, 4), func(_ context.Context, c scenarioCluster) (scenario.Scenario, error) {
		return scenario.Deadlock(c.clients, owners, sized(s, 32, 6)), nil
	})
}

// depth measures uncontended locks whose names have X segments.
func (s *Suite) depth(ctx context.Context) error {
	return alternate(1, sized(s, []int{1, 2, 3, 4, 5, 6, 7, 8}, []int{1, 8}), func(depth int) error {
		return s.runScenario(ctx, results.Holdfast, depth, 4, func(_ context.Context, c scenarioCluster) (scenario.Scenario, error) {
			return scenario.Depth(c.clients, 16, depth), nil
		})
	})
}

// transactions measures X concurrent transactions on a table with three rows for each of them.
func (s *Suite) transactions(ctx context.Context) error {
	const clients = 10
	return alternate(1, sized(s, []int{1000, 10_000}, []int{20}), func(owners int) error {
		return s.runScenario(ctx, results.Holdfast, owners, clients, func(ctx context.Context, c scenarioCluster) (scenario.Scenario, error) {
			return scenario.Transactions(ctx, c.clients, owners/clients, 3*owners, min(10/float64(owners), 0.1))
		})
	})
}

// turnover measures the replacement of locks while X locks are held.
func (s *Suite) turnover(ctx context.Context) error {
	return alternate(1, sized(s, []int{100_000, 1_000_000}, []int{2000}), func(locks int) error {
		return s.runScenario(ctx, results.Holdfast, locks, 16, func(ctx context.Context, c scenarioCluster) (scenario.Scenario, error) {
			return scenario.Turnover(ctx, c.clients, sized(s, 400, 4), locks)
		})
	})
}

// unary measures each protocol with X callers that do not use an SDK.
func (s *Suite) unary(ctx context.Context) error {
	callers := sized(s, 64, 4)
	return alternate(1, scenario.Protocols, func(protocol scenario.Protocol) error {
		return s.runScenario(ctx, protocol.Name, callers, 0, func(ctx context.Context, c scenarioCluster) (scenario.Scenario, error) {
			return scenario.Unary(ctx, c.leaderURL, protocol, callers)
		})
	})
}

// redisProxy compares X Redis clients behind a proxy with X callers of the HTTP API.
func (s *Suite) redisProxy(ctx context.Context) error {
	const proxied = "Redis proxy"
	callers, protocols := sized(s, 64, 4), scenario.Protocols
	return alternate(s.Rounds, []string{proxied, protocols[0].Name, protocols[1].Name}, func(series string) error {
		return s.runScenarioOnce(ctx, series, callers, 0, func(ctx context.Context, c scenarioCluster) (scenario.Scenario, error) {
			if i := slices.IndexFunc(protocols, func(p scenario.Protocol) bool { return p.Name == series }); i >= 0 {
				return scenario.Unary(ctx, c.leaderURL, protocols[i], callers)
			}
			proxy, err := c.system.StartRedisProxy(ctx)
			var prepared scenario.Scenario
			for i := 0; i < callers && err == nil; i++ {
				var client system.Client
				client, err = proxy.Connect(ctx, 0, 1)
				prepared.Callers = append(prepared.Callers, func(ctx context.Context, _ string) (load.Release, error) {
					return client.Callers[0](ctx, fmt.Sprint(system.Prefix, i))
				})
			}
			return prepared, err
		})
	})
}

// scenarioCluster is how a scenario reaches its cluster.
type scenarioCluster struct {
	system    *system.Holdfast
	clients   []*holdfast.Client
	leaderURL string
}

type prepareScenario func(context.Context, scenarioCluster) (scenario.Scenario, error)

// runScenario records one point, with a new open cluster in each round.
func (s *Suite) runScenario(ctx context.Context, series string, x, clients int, prepare prepareScenario) error {
	return alternate(s.Rounds, []string{series}, func(string) error { return s.runScenarioOnce(ctx, series, x, clients, prepare) })
}

func (s *Suite) runScenarioOnce(ctx context.Context, series string, x, clients int, prepare prepareScenario) error {
	h := &system.Holdfast{}
	return s.with(ctx, h, func() error {
		values, err := s.measureScenario(ctx, h, clients, prepare)
		if err == nil {
			s.record(series, x, values)
		}
		return err
	})
}

// measureScenario fails if an operation or a check fails, or if a lock is still held afterwards.
func (s *Suite) measureScenario(ctx context.Context, h *system.Holdfast, clients int, prepare prepareScenario) (results.Values, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*s.Window+stepTimeout)
	defer cancel()
	leader, err := h.Leader(ctx)
	if err != nil {
		return nil, err
	}
	cluster := scenarioCluster{system: h, leaderURL: h.URL(leader)}
	defer func() {
		for _, client := range cluster.clients {
			client.Close(ctx, holdfast.ReleaseLocks())
		}
	}()
	for range clients {
		client, err := h.NewClient()
		if err != nil {
			return nil, err
		}
		cluster.clients = append(cluster.clients, client)
	}
	prepared, err := prepare(ctx, cluster)
	if err != nil {
		return nil, err
	}
	r, err := load.Loop{
		Callers: prepared.Callers, Name: func(int) string { return "" }, WarmUp: s.Window / 4,
		Window: func() error { return load.Sleep(ctx, s.Window) },
	}.Run(ctx)
	if err := errors.Join(err, r.FirstError); err != nil {
		return nil, err
	}
	values := results.Values{
		results.Throughput: float64(r.Operations) / r.Elapsed.Seconds(),
		results.AcquireP50: r.Acquire.Millis(0.5), results.AcquireP99: r.Acquire.Millis(0.99), results.ReleaseP99: r.Release.Millis(0.99),
	}
	if prepared.Finish != nil {
		if err := prepared.Finish(ctx, values); err != nil {
			return nil, err
		}
	}
	held, err := h.CountHeld(ctx)
	if held > 0 {
		return nil, fmt.Errorf("%d locks are still held after the run", held)
	}
	return values, err
}
