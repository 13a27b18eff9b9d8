package scenario

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/baseline"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/cluster"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/generator"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

func clusterCPU(c *cluster.Cluster) (time.Duration, error) { return proc.TotalCPU(c.Processes()...) }

func (s *runner) startEcho(ctx context.Context) (*baseline.Echo, error) {
	return baseline.StartEcho(ctx, s.group, s.Self, filepath.Join(s.dir, "echo"))
}

const callersPerClient = 16

func unaryLoad(p baseline.Protocol) []string {
	return []string{"unary", "--protocol", string(p), "--clients", strconv.Itoa(unaryCallers / callersPerClient),
		"--outstanding", strconv.Itoa(callersPerClient)}
}

// unaryCallers is the concurrency used for both Holdfast and the echo server.
const unaryCallers = 256

var unaryProtocols = []baseline.Protocol{baseline.JSON, baseline.Connect, baseline.GRPC}

func echoLabel(p baseline.Protocol) string { return "Echo server, " + p.Description() }

// echoBaseline measures the echo server alone.
func echoBaseline() Scenario {
	return Scenario{Name: "echo", Description: "connect-go echo server baseline", run: func(ctx context.Context, s *runner) error {
		echo, err := s.startEcho(ctx)
		if err != nil {
			return err
		}
		for _, p := range unaryProtocols {
			r, err := echo.Measure(ctx, p, unaryCallers, false, s.duration(time.Second), s.duration(3*time.Second))
			if err != nil {
				return err
			}
			s.recordFigure(echoLabel(p), r.PerSecond, "calls/s")
		}
		return nil
	}}
}

// unaryCalls compares unbatched RPCs with the echo server for each protocol.
func unaryCalls() Scenario {
	name := func(p baseline.Protocol) string { return "Throughput relative to the echo server, " + string(p) }
	var metrics []Metric
	for _, p := range unaryProtocols {
		metrics = append(metrics, Metric{Name: name(p), Unit: "x",
			Command: generator.Command(append(unaryLoad(p), "--duration", "2s")...)})
	}
	return Scenario{Name: "unary", Description: "one RPC per operation, compared with an echo server", Quick: true, Metrics: metrics,
		run: func(ctx context.Context, s *runner) error {
			_, g, stop, err := s.startCluster(ctx)
			if err != nil {
				return err
			}
			defer stop()
			echo, err := s.startEcho(ctx)
			if err != nil {
				return err
			}
			protocols, rounds := unaryProtocols, 5
			if s.Quick {
				protocols, rounds = []baseline.Protocol{baseline.Connect}, 1
			}
			warmUp, d := s.duration(500*time.Millisecond), s.duration(2*time.Second)
			for _, p := range protocols {
				c, err := results.CompareThroughput(rounds, func() (float64, error) {
					r, err := s.runLoad(ctx, g, warmUp, d, unaryLoad(p)...)
					if err != nil {
						return 0, err
					}
					return r.Unary.CallsPerSecond, nil
				}, func() (float64, error) {
					r, err := echo.Measure(ctx, p, unaryCallers, false, warmUp, d)
					return r.PerSecond, err
				})
				if err != nil {
					return err
				}
				s.recordFigure(echoLabel(p), c.Reference, "calls/s")
				s.recordRatio(name(p), c, "%s/s vs. %s/s", results.Number(c.Subject), results.Number(c.Reference))
			}
			return nil
		}}
}

const (
	sessionCount      = 10_000
	filesPerSession   = 4    // descriptors per process for a session with its own connections
	sharedPairs       = 1000 // leaves spare descriptors for connections to other nodes
	metricSessions    = "Throughput relative to the echo server"
	metricIdle        = "CPU of all nodes with idle sessions (one core is 100%)"
	keepaliveInterval = 10 * time.Second // one third of the default TTL
)

