package admit_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// HF-16.2: the byte quota bounds real memory to about twice its size, whichever kind of state a tenant creates.
func TestByteQuotaBoundsMemory(t *testing.T) {
	const quota = 8 << 20
	large, deep := strings.Repeat("m", 4096), strings.Repeat("/x", 31)
	acquire := func(i int, name string, mode lockcmd.Mode, options lockcmd.GrantOptions) *lockcmd.Acquire {
		return &lockcmd.Acquire{
			Caller: lockcmd.Caller{Session: lockcmd.SessionID(i%100 + 1), Request: uint64(i)}, Owner: fmt.Sprint(i),
			Claims: []lockcmd.Claim{{Name: name, Mode: mode}}, WaitLimit: tabletest.Day, GrantOptions: options,
		}
	}
	for name, step := range map[string]func(i int) []lockcmd.Command{
		"ended sessions": func(i int) []lockcmd.Command {
			return []lockcmd.Command{&lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: 1, Metadata: large, Nonce: fmt.Sprint(i)}}
		},
		"namespaces": func(i int) []lockcmd.Command {
			return []lockcmd.Command{&lockcmd.Acquire{Namespace: fmt.Sprint("n", i), TTL: 1, Nonce: "n", Claims: []lockcmd.Claim{{Name: "a", Mode: lockcmd.X}}}}
		},
		"shared ancestors": func(i int) []lockcmd.Command {
			return []lockcmd.Command{acquire(i, fmt.Sprint(i/2, deep), lockcmd.S, lockcmd.GrantOptions{})}
		},
		"waiters": func(i int) []lockcmd.Command {
			return []lockcmd.Command{acquire(i, fmt.Sprint(i/2, deep), lockcmd.X, lockcmd.GrantOptions{})}
		},
		"semaphores": func(i int) []lockcmd.Command {
			c := acquire(i, fmt.Sprint(i), lockcmd.IX, lockcmd.GrantOptions{})
			for j := range 63 {
				c.Claims = append(c.Claims, tabletest.PermitsOf(fmt.Sprint(i, "-", j), 1, 2))
			}
			return []lockcmd.Command{c}
		},
		"tombstones": func(i int) []lockcmd.Command {
			return []lockcmd.Command{acquire(i, fmt.Sprint(i, deep), lockcmd.X, lockcmd.GrantOptions{MaxHold: 1, LockDelay: 60_000})}
		},
		"cancelled nonces": func(i int) []lockcmd.Command {
			return []lockcmd.Command{&lockcmd.Cancel{Namespace: fmt.Sprint("n", i), Nonce: fmt.Sprint(i)}}
		},
		"namespaces of tombstones": func(i int) []lockcmd.Command {
			return []lockcmd.Command{&lockcmd.Acquire{
				Namespace: fmt.Sprint("n", i), TTL: 1, Claims: []lockcmd.Claim{{Name: "a", Mode: lockcmd.X}}, GrantOptions: lockcmd.GrantOptions{MinHold: tabletest.Day},
			}}
		},
		"listeners": func(i int) []lockcmd.Command {
			return []lockcmd.Command{acquire(i, fmt.Sprint(i/2, deep), lockcmd.S, lockcmd.GrantOptions{NotifyContention: true})}
		},
		"cached grants": func(i int) []lockcmd.Command {
			c := acquire(i, fmt.Sprint(i, deep), lockcmd.S, lockcmd.GrantOptions{})
			c.Cached = true
			return []lockcmd.Command{c}
		},
		"declarations": func(i int) []lockcmd.Command {
			c := acquire(i, fmt.Sprint(i), lockcmd.X, lockcmd.GrantOptions{Declaration: &lockcmd.Declaration{ID: "job"}})
			c.Session, c.Request, c.Namespace, c.TTL = 0, 0, fmt.Sprint("n", i), tabletest.Day
			c.Declaration.Claims = []lockcmd.Claim{c.Claims[0], {Name: "a" + deep, Mode: lockcmd.X}, {Name: "b" + deep[2:], Mode: lockcmd.X}}
			return []lockcmd.Command{c}
		},
		"ended grants": func(i int) []lockcmd.Command {
			return []lockcmd.Command{acquire(i, "a", lockcmd.X, lockcmd.GrantOptions{Metadata: large}), &lockcmd.RevokeGrant{Grant: lockcmd.GrantID(i), Reason: large}}
		},
	} {
		f := tabletest.NewFixture(100)
		f.MustApply(t, &lockcmd.SetSemantics{Version: lockcmd.MaxSemanticsVersion}, lockcmd.Done)
		f.MustApply(t, &lockcmd.SetPolicy{Policy: policy.Document{Quotas: []policy.Quota{{Principal: "*", MaxBytes: quota}}}}, lockcmd.Done)
		growth := tabletest.LiveHeapGrowth(func() {
			for i := 1; f.Send(step(i)).Results[0].Quota.Resource != lockcmd.ResourceBytes; i++ {
				if i > quota/512 {
					t.Fatalf("%s: the quota was never reached", name)
				}
			}
		})
		t.Logf("%s: %.2f bytes of memory per counted byte", name, float64(growth)/quota)
		if growth > quota*9/4 {
			t.Errorf("%s: the heap grew by %d bytes under a quota of %d", name, growth, quota)
		}
		if err := invariant.Check(f.Table); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// HF-16.2: without any quota, sessions that acknowledge nothing cannot grow a full table, and a
// client of the same principal can still retry its recent requests.
func TestUnacknowledgedResultsCannotGrowFullTable(t *testing.T) {
	const sessions, rounds = 5000, 40
	f := tabletest.NewFixture(sessions)
	held := f.MustApply(t, f.AcquireX(1, "", "held"), lockcmd.Granted).Grant.ID
	f.MustApply(t, &lockcmd.SetMemoryFull{Full: true}, lockcmd.Done)
	for range rounds {
		renew := &lockcmd.Renew{Caller: f.Caller(1, 0), Grant: held}
		f.MustApply(t, renew, lockcmd.Done)
		var flood []lockcmd.Command
		for s := lockcmd.SessionID(2); s <= sessions; s++ {
			flood = append(flood, &lockcmd.Cancel{Caller: f.Caller(s, rounds)})
		}
		f.Send(flood)
		if f.MustApply(t, renew, lockcmd.Done).First == 0 {
			t.Fatal("the retry was executed again")
		}
	}
	if got := f.State().Store.Dedup.Len(); got != lockcmd.DefaultTuning.ReservedResults {
		t.Errorf("the table retains %d results, want %d", got, lockcmd.DefaultTuning.ReservedResults)
	}
	if f.Restored(t).Hash() != f.Hash() {
		t.Error("restored table diverged")
	}
}
