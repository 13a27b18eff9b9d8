package locktable_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

const (
	testCapacity = 1 << 20
	testMinShare = 8 << 10
)

// newSharedFixture returns a table with a capacity, in which every principal may lock and revoke anything.
func newSharedFixture(t *testing.T) *tabletest.Fixture {
	f := tabletest.NewFixture(0)
	f.MustApply(t, &lockcmd.SetPolicy{Policy: policy.Document{Roles: []policy.Role{
		{Name: "all", Subjects: []string{"token:*"}, Rules: []policy.Rule{{Actions: []string{"lock", "revoke"}, Namespace: "*"}}},
	}}}, lockcmd.Done)
	f.MustApply(t, &lockcmd.SetCapacity{Capacity: lockcmd.Capacity{Bytes: testCapacity, MinShare: testMinShare}}, lockcmd.Done)
	return f
}

func openAs(f *tabletest.Fixture, t *testing.T, principal string) lockcmd.Caller {
	t.Helper()
	return lockcmd.Caller{Principal: principal, Session: f.MustApply(t, &lockcmd.OpenSession{Principal: principal, Namespace: "ns", TTL: tabletest.Day}, lockcmd.Done).Session}
}

// fillShare applies commands until one is rejected for the sender's share of memory.
func fillShare(f *tabletest.Fixture, t *testing.T, command func(i int) lockcmd.Command) {
	t.Helper()
	for i := 0; f.Send([]lockcmd.Command{command(i)}).Results[0].Quota.Resource != lockcmd.ResourceMemory; i++ {
		if i > testCapacity/256 {
			t.Fatal("the share was never reached")
		}
	}
}

func lockAs(c lockcmd.Caller, name string, mode lockcmd.Mode) *lockcmd.Acquire {
	return &lockcmd.Acquire{Caller: c, Claims: []lockcmd.Claim{{Name: name, Mode: mode}}}
}

// HF-16.11
func TestGreedyPrincipalsLeaveRoomForOthers(t *testing.T) {
	for name, step := range map[string]func(c lockcmd.Caller, i int) lockcmd.Command{
		"sessions in many namespaces": func(c lockcmd.Caller, i int) lockcmd.Command {
			return &lockcmd.OpenSession{Principal: c.Principal, Namespace: fmt.Sprint("n", i), TTL: 1}
		},
		"grants": func(c lockcmd.Caller, i int) lockcmd.Command {
			return lockAs(c, fmt.Sprint(c.Session, "-", i), lockcmd.X)
		},
		"waiters": func(c lockcmd.Caller, i int) lockcmd.Command {
			return &lockcmd.Acquire{Caller: c, Owner: fmt.Sprint(i), Claims: []lockcmd.Claim{{Name: "hot", Mode: lockcmd.X}}, WaitLimit: tabletest.Day}
		},
		"tombstones": func(c lockcmd.Caller, i int) lockcmd.Command {
			a := lockAs(c, fmt.Sprint(c.Session, "-", i), lockcmd.X)
			a.MaxHold, a.LockDelay = 1, tabletest.Day
			return a
		},
		"cancelled nonces": func(c lockcmd.Caller, i int) lockcmd.Command {
			return &lockcmd.Cancel{Caller: lockcmd.Caller{Principal: c.Principal}, Namespace: "ns", Nonce: fmt.Sprint(i)}
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSharedFixture(t)
			for n := range 50 {
				greedy := openAs(f, t, fmt.Sprint("token:greedy", n))
				fillShare(f, t, func(i int) lockcmd.Command { return step(greedy, i) })
			}
			if used := f.Usage(lockcmd.PrincipalScope, "token:greedy0").Bytes; used < testCapacity*9/10 || used > testCapacity*16/17+2048 {
				t.Errorf("the first principal uses %d bytes, want about 16/17 of %d", used, testCapacity)
			}
			f.MustApply(t, lockAs(openAs(f, t, "token:quiet"), "ledger", lockcmd.X), lockcmd.Granted)
			if f.Restored(t).Hash() != f.Hash() {
				t.Error("restored table diverged")
			}
		})
	}
}

// HF-16.11
func TestReserveBoundsAnyNumberOfPrincipals(t *testing.T) {
	f := newSharedFixture(t)
	for n := range 200 {
		fillShare(f, t, func(int) lockcmd.Command {
			return &lockcmd.OpenSession{Principal: fmt.Sprint("token:", n), Namespace: "ns", TTL: tabletest.Day}
		})
	}
	if limit := int64(testCapacity + admit.MinShares*testMinShare); f.State().Memory.Bytes > limit {
		t.Errorf("the table has %d bytes, want at most %d", f.State().Memory.Bytes, limit)
	}
}

