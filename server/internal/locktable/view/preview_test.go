package view_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

const maxTestDelay = 4

// newTangle returns a random table with conversions, multi-lock and nested requests, and lock delays.
func newTangle(rng *rand.Rand) (f *tabletest.Fixture, held []lockcmd.GrantRef) {
	f = tabletest.NewFixture(5)
	names := []string{"a", "a/1", "a/1/x", "a/2", "a/3", "b", "b/1", "b/2", "c", "d", "e"}
	mode := func() lockcmd.Mode {
		return []lockcmd.Mode{lockcmd.IS, lockcmd.IX, lockcmd.S, lockcmd.S, lockcmd.SIX, lockcmd.X, lockcmd.X}[rng.IntN(7)]
	}
	for range 5 + rng.IntN(30) {
		order := rng.Perm(len(names))
		c := f.AcquireIn(mode(), lockcmd.SessionID(1+rng.IntN(5)), fmt.Sprint(rng.IntN(3)), names[order[0]])
		c.Priority, c.LockDelay = rng.Int32N(2), max(0, maxTestDelay-rng.Int64N(12))
		if rng.IntN(4) == 0 {
			c.Claims[0] = tabletest.PermitsOf(c.Claims[0].Name, 1+rng.Uint32N(3), 3)
		}
		var command lockcmd.Command = c
		switch n := rng.IntN(20); {
		case n == 0: // a tombstone that outlasts the test
			c.WaitLimit, c.LockDelay, c.Owner = 0, 60_000, "crashed"
			command = &lockcmd.RevokeGrant{Grant: f.Send([]lockcmd.Command{c}).Results[0].Grant.ID}
		case n < 4 || held == nil:
			c.Claims = append(c.Claims, lockcmd.Claim{Name: names[order[1]], Mode: mode()})
		case n < 7:
			c.Parents = []lockcmd.GrantRef{held[rng.IntN(len(held))]}
		case n < 10:
			g := held[rng.IntN(len(held))]
			command = &lockcmd.Convert{Caller: f.Caller(g.Session, 1000), Grant: g.Grant, Mode: mode(), WaitLimit: tabletest.Day}
		}
		if r := f.Send([]lockcmd.Command{command}).Results[0]; r.Outcome == lockcmd.Granted {
			held = append(held, lockcmd.GrantRef{Session: r.Session, Grant: r.Grant.ID})
		}
	}
	return f, held
}

func predict(t testing.TB, p *view.RevokePreview) (lines []string) {
	outcomes, err := p.Simulate()
	if err != nil || p.Incomplete {
		t.Fatalf("error %v, incomplete %t", err, p.Incomplete)
	}
	for _, o := range outcomes {
		lines = append(lines, fmt.Sprintln(o.Waiter.Session, o.Waiter.Request, o.Outcome, o.Delay))
	}
	return lines
}

// observe applies a revocation and waits out its lock delays. It formats the outcomes like predict.
func observe(f *tabletest.Fixture, commands ...lockcmd.Command) (lines []string, lost int) {
	for delay := range maxTestDelay + 1 {
		for _, e := range f.Send(commands).Events {
			if e.Kind == lockcmd.EventOutcome {
				lines = append(lines, fmt.Sprintln(e.Session, e.Request, e.Outcome, delay))
			}
			if e.Kind == lockcmd.EventGrantEnded {
				lost++
			}
		}
		commands = nil
	}
	return lines, lost
}

