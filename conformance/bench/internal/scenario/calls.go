package scenario

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/bare"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/cluster"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/generator"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

func procCPU(c *cluster.Cluster) (time.Duration, error) { return proc.CPUOf(c.Processes()...) }

func (s *stage) echo(ctx context.Context) (*bare.Echo, error) {
	return bare.StartEcho(ctx, s.group, s.Self, filepath.Join(s.dir, "echo"))
}

const callersPerClient = 16

func unaryLoad(p bare.Protocol) []string {
	return []string{"unary", "--protocol", string(p), "--clients", strconv.Itoa(unaryCallers / callersPerClient),
		"--outstanding", strconv.Itoa(callersPerClient)}
}

// unaryCallers is how many callers there are on each side of row 7.
const unaryCallers = 256

var unaryProtocols = []bare.Protocol{bare.JSON, bare.Connect, bare.GRPC}

func whatEcho(p bare.Protocol) string { return "empty echo, " + p.About() }

// emptyEcho is the other side of row 7 alone.
func emptyEcho() Scenario {
	return Scenario{Name: "echo", About: "what connect-go can do", run: func(ctx context.Context, s *stage) error {
		echo, err := s.echo(ctx)
		if err != nil {
			return err
		}
		for _, p := range unaryProtocols {
			r, err := echo.Measure(ctx, p, unaryCallers, false, s.time(time.Second), s.time(3*time.Second))
			if err != nil {
				return err
			}
			s.figure(whatEcho(p), r.PerSecond, "calls/s")
		}
		return nil
	}}
}