// HF-16.11: a principal at its share cannot enlarge the state that it already has, but can release it.
func TestStateOfPrincipalAtItsShareCannotGrow(t *testing.T) {
	f := newSharedFixture(t)
	c, reason := openAs(f, t, "token:greedy"), strings.Repeat("r", 1024)
	fillShare(f, t, func(i int) lockcmd.Command { return lockAs(c, fmt.Sprint(i), lockcmd.S) })
	f.MustApply(t, &lockcmd.SetCapacity{Capacity: lockcmd.Capacity{Bytes: testCapacity / 2, MinShare: testMinShare}}, lockcmd.Done)
	for _, command := range []lockcmd.Command{
		&lockcmd.Renew{Caller: c, Grant: 1, MinHold: tabletest.Day},
		&lockcmd.Convert{Caller: c, Grant: 1, Mode: lockcmd.X},
		&lockcmd.RequestRelease{Principal: c.Principal, Grant: 1, Reason: reason},
	} {
		if got := f.MustApply(t, command, lockcmd.Rejected).Quota.Resource; got != lockcmd.ResourceMemory {
			t.Errorf("%s was rejected for %q, want the share of memory", command.Kind(), got)
		}
	}
	f.MustApply(t, &lockcmd.Renew{Caller: c, Grant: 1}, lockcmd.Done)
	f.MustApply(t, &lockcmd.Release{Caller: c, Grant: 1}, lockcmd.Done)
	f.MustApply(t, &lockcmd.RequestRelease{Principal: "token:operator", Grant: 2, Reason: reason}, lockcmd.Done)

	// Small results, and then large ones.
	for c.Request = 1; c.Request < 1000; c.Request++ {
		f.MustApply(t, &lockcmd.Renew{Caller: c, Grant: 2}, lockcmd.Done)
	}
	if got, want := f.Usage(lockcmd.PrincipalScope, c.Principal).Results, int64(testMinShare/admit.BytesPerReservedResult); got != want {
		t.Errorf("the principal retains %d results, want %d", got, want)
	}
	f.MustApply(t, &lockcmd.RevokeSession{Principal: c.Principal, Session: c.Session, Reason: reason}, lockcmd.Done)
	if _, detail, _ := view.SessionEnd(f.Table, c.Session); detail != "" {
		t.Errorf("the session retains a reason of %d bytes", len(detail))
	}
	f.Restored(t)
}

// HF-16.2
func TestLargeResultsCannotReplaceSmallOnesAboveShare(t *testing.T) {
	f := newSharedFixture(t)
	name := strings.Repeat("n", 500)
	c := openAs(f, t, "token:greedy")
	for c.Request = 1; c.Request <= 1024; c.Request++ {
		f.MustApply(t, &lockcmd.Cancel{Caller: c}, lockcmd.Cancelled)
	}
	f.MustApply(t, &lockcmd.SetCapacity{Capacity: lockcmd.Capacity{Bytes: 1, MinShare: testMinShare}}, lockcmd.Done)
	before := f.State().Memory.Bytes
	for ; c.Request <= 1100; c.Request++ {
		locktable.AddDedupEntry(locktable.EngineOf(f.Table), f.State().Sessions[c.Session], c.Request, 0, state.DedupWaitable, &lockcmd.Result{Cause: lockcmd.NewCause(lockcmd.ClaimNotDeclared, name)})
	}
	if f.State().Memory.Bytes > before {
		t.Errorf("the results grew from %d to %d bytes", before, f.State().Memory.Bytes)
	}
}

// HF-16.2: the leader can rely on MemoryUsage.Reserved, because a tombstone is created without a check.
func TestGrantReservesMemoryForItsTombstone(t *testing.T) {
	for _, suffix := range []string{"", strings.Repeat("/x", 7)} {
		const grants = 2000
		f := tabletest.NewFixture(1)
		for i := range grants {
			c := lockAs(lockcmd.Caller{Session: 1}, fmt.Sprint(i, suffix), lockcmd.X)
			c.MinHold = tabletest.Day
			f.MustApply(t, c, lockcmd.Granted)
		}
		before := f.State().Memory
		growth := tabletest.LiveHeapGrowth(func() {
			for i := range grants {
				f.MustApply(t, &lockcmd.Release{Caller: lockcmd.Caller{Session: 1}, Grant: lockcmd.GrantID(i + 1)}, lockcmd.Done)
			}
		})
		t.Logf("%.2f bytes of memory per reserved byte", float64(growth)/float64(before.Reserved))
		if growth > before.Reserved || f.State().Memory.Bytes > before.Bytes || f.State().Memory.Reserved != 0 {
			t.Errorf("the heap grew by %d bytes, and the usage changed from %+v to %+v", growth, before, f.State().Memory)
		}
	}
}

// HF-8.5
func TestDeadlockReportsHaveSizeLimit(t *testing.T) {
	f := tabletest.NewFixture(1)
	steps := make([]lockcmd.CycleStep, lockcmd.MaxCycleSteps)
	for i := range steps {
		steps[i].Name = strings.Repeat("n", 512)
	}
	for range 200 {
		locktable.ReportDeadlock(locktable.EngineOf(f.Table), f.State().Namespaces[lockcmd.DefaultNamespace], steps, lockcmd.Index{})
	}
	if got := locktable.StateOf(f.Restored(t)).ReportBytes; got > locktable.MaxReportBytes || got < locktable.MaxReportBytes*9/10 {
		t.Errorf("the reports have %d bytes, want just under %d", got, locktable.MaxReportBytes)
	}
}

// HF-16.11
func TestOnlyPrincipalWithoutAuthenticationHasWholeCapacity(t *testing.T) {
	f := newSharedFixture(t)
	c := openAs(f, t, "")
	fillShare(f, t, func(i int) lockcmd.Command { return lockAs(c, fmt.Sprint(i), lockcmd.X) })
	if used := f.State().Memory.Bytes; used > testCapacity || used < testCapacity-1024 {
		t.Errorf("the principal uses %d bytes, want just under %d", used, testCapacity)
	}
}