// HF-9.9
func TestPreviewMatchesRevocation(t *testing.T) {
	outcomes := 0
	for seed := range uint64(500) {
		rng := rand.New(rand.NewPCG(seed, 1))
		f, held := newTangle(rng)
		for _, i := range rng.Perm(len(held)) {
			g := held[i]
			var command lockcmd.Command = &lockcmd.RevokeGrant{Session: g.Session, Grant: g.Grant}
			if rng.IntN(4) == 0 {
				g.Grant, command = 0, &lockcmd.RevokeSession{Session: g.Session}
			}
			p := view.PreviewRevoke(f.Table, g.Session, g.Grant, 100)
			if p == nil {
				f.MustApply(t, command, lockcmd.Rejected)
				continue
			}
			want, lost := observe(f, command)
			if got := predict(t, p); !slices.Equal(got, want) || len(p.Lost) != lost {
				t.Fatalf("seed %d, %+v: predicted %q and %d lost, want %q and %d", seed, g, got, len(p.Lost), want, lost)
			}
			outcomes += len(want)
		}
		if err := invariant.Check(f.Table); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
	if outcomes < 1000 {
		t.Errorf("only %d outcomes were compared", outcomes)
	}
}

// HF-9.9, HF-30.4: a waiter's exemption from a drain can rest on a grant that is otherwise unrelated to it.
func TestPreviewDuringDrain(t *testing.T) {
	f := tabletest.NewFixture(2)
	grant := f.MustApply(t, f.AcquireX(1, "", "a"), lockcmd.Granted).Grant.ID
	f.MustApply(t, f.AcquireX(2, "holder", "b"), lockcmd.Granted)
	f.MustApply(t, f.AcquireX(2, "waiter", "a"), lockcmd.Queued)
	f.MustApply(t, &lockcmd.EnableSharding{Name: "east", IsDirectory: true}, lockcmd.Done)
	f.MustApply(t, &lockcmd.SetPlacement{Guard: f.Guard(), Placement: lockcmd.Placement{Namespace: lockcmd.DefaultNamespace, Generation: 1, State: lockcmd.Draining, Home: "west"}}, lockcmd.Done)
	got := predict(t, view.PreviewRevoke(f.Table, 1, grant, 100))
	if want, _ := observe(f, &lockcmd.RevokeGrant{Session: 1, Grant: grant}); len(want) != 1 || !slices.Equal(got, want) {
		t.Errorf("predicted %q, want %q, which should be one grant", got, want)
	}
}

// HF-9.9: wait limits run during a lock delay, but sessions are assumed to be renewed.
func TestPreviewDuringLockDelay(t *testing.T) {
	f := tabletest.NewFixture(2)
	holder, impatient := f.AcquireX(1, "", "a"), f.AcquireX(2, "", "a")
	holder.LockDelay, impatient.WaitLimit = 60_000, 500
	grant := f.MustApply(t, holder, lockcmd.Granted).Grant.ID
	f.Send([]lockcmd.Command{
		impatient, &lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: 1000},
		&lockcmd.Acquire{Caller: lockcmd.Caller{Session: 3, Request: 1}, Claims: holder.Claims, WaitLimit: tabletest.Day},
	})
	want := []string{fmt.Sprintln(2, 1, lockcmd.WaitLimitReached, 500), fmt.Sprintln(3, 1, lockcmd.Granted, 60_000)}
	if got := predict(t, view.PreviewRevoke(f.Table, 1, grant, 1)); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// HF-9.9
func TestPreviewIsBounded(t *testing.T) {
	f := tabletest.NewFixtureWithLocks(10, view.MaxSubtableWork)
	grant := f.MustApply(t, f.AcquireX(1, "holder", "tenants/new"), lockcmd.Granted).Grant.ID
	f.MustApply(t, f.AcquireX(2, "waiter", "tenants/new"), lockcmd.Queued)
	if p := view.PreviewRevoke(f.Table, 1, grant, 1); len(predict(t, p)) != 1 || len(p.Snapshot) > 1000 {
		t.Errorf("predicted %q from %d bytes, want one outcome from a few records", predict(t, p), len(p.Snapshot))
	}
	f.MustApply(t, f.AcquireX(3, "waiter", "tenants"), lockcmd.Queued)
	if p := view.PreviewRevoke(f.Table, 1, grant, 1); !p.Incomplete || len(p.Lost) != 1 {
		t.Errorf("incomplete %t with %d lost grants, want true and 1", p.Incomplete, len(p.Lost))
	}
}

// HF-9.9: each wait limit is a batch of its own, and each of these batches examines all deferred requests.
func TestSimulationIsBounded(t *testing.T) {
	const jobs, waits = 100, 900
	f := tabletest.NewFixture(1)
	holder := f.AcquireX(1, "holder", "x")
	holder.LockDelay = 60_000
	grant := f.MustApply(t, holder, lockcmd.Granted).Grant.ID
	link := func(id string, first, second int) *lockcmd.Acquire {
		c := f.Declared(id, fmt.Sprint("r", first), fmt.Sprint("r", second))
		c.Declaration.Claims = append(c.Declaration.Claims, lockcmd.Claim{Name: "x", Mode: lockcmd.S})
		for i := range 16 {
			c.Declaration.Claims = append(c.Declaration.Claims, lockcmd.Claim{Name: fmt.Sprint("s", i), Mode: lockcmd.S})
		}
		slices.SortFunc(c.Declaration.Claims, func(a, b lockcmd.Claim) int { return strings.Compare(a.Name, b.Name) })
		return c
	}
	for i := range jobs {
		f.MustApply(t, link(fmt.Sprint("j", i), i, i+1), lockcmd.Granted)
	}
	for i := range waits {
		c := link(fmt.Sprint("j", i%jobs), i%jobs, i%jobs+1)
		c.Claims, c.WaitLimit = []lockcmd.Claim{{Name: "x", Mode: lockcmd.S}}, 10_000+10*lockcmd.Millis(i)
		f.MustApply(t, c, lockcmd.Queued)
	}
	for i := range jobs {
		f.MustApply(t, link(fmt.Sprint("k", i), jobs, 0), lockcmd.Queued)
	}
	p := view.PreviewRevoke(f.Table, 1, grant, 1)
	if p.Incomplete {
		t.Fatal("the subtable is too large")
	}
	if outcomes, err := p.Simulate(); err != nil || !p.Incomplete || outcomes != nil {
		t.Errorf("got %d outcomes, incomplete %t and error %v, want an incomplete preview", len(outcomes), p.Incomplete, err)
	}
}