// manySessions measures throughput and idle CPU usage with 10,000 connected sessions.
func manySessions() Scenario {
	clients := strconv.Itoa(sessionCount)
	return Scenario{Name: "sessions", Description: "10,000 connected sessions",
		Metrics: []Metric{
			{Name: metricSessions, Unit: "x",
				Command: generator.Command("sessions", "--clients", clients, "--ttl", "2m", "--duration", "12s")},
			{Name: metricIdle, Unit: "%",
				Command: generator.Command("sessions", "--idle", "--clients", clients, "--duration", "30s")},
		},
		run: func(ctx context.Context, s *runner) error {
			load, pairs, note, err := sessionLoad(s.count(sessionCount))
			if err != nil {
				return err
			}
			if note != "" {
				s.metric(metricSessions).Command += fmt.Sprint(" --connections ", pairs)
				s.metric(metricIdle).Command += fmt.Sprint(" --connections ", pairs)
			}
			echo, err := s.startEcho(ctx)
			if err != nil {
				return err
			}
			keepaliveCPU, err := echo.PeriodicCallCPU(ctx, baseline.ConnectHTTP2, s.count(sessionCount), pairs,
				keepaliveInterval, s.duration(10*time.Second))
			if err != nil {
				return err
			}
			s.setBaseline(metricIdle, 100*keepaliveCPU, "echo server at the same call rate")
			_, g, stop, err := s.startCluster(ctx)
			if err != nil {
				return err
			}
			defer stop()
			// Operations also renew their session. A long TTL keeps keepalives from dominating the
			// load on a machine where each operation takes seconds.
			busy := append(slices.Clone(load), "--ttl", "2m")
			raft, err := s.startBaseline(ctx, baseline.WAL)
			if err != nil {
				return err
			}
			var p50 []float64
			// At this heap size a GC cycle takes about a second, so each round must span several
			// cycles.
			c, err := results.CompareThroughput(4, func() (float64, error) {
				r, err := s.runLoad(ctx, g, s.duration(5*time.Second), s.duration(12*time.Second), busy...)
				if err != nil {
					return 0, err
				}
				p50 = append(p50, r.Acquire.P50/1000)
				return r.OperationsPerSecond, nil
			}, func() (float64, error) {
				r, err := echo.Measure(ctx, baseline.Connect, s.count(sessionCount), true, s.duration(2*time.Second), s.duration(7*time.Second))
				return r.PerSecond, err
			})
			if err != nil {
				return err
			}
			committed, err := raft.ClosedLoop(ctx, s.count(sessionCount), 1, s.duration(4*time.Second), s.duration(4*time.Second))
			if err != nil {
				return err
			}
			echo.Stop()
			raft.Stop()
			s.setBaseline(metricSessions, committed.PerSecond/c.Reference, "%s, same connection count", raftBaseline)
			s.recordFigure("Echo server, 10,000 connections, "+baseline.Connect.Description(), c.Reference, "calls/s")
			s.recordRatio(metricSessions, c, "%s/s vs. %s/s; acquire P50 %s ms%s", results.Number(c.Subject), results.Number(c.Reference),
				results.Number(results.Median(p50...)), note)
			stop()
			return s.idleSessions(ctx, load, note)
		}}
}

// sessionLoad returns the generator arguments. Each session gets its own connections if the open
// file limit allows it; otherwise connections are shared, and note explains this.
func sessionLoad(sessions int) (args []string, pairs int, note string, err error) {
	files, err := proc.RaiseFileLimit()
	if err != nil {
		return nil, 0, "", err
	}
	args = []string{"sessions", "--clients", strconv.Itoa(sessions)}
	switch {
	case files >= uint64(sessions)*filesPerSession:
		return args, sessions, "", nil
	case files >= 2*uint64(sessions):
		note = fmt.Sprintf("; open file limit %d, so events and keepalives share %d connection pairs",
			files, sharedPairs)
		return append(args, "--connections", strconv.Itoa(sharedPairs)), sharedPairs, note, nil
	}
	return nil, 0, "", fmt.Errorf("%d sessions need at least %d open files, but the limit is %d (ulimit -n)", sessions, 2*sessions, files)
}

// idleSessions measures the servers' CPU usage while sessions only send keepalives.
func (s *runner) idleSessions(ctx context.Context, load []string, note string) error {
	c, g, stop, err := s.startCluster(ctx)
	if err != nil {
		return err
	}
	defer stop()
	l, err := g.Start(append(slices.Clone(load), "--idle", "--warm-up", "0s", "--duration", "10m")...)
	if err != nil {
		return err
	}
	openCtx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	if _, err := l.WaitEvent(openCtx, "open"); err != nil {
		return err
	}
	if err := sleep(ctx, s.duration(5*time.Second)); err != nil {
		return err
	}
	d := s.duration(30 * time.Second) // one TTL, or three renewals per session
	before, err := clusterCPU(c)
	if err != nil {
		return err
	}
	if err := sleep(ctx, d); err != nil {
		return err
	}
	after, err := clusterCPU(c)
	if err != nil {
		return err
	}
	r, err := l.Stop(ctx)
	if err != nil {
		return err
	}
	if r.Sessions.Lost > 0 {
		return fmt.Errorf("%d sessions were lost", r.Sessions.Lost)
	}
	s.record(metricIdle, 100*(after-before).Seconds()/d.Seconds(), "over %v%s", d, note)
	return nil
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}
