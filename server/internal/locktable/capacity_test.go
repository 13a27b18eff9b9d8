package locktable

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

const (
	testCapacity = 1 << 20
	testMinShare = 8 << 10
)

// newSharedFixture returns a table with a capacity, in which every principal may lock and revoke anything.
func newSharedFixture(t *testing.T) *fixture {
	f := newFixture(0)
	f.mustApply(t, &SetPolicy{Policy: policy.Document{Roles: []policy.Role{
		{Name: "all", Subjects: []string{"token:*"}, Rules: []policy.Rule{{Actions: []string{"lock", "revoke"}, Namespace: "*"}}},
	}}}, Done)
	f.mustApply(t, &SetCapacity{Capacity{Bytes: testCapacity, MinShare: testMinShare}}, Done)
	return f
}

func (f *fixture) openAs(t *testing.T, principal string) Caller {
	t.Helper()
	return Caller{Principal: principal, Session: f.mustApply(t, &OpenSession{Principal: principal, Namespace: "ns", TTL: day}, Done).Session}
}

// fillShare applies commands until one is rejected for the sender's share of memory.
func (f *fixture) fillShare(t *testing.T, command func(i int) Command) {
	t.Helper()
	for i := 0; f.apply([]Command{command(i)}).Results[0].Quota.Resource != ResourceMemory; i++ {
		if i > testCapacity/256 {
			t.Fatal("the share was never reached")
		}
	}
}

func lockAs(c Caller, name string, mode Mode) *Acquire {
	return &Acquire{Caller: c, Claims: []Claim{{Name: name, Mode: mode}}}
}

// HF-16.11
func TestGreedyPrincipalsLeaveRoomForOthers(t *testing.T) {
	for name, step := range map[string]func(c Caller, i int) Command{
		"sessions in many namespaces": func(c Caller, i int) Command {
			return &OpenSession{Principal: c.Principal, Namespace: fmt.Sprint("n", i), TTL: 1}
		},
		"grants": func(c Caller, i int) Command { return lockAs(c, fmt.Sprint(c.Session, "-", i), X) },
		"waiters": func(c Caller, i int) Command {
			return &Acquire{Caller: c, Owner: fmt.Sprint(i), Claims: []Claim{{Name: "hot", Mode: X}}, WaitLimit: day}
		},
		"tombstones": func(c Caller, i int) Command {
			a := lockAs(c, fmt.Sprint(c.Session, "-", i), X)
			a.MaxHold, a.LockDelay = 1, day
			return a
		},
		"cancelled nonces": func(c Caller, i int) Command {
			return &Cancel{Caller: Caller{Principal: c.Principal}, Namespace: "ns", Nonce: fmt.Sprint(i)}
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSharedFixture(t)
			for n := range 50 {
				greedy := f.openAs(t, fmt.Sprint("token:greedy", n))
				f.fillShare(t, func(i int) Command { return step(greedy, i) })
			}
			if used := f.Usage(PrincipalScope, "token:greedy0").Bytes; used < testCapacity*9/10 || used > testCapacity*16/17+2048 {
				t.Errorf("the first principal uses %d bytes, want about 16/17 of %d", used, testCapacity)
			}
			f.mustApply(t, lockAs(f.openAs(t, "token:quiet"), "ledger", X), Granted)
			if f.restored(t).Hash() != f.Hash() {
				t.Error("restored table diverged")
			}
		})
	}
}

// HF-16.11
func TestReserveBoundsAnyNumberOfPrincipals(t *testing.T) {
	f := newSharedFixture(t)
	for n := range 200 {
		f.fillShare(t, func(int) Command { return &OpenSession{Principal: fmt.Sprint("token:", n), Namespace: "ns", TTL: day} })
	}
	if limit := int64(testCapacity + minShares*testMinShare); f.memory.Bytes > limit {
		t.Errorf("the table has %d bytes, want at most %d", f.memory.Bytes, limit)
	}
}

