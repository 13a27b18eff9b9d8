package overload

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

const (
	busy  = "token:busy"
	quiet = "token:quiet"
	// severe is a delay at which every measure applies.
	severe = 2 * workDelay
)

// fixture is a Controller whose queueing delay is set by the test.
type fixture struct {
	*Controller
	current time.Duration
}

func run(t *testing.T, test func(t *testing.T, f *fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{}
		f.Controller = New(func() time.Duration { return f.current })
		test(t, f)
	})
}

// sustain keeps the delay until the averages have settled, and calls send ten times per tick.
func (f *fixture) sustain(delay time.Duration, send func()) {
	f.current = delay
	for start := time.Now(); time.Since(start) < 5*window; {
		time.Sleep(tick / 10)
		send()
	}
}

func (f *fixture) call() *Call { return f.Begin(busy, 1, 0) }

func (f *fixture) send() { f.call() }

// measures lists what happens to a principal's next calls.
func (f *fixture) measures(name string) (applied []string) {
	if f.Begin(name, 1, 0).Pause() > 0 {
		applied = append(applied, "pause")
	}
	if f.Begin(name, 1, 0).RefuseSession() != nil {
		applied = append(applied, "session")
	}
	if f.Begin(name, 1, 0).RefuseWork() != nil {
		applied = append(applied, "work")
	}
	if f.Begin(name, 1, 0).RefuseRead() != nil {
		applied = append(applied, "read")
	}
	return applied
}

var allMeasures = []string{"pause", "session", "work", "read"}

// HF-10.10: as the delay grows, a node pauses clients, then refuses sessions, and then acquires and reads.
func TestMeasuresStartInOrder(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		var stages [][]string
		for delay := time.Millisecond; delay < 2*severe; delay += delay / 4 {
			f.sustain(delay, f.send)
			stages = append(stages, f.measures(busy))
			if call := f.call(); call.Refuses() != (call.RefuseSession() != nil) {
				t.Errorf("at %v, Refuses() = %v, but RefuseSession() = %v", delay, call.Refuses(), call.RefuseSession())
			}
		}
		got := slices.CompactFunc(stages, slices.Equal)
		if want := [][]string{nil, allMeasures[:1], allMeasures[:2], allMeasures}; !slices.EqualFunc(got, want, slices.Equal) {
			t.Errorf("stages = %v, want %v", got, want)
		}
	})
}

// HF-10.10: a queue that drains within a moment is not overload, however many requests it contains.
func TestBurstIsNotOverload(t *testing.T) {
	for name, before := range map[string]func(*fixture){
		"steady load": func(f *fixture) { f.sustain(0, f.send) },
		"idle":        func(*fixture) { time.Sleep(time.Hour) },
	} {
		run(t, func(t *testing.T, f *fixture) {
			before(f)
			for start := time.Now(); time.Since(start) < workDelay; time.Sleep(time.Millisecond) {
				f.current = time.Since(start)
				for range 10 {
					if f.call().Refuses() {
						t.Fatalf("%s: refused a call %v into a burst", name, f.current)
					}
				}
			}
		})
	}
}

// HF-10.10: the requests that queued up while the process was suspended are a single burst.
func TestProcessPauseIsNotOverload(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.sustain(0, f.send)
		time.Sleep(5 * time.Second)
		f.current = 5 * time.Second
		if got := f.measures(busy); got != nil {
			t.Errorf("measures = %v, want none", got)
		}
	})
}

// HF-10.10: the leader uses the delay of the forwarding node, but only for the calls of that node.
func TestUpstreamDelayCounts(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.sustain(0, func() { f.Begin(busy, 1, severe) })
		if f.Begin(busy, 1, severe).RefuseWork() == nil {
			t.Error("admitted a call from an overloaded node")
		}
		if got := f.measures(busy); got != nil {
			t.Errorf("measures for direct calls = %v, want none", got)
		}
	})
}

// HF-10.10: a principal experiences the delay in proportion to its load, whether that consists of calls or
// of operations.
func TestQuietPrincipalIsSpared(t *testing.T) {
	for name, flood := range map[string]func(*fixture){
		"many calls": func(f *fixture) {
			for range 100 {
				f.send()
			}
		},
		"large batches": func(f *fixture) { f.Begin(busy, 100*callCost, 0) },
	} {
		run(t, func(t *testing.T, f *fixture) {
			both := func() {
				flood(f)
				f.Begin(quiet, 1, 0)
			}
			f.sustain(severe, both)
			if got := f.measures(quiet); got != nil {
				t.Errorf("%s: measures for the quiet principal = %v, want none", name, got)
			}
			if got := f.measures(busy); !slices.Equal(got, allMeasures) {
				t.Errorf("%s: measures for the busy principal = %v, want all", name, got)
			}
			if got := f.Status().Principals; len(got) != 1 || got[0].Principal != busy {
				t.Errorf("%s: Status reports %v, want only %s", name, got, busy)
			}
			f.sustain(100*severe, both)
			if got := f.measures(quiet); !slices.Equal(got, allMeasures) {
				t.Errorf("%s: at 100 times the delay, measures for the quiet principal = %v, want all", name, got)
			}
		})
	}
}

// HF-10.10: principals do not escape by sharing the load equally, or by taking over from another.
func TestBusiestPrincipalsAreRefused(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.sustain(severe, func() { f.Begin(busy, 10*callCost, 0) })
		f.sustain(severe, func() {
			for i := range 20 {
				f.Begin(fmt.Sprint(i), 1, 0)
			}
		})
		for i := range 20 {
			if got := f.measures(fmt.Sprint(i)); !slices.Equal(got, allMeasures) {
				t.Errorf("measures for principal %d = %v, want all", i, got)
			}
		}
	})
}

