package proposer_test

import (
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
)

const (
	tickInterval = 100 * time.Millisecond
	step         = 2 * tickInterval
)

// withDeadlines is like asFollower, but the table always reports a pending deadline.
func withDeadlines(t *testing.T, cfg proposer.Config, f func(*fixture)) {
	asFollower(t, cfg, func(r *fixture) {
		r.table.hasDeadline = true
		f(r)
	})
}

// wantAdvance checks that cluster time is between lo and hi ahead of before.
func (r *fixture) wantAdvance(before lockcmd.Millis, lo, hi time.Duration) {
	r.Helper()
	if advance := time.Duration(r.now()-before) * time.Millisecond; advance < lo || advance > hi {
		r.Errorf("cluster time advanced by %v, want %v to %v", advance, lo, hi)
	}
}

func TestClockAdvancesWhileDeadlinesExist(t *testing.T) {
	withDeadlines(t, proposer.Config{}, func(r *fixture) {
		r.log.Lead()
		time.Sleep(2 * time.Second) // wait out the grace period
		before, entries := r.now(), len(r.log.Proposed())
		time.Sleep(10 * time.Second)
		r.wantAdvance(before, 10*time.Second-tickInterval-latency, 10*time.Second+tickInterval+latency)
		if n := len(r.log.Proposed()) - entries; n > 101 {
			t.Errorf("got %d ticks in 10s, want at most 101", n)
		}
	})
}

func TestNoTicksWithoutDeadlines(t *testing.T) {
	asLeader(t, proposer.Config{}, func(r *fixture) {
		time.Sleep(time.Second)
		entries := len(r.log.Proposed())
		before := r.now()
		time.Sleep(time.Hour)
		if n := len(r.log.Proposed()) - entries; n != 0 {
			t.Errorf("got %d entries in an idle hour, want 0", n)
		}
		// The idle hour must not count against a deadline that is set afterwards.
		r.set(func(l *fakeTable) { l.hasDeadline = true })
		r.wantOK(<-r.submit(r.Context(), 1, release(1, 1)))
		r.wantAdvance(before, 0, step)
		before = r.now()
		time.Sleep(time.Second)
		r.wantAdvance(before, time.Second-tickInterval-latency, time.Second+latency)
	})
}

func TestClockFreezesDuringFailoverGrace(t *testing.T) {
	withDeadlines(t, proposer.Config{}, func(r *fixture) {
		r.table.t = 5000
		time.Sleep(time.Hour) // leaderless
		r.log.Lead()
		time.Sleep(time.Second - latency)
		r.wantAdvance(5000, 0, 0)
		r.wantOK(<-r.submit(r.Context(), 1, release(1, 1)))
		r.wantAdvance(5000, 0, 2*latency)
		before := r.now()
		time.Sleep(time.Second)
		r.wantAdvance(before, time.Second-tickInterval-latency, time.Second+latency)
	})
}

// HF-2.7: without deadlines, no client needs time to find the new leader.
func TestNoFailoverGraceWithoutDeadlines(t *testing.T) {
	asFollower(t, proposer.Config{}, func(r *fixture) {
		r.log.Lead()
		synctest.Wait()
		r.set(func(l *fakeTable) { l.hasDeadline = true })
		r.wantOK(<-r.submit(r.Context(), 1, release(1, 1)))
		before := r.now()
		time.Sleep(500 * time.Millisecond)
		r.wantAdvance(before, 500*time.Millisecond-tickInterval-2*latency, 500*time.Millisecond)
	})
}

// faultyClock is a leader's clock that can drift, jump and simulate process pauses.
type faultyClock struct {
	start  time.Time
	rate   float64
	paused atomic.Int64 // total nanoseconds for which the leader was paused
	offset atomic.Int64 // sum of all jumps, in nanoseconds
}

func (c *faultyClock) now() time.Duration {
	elapsed := time.Since(c.start) + time.Duration(c.paused.Load())
	return time.Duration(float64(elapsed)*c.rate) + time.Duration(c.offset.Load())
}

// realTime returns the time as seen by a client with an accurate clock.
func (c *faultyClock) realTime() time.Time { return time.Now().Add(time.Duration(c.paused.Load())) }

func TestClockIgnoresJumps(t *testing.T) {
	clock := faultyClock{rate: 1}
	cfg := proposer.Config{Now: clock.now}
	for _, jump := range []time.Duration{10 * time.Second, 24 * time.Hour, -10 * time.Second, -24 * time.Hour} {
		withDeadlines(t, cfg, func(r *fixture) {
			clock.start = time.Now()
			r.log.Lead()
			time.Sleep(2 * time.Second)
			before := r.now()
			clock.offset.Add(int64(jump))
			time.Sleep(time.Second)
			r.wantAdvance(before, time.Second-step, time.Second+step)
			if !slices.IsSorted(r.stamps()) {
				t.Errorf("cluster time decreased after a jump of %v", jump)
			}
		})
	}
}

