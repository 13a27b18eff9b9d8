package loadgen

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// fakeServer grants every request after a fixed latency, and can be stalled.
type fakeServer struct {
	latency time.Duration
	token   atomic.Int64

	mu         sync.Mutex
	stallUntil time.Time // responses are delayed until this time
}

func (s *fakeServer) respond() {
	s.mu.Lock()
	until := time.Now().Add(s.latency)
	if until.Before(s.stallUntil) {
		until = s.stallUntil
	}
	s.mu.Unlock()
	time.Sleep(time.Until(until))
}

// fakeLock is a handle granted by fakeServer.
type fakeLock struct {
	lockStub
	s *fakeServer
}

func (l *fakeLock) Release(context.Context) error {
	l.s.respond()
	return nil
}

func (s *fakeServer) worker(violations *violationLog) func(client, number int) *worker {
	return func(client, _ int) *worker {
		return &worker{client: client, checker: &lockChecker{violations: violations}, acquire: func(context.Context) (handle, error) {
			s.respond()
			return &fakeLock{lockStub{token: s.token.Add(1)}, s}, nil
		}}
	}
}

// runFake runs a workload against s. Call it inside a synctest bubble.
func runFake(t *testing.T, c Config, s *fakeServer, prepare func(*runner)) *Report {
	t.Helper()
	violations := &violationLog{}
	rn := newRunner(t.Context(), c, violations, s.worker(violations))
	if prepare != nil {
		prepare(rn)
	}
	r := rn.run(t.Context())
	r.setViolations(violations)
	if r.Checks.Violations != 0 || r.Checks.Grants != r.Checks.Releases {
		t.Errorf("checks %+v", r.Checks)
	}
	return r
}

func TestClosedLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := Config{Clients: 3, Outstanding: 2, Duration: 10 * time.Second, WarmUp: time.Second}
		r := runFake(t, c, &fakeServer{latency: 5 * time.Millisecond}, nil)
		if r.PerSecond < 1190 || r.PerSecond > 1200 { // 6 workers at 5 ms per operation
			t.Errorf("%v operations/s, want 1200", r.PerSecond)
		}
		if r.Acquire.Min != 5000 || r.Release.Max > 5005 {
			t.Errorf("acquire %+v, release %+v, want 5 ms each", r.Acquire, r.Release)
		}
		if len(r.Series) != 10 || r.Series[3].Acquires < 590 || r.Loop != "closed" || r.Saturated {
			t.Errorf("report %+v", r)
		}
	})
}

// A one-second stall affects only the in-flight operations of a closed loop. An open loop must
// count it for every operation scheduled during the stall.
func TestOpenLoopAvoidsCoordinatedOmission(t *testing.T) {
	stalled := func(t *testing.T, rate float64) *Report {
		s := &fakeServer{latency: time.Millisecond}
		c := Config{Clients: 2, Outstanding: OpenLoopOutstanding, Rate: rate, Duration: 10 * time.Second}
		if rate == 0 {
			c.Outstanding = 1
		}
		return runFake(t, c, s, func(rn *runner) {
			time.AfterFunc(time.Until(rn.window.from.Add(4*time.Second)), func() {
				s.mu.Lock()
				s.stallUntil = time.Now().Add(time.Second)
				s.mu.Unlock()
			})
		})
	}
	synctest.Test(t, func(t *testing.T) {
		closed, open := stalled(t, 0), stalled(t, 2000)
		if p99 := closed.Acquire.P99; p99 > 2000 {
			t.Errorf("closed: p99 is %d us, want at most 2000 because a closed loop hides the stall", p99)
		}
		if p99, p90 := open.Acquire.P99, open.Acquire.P90; p99 < 880_000 || p90 < 1000 || p90 > 100_000 {
			t.Errorf("open: p90 %d us, p99 %d us, want a tenth of the arrivals to have waited up to a second", p90, p99)
		}
		if open.Acquire.Count != 10_000 || open.PerSecond < 1998 || open.Saturated {
			t.Errorf("open: %d acquires, %v operations/s, saturated: %v", open.Acquire.Count, open.PerSecond, open.SaturationReasons)
		}
	})
}

