package locktable

import (
	"fmt"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

func (f *fixture) acquireClaims(owner string, claims ...lockcmd.Claim) *lockcmd.Acquire {
	return &lockcmd.Acquire{Caller: f.caller(1, 1000), Owner: owner, Claims: claims, WaitLimit: day}
}

// HF-27.9: a holder of one busy semaphore queues for another without a reduction.
func TestWaitForPermitsIgnoresQueueLength(t *testing.T) {
	f := newFixture(1)
	for i := range 2000 {
		f.apply([]lockcmd.Command{
			f.acquireClaims(fmt.Sprint("t", i), permitsOf("pools/tenant", 1, 10)),
			f.acquireClaims(fmt.Sprint("g", i), permitsOf("pools/global", 1, 10)),
		})
	}
	var commands []lockcmd.Command
	for i := range 10 {
		commands = append(commands, f.acquireClaims(fmt.Sprint("t", i), permitsOf("pools/global", 1, 10)))
	}
	for i, r := range f.applyWithAllocLimit(t, 500_000, commands...).Results {
		if r.Position != 1991+i {
			t.Errorf("request %d has position %d, want %d", i, r.Position, 1991+i)
		}
	}
}

// HF-27.7, HF-27.9: an urgent request needs the permits of 1,000 holders that are waiting for a gate. It
// deadlocks with all of them if it holds the gate, and is passed by all of them if it only requests it.
func TestOneRequestBlocksManyPermitHolders(t *testing.T) {
	const holders = 1000
	gate := permitsOf("gate", 1, 1)
	for keeper, want := range map[string]lockcmd.Outcome{"urgent": lockcmd.DeadlockVictim, "other": lockcmd.Queued} {
		f := newFixture(1)
		f.mustApply(t, f.acquireClaims(keeper, gate), lockcmd.Granted)
		for i := range holders {
			f.mustApply(t, f.acquireClaims(fmt.Sprint(i), permitsOf("pool", 1, holders)), lockcmd.Granted)
			f.mustApply(t, f.acquireClaims(fmt.Sprint(i), gate), lockcmd.Queued)
		}
		urgent := f.acquireClaims("urgent", permitsOf("pool", holders, holders))
		urgent.Priority = 1
		if keeper == "other" {
			urgent.Claims = append(urgent.Claims, gate)
		}
		if got := f.applyWithAllocLimit(t, holders*20_000, urgent).Results[0].Outcome; got != want || f.waiterCount < holders {
			t.Errorf("gate held by %s: outcome %d with %d waiters, want %d and no other victim", keeper, got, f.waiterCount, want)
		}
		f.restored(t)
	}
}

// BenchmarkPermitHandoff measures an acquire and a release on a semaphore whose 10 permits are taken.
func BenchmarkPermitHandoff(b *testing.B) {
	for _, waiters := range []int{10, 10_000} {
		b.Run(fmt.Sprint("waiters=", waiters), func(b *testing.B) {
			f := newFixture(1)
			acquire := func() *lockcmd.Acquire { return f.acquireClaims(fmt.Sprint(f.index), permitsOf("db/pool", 1, 10)) }
			for range 10 + waiters {
				f.apply([]lockcmd.Command{acquire()})
			}
			for oldest := lockcmd.GrantID(1); b.Loop(); oldest++ {
				f.mustApply(b, acquire(), lockcmd.Queued)
				f.mustApply(b, &lockcmd.Release{Caller: f.caller(1, 1000), Grant: oldest}, lockcmd.Done)
			}
		})
	}
}
