package locktable

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// liveHeapGrowth returns the number of bytes by which f increases the live heap.
func liveHeapGrowth(f func()) int64 {
	runtime.GC()
	before := heapBytes()
	f()
	runtime.GC()
	return int64(heapBytes() - before)
}

// HF-16.2: the byte quota bounds real memory to about twice its size, whichever kind of state a tenant creates.
func TestByteQuotaBoundsMemory(t *testing.T) {
	const quota = 8 << 20
	large, deep := strings.Repeat("m", 4096), strings.Repeat("/x", 31)
	acquire := func(i int, name string, mode Mode, options GrantOptions) *Acquire {
		return &Acquire{
			Caller: Caller{Session: SessionID(i%100 + 1), Request: uint64(i)}, Owner: fmt.Sprint(i),
			Claims: []Claim{{Name: name, Mode: mode}}, WaitLimit: day, GrantOptions: options,
		}
	}
	for name, step := range map[string]func(i int) []Command{
		"ended sessions": func(i int) []Command {
			return []Command{&OpenSession{Namespace: DefaultNamespace, TTL: 1, Metadata: large, Nonce: fmt.Sprint(i)}}
		},
		"namespaces": func(i int) []Command {
			return []Command{&Acquire{Namespace: fmt.Sprint("n", i), TTL: 1, Nonce: "n", Claims: []Claim{{Name: "a", Mode: X}}}}
		},
		"shared ancestors": func(i int) []Command { return []Command{acquire(i, fmt.Sprint(i/2, deep), S, GrantOptions{})} },
		"waiters":          func(i int) []Command { return []Command{acquire(i, fmt.Sprint(i/2, deep), X, GrantOptions{})} },
		"semaphores": func(i int) []Command {
			c := acquire(i, fmt.Sprint(i), IX, GrantOptions{})
			for j := range 63 {
				c.Claims = append(c.Claims, permitsOf(fmt.Sprint(i, "-", j), 1, 2))
			}
			return []Command{c}
		},
		"tombstones": func(i int) []Command {
			return []Command{acquire(i, fmt.Sprint(i, deep), X, GrantOptions{MaxHold: 1, LockDelay: 60_000})}
		},
		"cancelled nonces": func(i int) []Command {
			return []Command{&Cancel{Namespace: fmt.Sprint("n", i), Nonce: fmt.Sprint(i)}}
		},
		"namespaces of tombstones": func(i int) []Command {
			return []Command{&Acquire{
				Namespace: fmt.Sprint("n", i), TTL: 1, Claims: []Claim{{Name: "a", Mode: X}}, GrantOptions: GrantOptions{MinHold: day},
			}}
		},
		"listeners": func(i int) []Command {
			return []Command{acquire(i, fmt.Sprint(i/2, deep), S, GrantOptions{NotifyContention: true})}
		},
		"declarations": func(i int) []Command {
			c := acquire(i, fmt.Sprint(i), X, GrantOptions{Declaration: &Declaration{ID: "job"}})
			c.Session, c.Request, c.Namespace, c.TTL = 0, 0, fmt.Sprint("n", i), day
			c.Declaration.Claims = []Claim{c.Claims[0], {Name: "a" + deep, Mode: X}, {Name: "b" + deep[2:], Mode: X}}
			return []Command{c}
		},
		"ended grants": func(i int) []Command {
			return []Command{acquire(i, "a", X, GrantOptions{Metadata: large}), &RevokeGrant{Grant: GrantID(i), Reason: large}}
		},
	} {
		f := newFixture(100)
		f.mustApply(t, &SetPolicy{Policy: policy.Document{Quotas: []policy.Quota{{Principal: "*", MaxBytes: quota}}}}, Done)
		growth := liveHeapGrowth(func() {
			for i := 1; f.apply(step(i)).Results[0].Quota.Resource != ResourceBytes; i++ {
				if i > quota/512 {
					t.Fatalf("%s: the quota was never reached", name)
				}
			}
		})
		t.Logf("%s: %.2f bytes of memory per counted byte", name, float64(growth)/quota)
		if growth > quota*9/4 {
			t.Errorf("%s: the heap grew by %d bytes under a quota of %d", name, growth, quota)
		}
		if err := f.CheckInvariants(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// HF-16.2: without any quota, sessions that acknowledge nothing cannot grow a full table, and a
// client of the same principal can still retry its recent requests.
func TestUnacknowledgedResultsCannotGrowFullTable(t *testing.T) {
	const sessions, rounds = 5000, 40
	f := newFixture(sessions)
	held := f.mustApply(t, f.acquireX(1, "", "held"), Granted).Grant.ID
	f.mustApply(t, &SetMemoryFull{Full: true}, Done)
	for range rounds {
		renew := &Renew{Caller: f.caller(1, 0), Grant: held}
		f.mustApply(t, renew, Done)
		var flood []Command
		for s := SessionID(2); s <= sessions; s++ {
			flood = append(flood, &Cancel{Caller: f.caller(s, rounds)})
		}
		f.apply(flood)
		if f.mustApply(t, renew, Done).First == 0 {
			t.Fatal("the retry was executed again")
		}
	}
	if got := f.store.dedup.Len(); got != DefaultTuning.ReservedResults {
		t.Errorf("the table retains %d results, want %d", got, DefaultTuning.ReservedResults)
	}
	if f.restored(t).Hash() != f.Hash() {
		t.Error("restored table diverged")
	}
}
