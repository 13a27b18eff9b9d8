package loadgen_test

import (
	"context"
	"fmt"
	"iter"
	"sync"
	"testing"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
	"github.com/holdfast-dev/holdfast/server/internal/dev/loadgen"
	"github.com/holdfast-dev/holdfast/server/internal/dev/ports"
	"github.com/holdfast-dev/holdfast/server/internal/hang"
)

// testConfig returns the configuration for a short run against urls.
func testConfig(s loadgen.Scenario, urls ...string) loadgen.Config {
	c := loadgen.Default(s)
	c.Clients, c.Outstanding, c.Duration, c.WarmUp = 4, 4, 500*time.Millisecond, 50*time.Millisecond
	c.Endpoints = urls
	c.Connect = func(opts ...holdfast.Option) (*holdfast.Client, error) {
		return holdfast.New(append(opts, holdfast.Endpoints(urls...))...)
	}
	return c
}

// runUntil reruns a scenario with longer durations until enough returns true. On a busy machine, a
// short run may complete no operations.
func runUntil(t *testing.T, c loadgen.Config, enough func(*loadgen.Report) bool) *loadgen.Report {
	t.Helper()
	for {
		r := mustRun(t, c)
		if enough(r) || t.Failed() || c.Duration > time.Minute {
			return r
		}
		c.Duration *= 4
	}
}

// mustRun runs a scenario and fails the test on any error or violation.
func mustRun(t *testing.T, c loadgen.Config) *loadgen.Report {
	t.Helper()
	r, err := loadgen.Run(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	if r.Checks.Violations != 0 || len(r.Errors) != 0 || r.Unfinished != 0 || r.Checks.LeftHeld != 0 || r.Checks.Lost != 0 {
		t.Errorf("checks %+v, errors %v (%s), %d unfinished", r.Checks, r.Errors, r.FirstError, r.Unfinished)
	}
	if r.Checks.Grants != r.Checks.Releases && c.AtEnd != loadgen.EndAbandon {
		t.Errorf("%d grants, %d releases", r.Checks.Grants, r.Checks.Releases)
	}
	return r
}

func TestScenarios(t *testing.T) {
	t.Parallel()
	steady := func(set func(*loadgen.Config)) func(*testing.T, loadgen.Config) {
		return func(t *testing.T, c loadgen.Config) {
			set(&c)
			r := runUntil(t, c, func(r *loadgen.Report) bool { return r.Operations > 0 && r.Acquire.Count > 0 })
			if r.Operations == 0 || r.Acquire.Count == 0 || r.Acquire.P50 == 0 || len(r.Series) == 0 ||
				r.Generator.CPUSeconds <= 0 {
				t.Errorf("report %+v", r)
			}
			if c.Rate > 0 && (r.Loop != "open" || r.StartDelay.Count != r.Acquire.Count) {
				t.Errorf("%s loop, %d started, %d acquired", r.Loop, r.StartDelay.Count, r.Acquire.Count)
			}
		}
	}
	for _, s := range []struct {
		name     string
		scenario loadgen.Scenario
		run      func(*testing.T, loadgen.Config)
	}{
		{"closed", loadgen.Uncontended, steady(func(*loadgen.Config) {})},
		{"open", loadgen.Uncontended, steady(func(c *loadgen.Config) { c.Rate = 200 })},
		{"shared connections", loadgen.Uncontended, steady(func(c *loadgen.Config) { c.Connections = 2 })},
		{"depth of one", loadgen.Uncontended, steady(func(c *loadgen.Config) { c.Depth = 1 })},
		{"one", loadgen.One, steady(func(c *loadgen.Config) { c.Clients, c.Outstanding = 1, 1 })},
		{"sessions", loadgen.Sessions, steady(func(c *loadgen.Config) { c.Clients, c.Outstanding = 40, 1 })},
		{"hot", loadgen.Hot, testHot}, {"many hot", loadgen.ManyHot, testManyHot}, {"idle", loadgen.Sessions, testIdle},
		{"hold", loadgen.Hold, testHold},
		{"failover", loadgen.Failover, testFailover},
		{"hold, interrupted", loadgen.Hold, testInterruptedFill},
	} {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			s.run(t, testConfig(s.scenario, holdfasttest.Start(t).URL()))
		})
	}
}

