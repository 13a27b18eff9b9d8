package locktable_test

import (
	"fmt"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

func acquireClaims(f *tabletest.Fixture, owner string, claims ...lockcmd.Claim) *lockcmd.Acquire {
	return &lockcmd.Acquire{Caller: f.Caller(1, 1000), Owner: owner, Claims: claims, WaitLimit: tabletest.Day}
}

// HF-27.9: a holder of one busy semaphore queues for another without a reduction.
func TestWaitForPermitsIgnoresQueueLength(t *testing.T) {
	f := tabletest.NewFixture(1)
	for i := range 2000 {
		f.Send([]lockcmd.Command{
			acquireClaims(f, fmt.Sprint("t", i), tabletest.PermitsOf("pools/tenant", 1, 10)),
			acquireClaims(f, fmt.Sprint("g", i), tabletest.PermitsOf("pools/global", 1, 10)),
		})
	}
	var commands []lockcmd.Command
	for i := range 10 {
		commands = append(commands, acquireClaims(f, fmt.Sprint("t", i), tabletest.PermitsOf("pools/global", 1, 10)))
	}
	for i, r := range applyWithAllocLimit(f, t, 500_000, commands...).Results {
		if r.Position != 1991+i {
			t.Errorf("request %d has position %d, want %d", i, r.Position, 1991+i)
		}
	}
}

// HF-27.7, HF-27.9: an urgent request needs the permits of 1,000 holders that are waiting for a gate. It
// deadlocks with all of them if it holds the gate, and is passed by all of them if it only requests it.
func TestOneRequestBlocksManyPermitHolders(t *testing.T) {
	const holders = 1000
	gate := tabletest.PermitsOf("gate", 1, 1)
	for keeper, want := range map[string]lockcmd.Outcome{"urgent": lockcmd.DeadlockVictim, "other": lockcmd.Queued} {
		f := tabletest.NewFixture(1)
		f.MustApply(t, acquireClaims(f, keeper, gate), lockcmd.Granted)
		for i := range holders {
			f.MustApply(t, acquireClaims(f, fmt.Sprint(i), tabletest.PermitsOf("pool", 1, holders)), lockcmd.Granted)
			f.MustApply(t, acquireClaims(f, fmt.Sprint(i), gate), lockcmd.Queued)
		}
		urgent := acquireClaims(f, "urgent", tabletest.PermitsOf("pool", holders, holders))
		urgent.Priority = 1
		if keeper == "other" {
			urgent.Claims = append(urgent.Claims, gate)
		}
		if got := applyWithAllocLimit(f, t, holders*20_000, urgent).Results[0].Outcome; got != want || f.State().WaiterCount < holders {
			t.Errorf("gate held by %s: outcome %d with %d waiters, want %d and no other victim", keeper, got, f.State().WaiterCount, want)
		}
		f.Restored(t)
	}
}

// BenchmarkPermitHandoff measures an acquire and a release on a semaphore whose 10 permits are taken.
func BenchmarkPermitHandoff(b *testing.B) {
	for _, waiters := range []int{10, 10_000} {
		b.Run(fmt.Sprint("waiters=", waiters), func(b *testing.B) {
			f := tabletest.NewFixture(1)
			acquire := func() *lockcmd.Acquire {
				return acquireClaims(f, fmt.Sprint(f.LastIndex), tabletest.PermitsOf("db/pool", 1, 10))
			}
			for range 10 + waiters {
				f.Send([]lockcmd.Command{acquire()})
			}
			for oldest := lockcmd.GrantID(1); b.Loop(); oldest++ {
				f.MustApply(b, acquire(), lockcmd.Queued)
				f.MustApply(b, &lockcmd.Release{Caller: f.Caller(1, 1000), Grant: oldest}, lockcmd.Done)
			}
		})
	}
}