// HF-2.8: a stall of any length adds one step for each of the two in-flight entries, and one for
// the first entry after the stall.
func TestStallAdvancesClockByAtMostThreeSteps(t *testing.T) {
	for _, stall := range []time.Duration{time.Second, 10 * time.Second, time.Hour} {
		for _, timesOut := range []bool{false, true} {
			withDeadlines(t, proposer.Config{}, func(r *fixture) {
				r.log.Lead()
				time.Sleep(2 * time.Second)
				before := r.now()
				r.log.Hold()
				for end := time.Now().Add(stall); time.Now().Before(end); {
					r.submit(r.Context(), 1, release(1, 1)) // clients keep retrying
					time.Sleep(stall / 50)
					if timesOut {
						r.log.TimeOut()
					}
				}
				r.log.Release()
				time.Sleep(latency)
				r.wantAdvance(before, 0, 3*step)
				before = r.now()
				time.Sleep(time.Second)
				r.wantAdvance(before, time.Second-step, time.Second+step)
			})
		}
	}
}

// Rejected entries free their in-flight slots, so their stamps could otherwise accumulate.
func TestRejectedEntriesRewindClock(t *testing.T) {
	withDeadlines(t, proposer.Config{}, func(r *fixture) {
		r.log.Lead()
		time.Sleep(2 * time.Second)
		before := r.now()
		r.log.Hold()
		for range 100 {
			time.Sleep(tickInterval / 3)
			r.log.Reject()
			synctest.Wait()
		}
		r.log.Release()
		time.Sleep(tickInterval + 2*latency)
		r.wantAdvance(before, 0, 2*step)
	})
}

func TestClockStopsWithoutQuorum(t *testing.T) {
	withDeadlines(t, proposer.Config{}, func(r *fixture) {
		r.log.Lead()
		time.Sleep(2 * time.Second)
		before := r.now()
		r.log.Hold()
		time.Sleep(time.Second)
		r.log.Depose(true) // the next leader commits the in-flight entries
		time.Sleep(time.Minute)
		r.wantAdvance(before, 0, 2*step)
		before = r.now()
		r.log.Lead()
		time.Sleep(time.Second - latency)
		r.wantAdvance(before, 0, 0)
	})
}

func TestBacklogDrainsWithoutWaitingForTicks(t *testing.T) {
	asLeader(t, proposer.Config{}, func(r *fixture) {
		r.set(func(l *fakeTable) { l.backlog = 20 })
		start := time.Now()
		r.wantOK(<-r.submit(r.Context(), 1, release(1, 1)))
		for {
			left := 0
			r.set(func(l *fakeTable) { left = l.backlog })
			if left == 0 {
				break
			}
			time.Sleep(latency)
		}
		if took := time.Since(start); took > 25*latency {
			t.Errorf("20 batches took %v", took)
		}
	})
}

// HF-2.6: under failovers, stalls and up to 1% clock drift, a lease never expires on the server
// before the client's local deadline (HF-2.9). The 1ms tolerance is the resolution of cluster time,
// which the clients' 50ms margin covers (HF-11.2).
func TestLeasesNeverExpireEarly(t *testing.T) {
	for seed := range uint64(40) {
		rng := rand.New(rand.NewPCG(seed, 26))
		clock := faultyClock{rate: 1 + (rng.Float64()*2-1)*0.0099}
		cfg := proposer.Config{Now: clock.now}
		withDeadlines(t, cfg, func(r *fixture) {
			clock.start = time.Now()
			r.log.Lead()
			type lease struct {
				sent     time.Time
				deadline lockcmd.Millis
				length   time.Duration
			}
			var open []lease
			check := func() {
				now := r.now()
				open = slices.DeleteFunc(open, func(l lease) bool {
					if now < l.deadline {
						return false
					}
					localDeadline := l.sent.Add(time.Duration(float64(l.length) * 0.99))
					if early := localDeadline.Sub(clock.realTime()); early > time.Millisecond {
						t.Errorf("seed %d: lease of %v expired %v early", seed, l.length, early)
					}
					return true
				})
			}
			for range 200 {
				sent := clock.realTime()
				done := r.submit(r.Context(), 1, release(1, 1))
				switch rng.IntN(12) {
				case 0:
					r.log.Hold()
					time.Sleep(time.Duration(rng.IntN(3000)) * time.Millisecond)
					check()
					r.log.Release()
				case 1:
					r.log.Depose(rng.IntN(2) == 0)
					time.Sleep(time.Duration(rng.IntN(1000)) * time.Millisecond)
					check()
					r.log.Lead()
				case 2:
					clock.paused.Add(int64(rng.IntN(3600)) * int64(time.Second))
				case 4:
					clock.offset.Add(-int64(rng.IntN(3600)) * int64(time.Second))
				case 3:
					r.log.Hold()
					time.Sleep(tickInterval)
					if rng.IntN(2) == 0 {
						r.log.TimeOut()
					} else {
						r.log.Reject()
					}
					r.log.Release()
				}
				if o := <-done; o.err == nil {
					length := 100*time.Millisecond + time.Duration(rng.IntN(20_000))*time.Millisecond
					open = append(open, lease{sent, o.response.Time + length.Milliseconds(), length})
				}
				for range rng.IntN(10) {
					time.Sleep(time.Duration(rng.IntN(100_000)) * time.Microsecond)
					check()
				}
			}
		})
	}
}