func TestOpenLoopReportsSaturation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// 4 workers at 10 ms per operation can complete 400 operations/s.
		c := Config{Clients: 2, Outstanding: 2, Rate: 4000, Duration: 10 * time.Second}
		r := runFake(t, c, &fakeServer{latency: 10 * time.Millisecond}, nil)
		if r.PerSecond < 390 || r.PerSecond > 410 || !r.Saturated {
			t.Errorf("%v operations/s, saturated: %v", r.PerSecond, r.Saturated)
		}
		reasons := strings.Join(r.SaturationReasons, "; ")
		for _, part := range []string{"of 4000 operations/s were completed", "operations never started", "p99 start delay is"} {
			if !strings.Contains(reasons, part) {
				t.Errorf("saturation reasons %q do not contain %q", reasons, part)
			}
		}
		// Of 20,000 arrivals, 200 per second start during the 10 s run and the 2 s backlogTimeout.
		if left := r.NotStarted; left < 17_500 || left > 17_700 {
			t.Errorf("%d arrivals were dropped, want about 17600", left)
		}
		if r.MaxBacklog < 17_900 || r.Acquire.P50 < 5_000_000 {
			t.Errorf("backlog %d, p50 %d us, want at least 17900 and 5 s", r.MaxBacklog, r.Acquire.P50)
		}
	})
}

func TestInterruptReturnsPartialReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3500*time.Millisecond)
		defer cancel()
		s, violations := &fakeServer{latency: time.Millisecond}, &violationLog{}
		c := Config{Clients: 1, Outstanding: 1, Duration: time.Hour, WarmUp: time.Second}
		r := newRunner(ctx, c, violations, s.worker(violations)).run(ctx)
		if !r.Interrupted || r.Seconds < 2.4 || r.Seconds > 2.5 || len(r.Series) != 3 || r.Acquire.Count < 1200 {
			t.Errorf("report %+v", r)
		}
		early, stop := context.WithCancel(t.Context())
		stop()
		if r := newRunner(early, c, violations, s.worker(violations)).run(early); !r.Interrupted || r.Seconds != 0 || r.Operations != 0 {
			t.Errorf("report of an interrupted warm-up %+v", r)
		}
	})
}

func TestDrainAbortsStuckOperations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		violations := &violationLog{}
		c := Config{Clients: 1, Outstanding: 3, Duration: time.Second}
		r := newRunner(t.Context(), c, violations, func(int, int) *worker {
			return &worker{checker: &lockChecker{violations: violations}, acquire: func(ctx context.Context) (handle, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			}}
		}).run(t.Context())
		if r.Unfinished != 3 || len(r.Errors) != 0 || r.Operations != 0 {
			t.Errorf("%d unfinished, errors %v", r.Unfinished, r.Errors)
		}
	})
}

func TestWorkerBacksOffAfterErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		violations := &violationLog{}
		down := &holdfast.Error{Reason: holdfast.ErrUnavailable, Message: "down"}
		c := Config{Clients: 1, Outstanding: 1, Duration: time.Second}
		r := newRunner(t.Context(), c, violations, func(int, int) *worker {
			return &worker{checker: &lockChecker{violations: violations}, acquire: func(context.Context) (handle, error) { return nil, down }}
		}).run(t.Context())
		if n := r.Errors["UNAVAILABLE"]; n < 100 || n > 110 || r.FirstErr() == nil {
			t.Errorf("%d failures in one second, want about 100 with a 10 ms backoff", n)
		}
	})
}

// BenchmarkGenerator measures the generator's own overhead against a zero-latency fake.
func BenchmarkGenerator(b *testing.B) {
	for _, c := range []struct {
		name string
		rate float64
	}{{"closed", 0}, {"open", 200_000}} {
		b.Run(c.name, func(b *testing.B) {
			violations := &violationLog{}
			config := Config{Clients: 50, Outstanding: 8, Rate: c.rate, Duration: 2 * time.Second}
			for b.Loop() {
				var token atomic.Int64
				r := newRunner(b.Context(), config, violations, func(client, _ int) *worker {
					lock := &lockStub{}
					return &worker{client: client, checker: &lockChecker{violations: violations}, acquire: func(context.Context) (handle, error) {
						lock.token = token.Add(1)
						return lock, nil
					}}
				}).run(b.Context())
				b.ReportMetric(r.Generator.CPUPerOperation*1000, "cpu-ns/operation")
				b.ReportMetric(r.PerSecond, "operations/s")
				if r.StartDelay != nil {
					b.ReportMetric(float64(r.StartDelay.P99), "late-p99-us")
				}
			}
		})
	}
}