// HF-10.10: each client that is told to wait returns after the previous one, up to a limit.
func TestWaitsGrowUpToLimit(t *testing.T) {
	retryAfter := func(refuse func(*Call) *v1.Error) func(*Call) time.Duration {
		return func(call *Call) time.Duration { return refuse(call).GetRetryAfter().AsDuration() }
	}
	for name, c := range map[string]struct {
		wait  func(*Call) time.Duration
		limit time.Duration
	}{
		"pause":   {(*Call).Pause, maxPause},
		"session": {retryAfter((*Call).RefuseSession), maxSessionRetry},
		"work":    {retryAfter((*Call).RefuseWork), maxPause},
		"read":    {retryAfter((*Call).RefuseRead), maxPause},
	} {
		run(t, func(t *testing.T, f *fixture) {
			f.sustain(severe, f.send)
			waits := make([]time.Duration, 2*minRate*int(c.limit.Seconds()))
			for i := range waits {
				waits[i] = c.wait(f.call())
			}
			first, last := waits[0], waits[len(waits)-1]
			if !slices.IsSorted(waits) || first <= 0 || first > severe || last != c.limit {
				t.Errorf("%s: waits go from %v to %v, want steady growth from at most %v to %v", name, first, last, severe, c.limit)
			}
		})
		// The limit also holds if the delay itself is longer.
		run(t, func(t *testing.T, f *fixture) {
			f.sustain(2*c.limit, f.send)
			if got := c.wait(f.call()); got <= 0 || got > c.limit {
				t.Errorf("%s: wait at a delay of %v = %v, want at most %v", name, f.current, got, c.limit)
			}
		})
	}
}

// HF-10.10: pauses end at the rate at which the node has been completing the principal's work.
func TestPausesFollowThroughput(t *testing.T) {
	for _, perSend := range []int{10, 40} {
		run(t, func(t *testing.T, f *fixture) {
			f.sustain(severe, func() {
				for range perSend {
					f.call().Started()
				}
			})
			var pause time.Duration
			clients := perSend * int(time.Second/(tick/10))
			for range clients {
				pause = f.call().Pause()
			}
			if pause < 800*time.Millisecond || pause > 1200*time.Millisecond {
				t.Errorf("at %d calls per second, as many clients return within %v, want about 1s", clients, pause)
			}
		})
	}
}

// HF-10.10: while a principal's clients have long pauses, it gets no more sessions. Its work and other principals are admitted.
func TestLongPausesRefuseOnlySessions(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.sustain(2*PauseDelay, f.send)
		pauseUpTo := func(length time.Duration) {
			for pause := time.Duration(0); pause < length; {
				pause = f.call().Pause()
			}
		}
		pauseUpTo(fullPause / 2)
		if got := f.measures(busy); !slices.Equal(got, allMeasures[:1]) {
			t.Errorf("measures with short pauses = %v, want only a pause", got)
		}
		pauseUpTo(maxPause)
		if got, others := f.measures(busy), f.measures(quiet); !slices.Equal(got, allMeasures[:2]) || others != nil {
			t.Errorf("measures with long pauses = %v, and %v for another principal; want %v and none", got, others, allMeasures[:2])
		}
	})
}

// HF-10.10: the operations of a refused batch share one turn and one retry time.
func TestCallIsRefusedOnce(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.sustain(severe, f.send)
		call := f.call()
		first, second := call.RefuseWork(), call.RefuseWork()
		if first.GetReason() != apierror.RateLimited || first != second || call.Pause() != first.GetRetryAfter().AsDuration() {
			t.Errorf("got %v, then %v and a pause of %v; want one RATE_LIMITED", first, second, call.Pause())
		}
		if got := f.Status().Counts; got != (Counts{RefusedAcquires: 1}) {
			t.Errorf("counts = %+v, want one refused acquire", got)
		}
	})
}

// HF-10.10: work is admitted as soon as the delay ends, and sessions once the paused clients are returning,
// and an old overload does not lengthen later waits.
func TestMeasuresEndWithDelay(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.sustain(severe, func() {
			for range 100 {
				f.call().RefuseWork()
			}
		})
		during := f.Status()
		f.current = 0
		if got := f.measures(busy); !slices.Equal(got, []string{"session"}) {
			t.Errorf("measures = %v, want only that for sessions", got)
		}
		time.Sleep(maxPause - fullPause + tick)
		if got := f.measures(busy); got != nil {
			t.Errorf("measures = %v, want none", got)
		}
		time.Sleep(5 * reportWindow)
		if after := f.Status(); after.Overloaded >= during.Overloaded/10 || after.Delay >= during.Delay/10 {
			t.Errorf("status went from %+v to %+v, want a return to normal", during, after)
		}
		f.sustain(severe, f.send)
		if got := f.call().RefuseWork().GetRetryAfter().AsDuration(); got <= 0 || got > severe {
			t.Errorf("first retry time of the next overload = %v, want at most %v", got, severe)
		}
	})
}

// HF-10.10: a flood of principals uses bounded memory, is still refused, and is forgotten afterwards.
func TestPrincipalsAreBounded(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		next := 0
		f.sustain(severe, func() {
			for range maxPrincipals / 10 {
				next++
				f.Begin(fmt.Sprint(next), 1, 0)
			}
		})
		if got := len(f.principals); got > maxPrincipals+1 {
			t.Errorf("tracking %d principals, want at most %d and the anonymous one", got, maxPrincipals)
		}
		if got := f.measures("another"); !slices.Equal(got, allMeasures) {
			t.Errorf("measures for a further principal = %v, want all", got)
		}
		time.Sleep(time.Hour)
		f.Status()
		if len(f.principals) != 0 {
			t.Errorf("tracking %d principals an hour later, want none", len(f.principals))
		}
	})
}