// unaryCalls is row 7, taken in turns with the empty echo.
func unaryCalls() Scenario {
	what := func(p bare.Protocol) string { return "calls / echo calls, " + string(p) }
	var targets []Target
	for _, p := range unaryProtocols {
		targets = append(targets, Target{Row: 7, What: what(p), Text: ">= 0.5", Unit: "x", Least: 0.5,
			Command: generator.Command(append(unaryLoad(p), "--duration", "2s")...)})
	}
	return Scenario{Name: "unary", About: "one call for each operation, and an empty echo, in turns", Quick: true, Targets: targets,
		run: func(ctx context.Context, s *stage) error {
			_, g, stop, err := s.cluster(ctx)
			if err != nil {
				return err
			}
			defer stop()
			echo, err := s.echo(ctx)
			if err != nil {
				return err
			}
			protocols, rounds := unaryProtocols, 5
			if s.Quick {
				protocols, rounds = []bare.Protocol{bare.Connect}, 1
			}
			warmUp, d := s.time(500*time.Millisecond), s.time(2*time.Second)
			for _, p := range protocols {
				c, err := results.InTurns(rounds, func() (float64, error) {
					r, err := s.load(ctx, g, warmUp, d, unaryLoad(p)...)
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
				s.figure(whatEcho(p), c.Theirs, "calls/s")
				s.ratio(what(p), c, "%s/s / %s/s", results.Number(c.Ours), results.Number(c.Theirs))
			}
			return nil
		}}
}

const (
	connected     = 10_000
	filesEach     = 4    // files that a session with connections of its own needs on one side
	sharedPairs   = 1000 // which leaves files for those who ask another node
	whatSessions  = "operations / echo calls at 10 K connections"
	whatIdle      = "CPU of three nodes, sessions idle"
	idleOfOneCore = 10
	renewEvery    = 10 * time.Second // a third of the ttl
)

// manySessions is row 8.
func manySessions() Scenario {
	clients := strconv.Itoa(connected)
	return Scenario{Name: "sessions", About: "ten thousand connected sessions",
		Targets: []Target{
			{Row: 8, What: whatSessions, Text: ">= 0.5", Unit: "x", Least: 0.5,
				Command: generator.Command("sessions", "--clients", clients, "--ttl", "2m", "--duration", "12s")},
			{Row: 8, What: whatIdle, Text: "<= 10 % of a core", Unit: "%", Most: idleOfOneCore,
				Command: generator.Command("sessions", "--idle", "--clients", clients, "--duration", "30s")},
		},
		run: func(ctx context.Context, s *stage) error {
			load, pairs, note, err := sessionLoad(s.count(connected))
			if err != nil {
				return err
			}
			if note != "" {
				s.target(whatSessions).Command += fmt.Sprint(" --connections ", pairs)
				s.target(whatIdle).Command += fmt.Sprint(" --connections ", pairs)
			}
			echo, err := s.echo(ctx)
			if err != nil {
				return err
			}
			renewed, err := echo.Rarely(ctx, bare.Connect2, s.count(connected), pairs, renewEvery, s.time(10*time.Second))
			if err != nil {
				return err
			}
			s.limit(whatIdle, 100*renewed, "CPU of an empty echo that is called as often as these sessions are renewed, "+
				"over as many connections")
			_, g, stop, err := s.cluster(ctx)
			if err != nil {
				return err
			}
			defer stop()
			// Operations renew their sessions too; with the usual ttl a machine that takes seconds for each would
			// be busy with renewals.
			busy := append(slices.Clone(load), "--ttl", "2m")
			raft, err := s.bareRaft(ctx, bare.Journal)
			if err != nil {
				return err
			}
			var p50 []float64
			// A collection of garbage takes a second here, and comes every few: a round must be long enough for several.
			c, err := results.InTurns(4, func() (float64, error) {
				r, err := s.load(ctx, g, s.time(5*time.Second), s.time(12*time.Second), busy...)
				if err != nil {
					return 0, err
				}
				p50 = append(p50, r.Acquire.P50/1000)
				return r.OperationsPerSecond, nil
			}, func() (float64, error) {
				r, err := echo.Measure(ctx, bare.Connect, s.count(connected), true, s.time(2*time.Second), s.time(7*time.Second))
				return r.PerSecond, err
			})
			if err != nil {
				return err
			}
			committed, err := raft.Callers(ctx, s.count(connected), 1, s.time(4*time.Second), s.time(4*time.Second))
			if err != nil {
				return err
			}
			echo.Stop()
			raft.Stop()
			s.limit(whatSessions, committed.PerSecond/c.Theirs, "%s, with as many connections", bareCallers)
			s.figure("empty echo, 10 K connections, "+bare.Connect.About(), c.Theirs, "calls/s")
			s.ratio(whatSessions, c, "%s/s / %s/s; acquire P50 %s ms%s", results.Number(c.Ours), results.Number(c.Theirs),
				results.Number(results.Median(p50...)), note)
			stop()
			return s.idleSessions(ctx, load, note)
		}}
}

// sessionLoad has all sessions with connections of their own, if that many files may be open.
func sessionLoad(sessions int) (args []string, pairs int, note string, err error) {
	files, err := proc.RaiseFiles()
	if err != nil {
		return nil, 0, "", err
	}
	args = []string{"sessions", "--clients", strconv.Itoa(sessions)}
	switch {
	case files >= uint64(sessions)*filesEach:
		return args, sessions, "", nil
	case files >= 2*uint64(sessions):
		note = fmt.Sprintf("; %d files may be open, so the connections for events and renewals are shared: %d pairs",
			files, sharedPairs)
		return append(args, "--connections", strconv.Itoa(sharedPairs)), sharedPairs, note, nil
	}
	return nil, 0, "", fmt.Errorf("%d sessions need %d open files at least, and %d are allowed (ulimit -n)", sessions, 2*sessions, files)
}

// idleSessions measures what sessions cost that do nothing but live.
func (s *stage) idleSessions(ctx context.Context, load []string, note string) error {
	c, g, stop, err := s.cluster(ctx)
	if err != nil {
		return err
	}
	defer stop()
	l, err := g.Start(append(slices.Clone(load), "--idle", "--warm-up", "0s", "--duration", "10m")...)
	if err != nil {
		return err
	}
	opening, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	if _, err := l.WaitEvent(opening, "open"); err != nil {
		return err
	}
	if err := sleep(ctx, s.time(5*time.Second)); err != nil {
		return err
	}
	d := s.time(30 * time.Second) // a time to live: each session is renewed three times
	before, err := procCPU(c)
	if err != nil {
		return err
	}
	if err := sleep(ctx, d); err != nil {
		return err
	}
	after, err := procCPU(c)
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
	s.got(whatIdle, 100*(after-before).Seconds()/d.Seconds(), "over %v%s", d, note)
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