func testHot(t *testing.T, c loadgen.Config) {
	r := runUntil(t, c, func(r *loadgen.Report) bool { return r.Hot.Handoffs > 0 })
	if r.Hot.Handoffs == 0 || r.Checks.FIFONames != 1 || r.Checks.FIFOGrants != r.Checks.Grants {
		t.Errorf("hot %+v, checks %+v: the order of every grant must have been checked", r.Hot, r.Checks)
	}
}

func testManyHot(t *testing.T, c loadgen.Config) {
	c.Locks, c.Watch = 4, 2
	r := runUntil(t, c, func(r *loadgen.Report) bool {
		return r.Hot.Handoffs > 0 && r.Checks.FIFOGrants > 0 && r.Checks.FIFOGrants < r.Checks.Grants
	})
	if r.Hot.Handoffs == 0 || r.Checks.FIFONames != 2 || r.Checks.FIFOGrants == 0 || r.Checks.FIFOGrants >= r.Checks.Grants {
		t.Errorf("hot %+v, checks %+v", r.Hot, r.Checks)
	}
}

func testIdle(t *testing.T, c loadgen.Config) {
	c.Idle, c.Clients = true, 20
	if r := mustRun(t, c); !r.Sessions.Idle || r.Sessions.Lost != 0 || r.Operations != 0 || r.Seconds != 0.5 {
		t.Errorf("report %+v, sessions %+v", r, r.Sessions)
	}
}

func testHold(t *testing.T, c loadgen.Config) {
	c.Locks = 203
	observer, err := c.Connect()
	if err != nil {
		t.Fatal(err)
	}
	defer observer.Close(t.Context())
	held := 0
	c.Ready = func(ready loadgen.Ready) {
		if ready.Event != "held" || ready.Locks != 203 {
			t.Errorf("ready %+v", ready)
		}
		for lock, err := range observer.ListLocks(t.Context(), "") {
			if err != nil {
				t.Error(err)
			}
			if lock.HoldersTotal == 1 && !lock.Holders[0].Implied {
				held++
			}
		}
	}
	r := mustRun(t, c)
	if held != 203 || r.Checks.Grants != 203 || r.Hold.FillSeconds <= 0 || r.Hold.HeldSeconds < 0.5 || r.Hold.EndSeconds <= 0 {
		t.Errorf("%d were held, %d granted, hold %+v", held, r.Checks.Grants, r.Hold)
	}
}

// watchAll returns a function that yields the subsequent events of all locks.
func watchAll(t *testing.T, c loadgen.Config) (next func() holdfast.LockEvent) {
	observer, err := c.Connect()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	pull, stop := iter.Pull2(observer.WatchLocks(ctx, ""))
	t.Cleanup(func() { cancel(); stop(); _ = observer.Close(context.Background()) })
	next = func() holdfast.LockEvent {
		e, err, ok := pull()
		if err != nil || !ok {
			t.Fatal("event stream ended: ", err)
		}
		return e
	}
	next() // wait until the watch is established
	return next
}

// An interrupt during the fill phase must produce a partial report.
func testInterruptedFill(t *testing.T, c loadgen.Config) {
	c.Locks = 400_000
	next := watchAll(t, c)
	ctx, interrupt := context.WithCancel(t.Context())
	var run sync.WaitGroup
	defer run.Wait()
	defer interrupt()
	run.Go(func() {
		if r, err := loadgen.Run(ctx, c); err != nil || !r.Interrupted || r.FirstErr() != nil || r.Checks.Lost != 0 || r.Checks.Grants >= int64(c.Locks) {
			t.Errorf("%+v, %v", r, err)
		}
	})
	for e := next(); e.Kind != holdfast.EventGranted; {
		e = next()
	}
}