// HF-16.11: a principal at its share cannot enlarge the state that it already has, but can release it.
func TestStateOfPrincipalAtItsShareCannotGrow(t *testing.T) {
	f := newSharedFixture(t)
	c, reason := f.openAs(t, "token:greedy"), strings.Repeat("r", 1024)
	f.fillShare(t, func(i int) Command { return lockAs(c, fmt.Sprint(i), S) })
	f.mustApply(t, &SetCapacity{Capacity{Bytes: testCapacity / 2, MinShare: testMinShare}}, Done)
	for _, command := range []Command{
		&Renew{Caller: c, Grant: 1, MinHold: day},
		&Convert{Caller: c, Grant: 1, Mode: X},
		&RequestRelease{Principal: c.Principal, Grant: 1, Reason: reason},
	} {
		if got := f.mustApply(t, command, Rejected).Quota.Resource; got != ResourceMemory {
			t.Errorf("%s was rejected for %q, want the share of memory", command.Kind(), got)
		}
	}
	f.mustApply(t, &Renew{Caller: c, Grant: 1}, Done)
	f.mustApply(t, &Release{Caller: c, Grant: 1}, Done)
	f.mustApply(t, &RequestRelease{Principal: "token:operator", Grant: 2, Reason: reason}, Done)

	// Small results, and then large ones.
	for c.Request = 1; c.Request < 1000; c.Request++ {
		f.mustApply(t, &Renew{Caller: c, Grant: 2}, Done)
	}
	if got, want := f.Usage(PrincipalScope, c.Principal).Results, int64(testMinShare/bytesPerReservedResult); got != want {
		t.Errorf("the principal retains %d results, want %d", got, want)
	}
	f.mustApply(t, &RevokeSession{Principal: c.Principal, Session: c.Session, Reason: reason}, Done)
	if _, detail, _ := f.SessionEnd(c.Session); detail != "" {
		t.Errorf("the session retains a reason of %d bytes", len(detail))
	}
	f.restored(t)
}

// HF-16.2
func TestLargeResultsCannotReplaceSmallOnesAboveShare(t *testing.T) {
	f := newSharedFixture(t)
	name := strings.Repeat("n", 500)
	c := f.openAs(t, "token:greedy")
	for c.Request = 1; c.Request <= 1024; c.Request++ {
		f.mustApply(t, &Cancel{Caller: c}, Cancelled)
	}
	f.mustApply(t, &SetCapacity{Capacity{Bytes: 1, MinShare: testMinShare}}, Done)
	before := f.memory.Bytes
	for ; c.Request <= 1100; c.Request++ {
		f.addDedupEntry(f.sessions[c.Session], c.Request, 0, dedupWaitable, &Result{Cause: newCause(ClaimNotDeclared, name)})
	}
	if f.memory.Bytes > before {
		t.Errorf("the results grew from %d to %d bytes", before, f.memory.Bytes)
	}
}

// HF-16.2: the leader can rely on MemoryUsage.Reserved, because a tombstone is created without a check.
func TestGrantReservesMemoryForItsTombstone(t *testing.T) {
	for _, suffix := range []string{"", strings.Repeat("/x", 7)} {
		const grants = 2000
		f := newFixture(1)
		for i := range grants {
			c := lockAs(Caller{Session: 1}, fmt.Sprint(i, suffix), X)
			c.MinHold = day
			f.mustApply(t, c, Granted)
		}
		before := f.memory
		growth := liveHeapGrowth(func() {
			for i := range grants {
				f.mustApply(t, &Release{Caller: Caller{Session: 1}, Grant: GrantID(i + 1)}, Done)
			}
		})
		t.Logf("%.2f bytes of memory per reserved byte", float64(growth)/float64(before.Reserved))
		if growth > before.Reserved || f.memory.Bytes > before.Bytes || f.memory.Reserved != 0 {
			t.Errorf("the heap grew by %d bytes, and the usage changed from %+v to %+v", growth, before, f.memory)
		}
	}
}

// HF-8.5
func TestDeadlockReportsHaveSizeLimit(t *testing.T) {
	f := newFixture(1)
	steps := make([]CycleStep, maxCycleSteps)
	for i := range steps {
		steps[i].Name = strings.Repeat("n", 512)
	}
	for range 200 {
		f.reportDeadlock(f.namespaces[DefaultNamespace], steps, Index{})
	}
	if got := f.restored(t).reportBytes; got > maxReportBytes || got < maxReportBytes*9/10 {
		t.Errorf("the reports have %d bytes, want just under %d", got, maxReportBytes)
	}
}

// HF-16.11
func TestOnlyPrincipalWithoutAuthenticationHasWholeCapacity(t *testing.T) {
	f := newSharedFixture(t)
	c := f.openAs(t, "")
	f.fillShare(t, func(i int) Command { return lockAs(c, fmt.Sprint(i), X) })
	if used := f.memory.Bytes; used > testCapacity || used < testCapacity-1024 {
		t.Errorf("the principal uses %d bytes, want just under %d", used, testCapacity)
	}
}
