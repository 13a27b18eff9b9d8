package scenario

import (
	"errors"
	"slices"
	"strings"
	"testing"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

type lockStub struct{ lost error }

func (l *lockStub) Check() error { return l.lost }

// wantConflicts checks that there is exactly one conflict for each substring in want, in order.
func wantConflicts(t *testing.T, checker *tableChecker, want ...string) {
	t.Helper()
	if len(checker.conflicts) != len(want) || (checker.result() == nil) != (len(want) == 0) {
		t.Fatalf("conflicts %q with the result %v, want %q", checker.conflicts, checker.result(), want)
	}
	for i, part := range want {
		if got := strings.ReplaceAll(checker.conflicts[i].Error(), table, "t"); !strings.Contains(got, part) {
			t.Errorf("conflict %q does not contain %q", got, part)
		}
	}
}

func TestTableCheckerDetectsConflicts(t *testing.T) {
	checker := &tableChecker{}
	grant := func(row string, mode holdfast.Mode) holder {
		h := holder{&lockStub{}, holdfast.Claim{Name: table + row, Mode: mode}}
		checker.granted(h)
		return h
	}
	checker.releasing(grant("", holdfast.Exclusive))
	grant("/lost", holdfast.Exclusive).grant.(*lockStub).lost = errors.New("lost")
	grant("/1", holdfast.Shared)
	tableHolder := grant("", holdfast.Shared)
	wantConflicts(t, checker)
	grant("/2", holdfast.Exclusive)
	checker.releasing(tableHolder)
	checker.releasing(grant("/1", holdfast.Exclusive))
	grant("", holdfast.Shared)
	wantConflicts(t, checker, "t/2 was granted (exclusive) while t is still held (shared)", "t/1 was granted (exclusive) while t/1 is",
		"t was granted (shared) while t/2 is")
}

func TestEventCheckerDetectsConflicts(t *testing.T) {
	checker := &eventChecker{}
	emit := func(kind holdfast.LockEventKind, grant int64, row string, mode holdfast.Mode) {
		checker.observe(holdfast.LockEvent{Kind: kind, GrantID: grant, Claims: []holdfast.Claim{{Name: table + row, Mode: mode}}})
	}
	emit(holdfast.EventGranted, 1, "/1", holdfast.Exclusive)
	emit(holdfast.EventQueued, 0, "", holdfast.Shared)
	emit(holdfast.EventExpired, 1, "/1", holdfast.Exclusive)
	emit(holdfast.EventGranted, 2, "", holdfast.Shared)
	checker.handleGap() // the release of grant 2 may have been missed
	emit(holdfast.EventGranted, 3, "/1", holdfast.Exclusive)
	wantConflicts(t, &checker.tableChecker)
	emit(holdfast.EventGranted, 4, "", holdfast.Shared)
	wantConflicts(t, &checker.tableChecker, "t was granted (shared) while t/1 is still held (exclusive)")
	if checker.grants.Load() != 4 {
		t.Errorf("counted %d grants, want 4", checker.grants.Load())
	}
}

func TestTokensMustIncrease(t *testing.T) {
	var tokens tokenChecker
	for _, c := range []struct {
		token int64
		ok    bool
	}{{7, true}, {7, false}, {6, false}, {8, true}} {
		if err := tokens.granted("a", c.token); (err == nil) != c.ok {
			t.Errorf("token %d: got %v", c.token, err)
		}
	}
}

func TestCycleLengths(t *testing.T) {
	for owners, want := range map[int][]int{10: {2, 3, 4}, 14: {2, 3, 4, 2, 3}, 7: {2, 3, 2}} {
		if got := cycleLengths(owners, 4); !slices.Equal(got, want) {
			t.Errorf("%d owners: got %v, want %v", owners, got, want)
		}
	}
}

func TestNameAtDepth(t *testing.T) {
	for depth := 1; depth <= 8; depth++ {
		if name := nameAtDepth(1, 2, depth); strings.Count(name, "/") != depth-1 {
			t.Errorf("%q does not have %d segments", name, depth)
		}
	}
}