func testFailover(t *testing.T, c loadgen.Config) {
	completed := func(r *loadgen.Report) (sum uint32) {
		for _, n := range r.Failover.Completed {
			sum += n
		}
		return sum
	}
	r := runUntil(t, c, func(r *loadgen.Report) bool { return completed(r) > 0 })
	if buckets := len(r.Failover.Completed); buckets != int(r.Seconds*100)+1 || completed(r) == 0 {
		t.Errorf("%d buckets of 10 ms with %d operations in %g s", buckets, completed(r), r.Seconds)
	}
}

// A server restart must appear as a gap for all clients, without violations.
func TestFailoverRecordsGapOnRestart(t *testing.T) {
	t.Parallel()
	srv := holdfasttest.Start(t)
	c := testConfig(loadgen.Failover, srv.URL())
	c.Duration = time.Minute
	ctx, stop := context.WithCancel(t.Context())
	c.Progress = func(s loadgen.Second) {
		switch {
		case s.Second == 1:
			srv.Kill()
			srv.Restart()
		case s.Acquires > 0:
			stop()
		}
	}
	r, err := loadgen.Run(ctx, c)
	if err != nil {
		t.Fatal(err)
	}
	if r.Checks.Violations != 0 || !r.Interrupted || len(r.Failover.Gaps) == 0 {
		t.Fatalf("checks %+v, gaps %+v", r.Checks, r.Failover.Gaps)
	}
	longest := 0
	for _, g := range r.Failover.Gaps {
		longest = max(longest, g.Resumed)
	}
	if longest != c.Clients {
		t.Errorf("gaps %+v: want one that all clients saw", r.Failover.Gaps)
	}
}

func TestRunFailsIfServerIsUnreachable(t *testing.T) {
	t.Parallel()
	for _, s := range []loadgen.Scenario{loadgen.Uncontended, loadgen.Hold} {
		c := testConfig(s, "http://"+ports.For(t))
		c.Timeout = 50 * time.Millisecond
		connect := c.Connect
		c.Connect = func(opts ...holdfast.Option) (*holdfast.Client, error) {
			return connect(append(opts, holdfast.WithCallTimeout(time.Hour))...) // only c.Timeout can end the run
		}
		ctx := hang.Context(t)
		if r, err := loadgen.Run(ctx, c); err == nil || ctx.Err() != nil {
			t.Errorf("%s: report %+v and %v, want an error from the timeout", s, r, err)
		}
	}
}

func TestConfigValidation(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		scenario loadgen.Scenario
		set      func(*loadgen.Config)
		want     string
	}{
		{loadgen.Uncontended, func(c *loadgen.Config) { c.Clients = 0 }, "--clients must be at least 1"},
		{loadgen.Uncontended, func(c *loadgen.Config) { c.Duration = 0 }, "--duration must be positive"},
		{loadgen.Uncontended, func(c *loadgen.Config) { c.WarmUp = -1 }, "--warm-up must not be negative"},
		{loadgen.Uncontended, func(c *loadgen.Config) { c.Rate = -1 }, "--rate must not be negative"},
		{loadgen.Uncontended, func(c *loadgen.Config) { c.Depth = 9 }, "--depth must be between 1 and 8"},
		{loadgen.Uncontended, func(c *loadgen.Config) { c.Prefix = "" }, "--prefix must not be empty"},
		{loadgen.Hot, func(c *loadgen.Config) { c.Locks = 0 }, "--locks must be at least 1"},
		{loadgen.Hot, func(c *loadgen.Config) { c.Watch = -1 }, "--connections and --watch must not be negative"},
		{loadgen.Sessions, func(c *loadgen.Config) { c.Rate, c.Idle = 1, true }, "--rate is not supported in this scenario"},
		{loadgen.Hold, func(c *loadgen.Config) { c.AtEnd = "x" }, `--at-end "x": must be release or abandon`},
	} {
		config := loadgen.Default(c.scenario)
		if err := config.Validate(); err != nil {
			t.Errorf("%s: default configuration is invalid: %v", c.scenario, err)
		}
		c.set(&config)
		_, err := loadgen.Run(t.Context(), config)
		if got := fmt.Sprint(err); got != c.want {
			t.Errorf("%s: %q, want %q", c.scenario, got, c.want)
		}
	}
}
