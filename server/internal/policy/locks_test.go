package policy

import (
	"errors"
	"testing"
)

// HF-28.5
func TestLockSettingsComeFromLongestPrefix(t *testing.T) {
	p := mustCompile(t, Document{Locks: []LockPolicy{
		{"prod", "", LockSettings{MaxWaiters: 1, Rank: 1}},
		{"*", "a", LockSettings{Rank: 2, Permits: 2}},
		{"prod", "a", LockSettings{Permits: 3}},
		{"prod", "a/b", LockSettings{MaxWaiters: 4}},
	}})
	for lock, want := range map[[2]string]LockSettings{
		{"prod", "ab"}:    {MaxWaiters: 1, Rank: 1},
		{"prod", "a"}:     {MaxWaiters: 1, Rank: 2, Permits: 3},
		{"prod", "a/b/c"}: {MaxWaiters: 4, Rank: 2, Permits: 3},
		{"dev", "a/b"}:    {Rank: 2, Permits: 2},
		{"dev", "b"}:      {},
	} {
		if got := p.Lock(lock[0], lock[1]); got != want {
			t.Errorf("Lock(%q) = %+v, want %+v", lock, got, want)
		}
	}
	if n := testing.AllocsPerRun(10, func() { p.Lock("prod", "a/b/c") }); n != 0 {
		t.Errorf("a lookup allocates %v times", n)
	}
}

// HF-28.5
func TestCompileNamesInvalidLockField(t *testing.T) {
	parent := LockPolicy{"*", "a", LockSettings{MaxTTL: 5000, MaxHold: 5000}}
	for field, l := range map[string]LockPolicy{
		"":            {"prod", "b", LockSettings{}},
		".namespace":  {"", "b", LockSettings{Rank: 1}},
		".prefix":     parent,
		".min_ttl":    {"prod", "a/b", LockSettings{MinTTL: 5001}},
		".max_ttl":    {"prod", "b", LockSettings{MaxTTL: 999}},
		".min_hold":   {"prod", "a/b", LockSettings{MinHold: 5001}},
		".max_hold":   {"prod", "b", LockSettings{MaxHold: -1}},
		".lock_delay": {"prod", "b", LockSettings{LockDelay: 60_001}},
		".permits":    {"prod", "b", LockSettings{Permits: MaxPermits + 1}},
		".resize":     {"prod", "b", LockSettings{Resize: MaxPermits + 1}},
		".ordering":   {"prod", "b", LockSettings{Ordering: "strict"}},
	} {
		_, err := Compile(Document{Locks: []LockPolicy{parent, l}})
		if invalid, ok := errors.AsType[*Error](err); !ok || invalid.Field != "locks[1]"+field {
			t.Errorf("got %v, want an error for locks[1]%s", err, field)
		}
	}
}

// HF-27.11
func TestResizeAppliesToOneName(t *testing.T) {
	for _, l := range []LockPolicy{{"*", "pool", LockSettings{Resize: 2}}, {"prod", "", LockSettings{Resize: 2}}} {
		_, err := Compile(Document{Locks: []LockPolicy{l}})
		if invalid, ok := errors.AsType[*Error](err); !ok || invalid.Field != "locks[0].resize" {
			t.Errorf("%v: got %v, want an error for locks[0].resize", l, err)
		}
	}
	p, err := Compile(Document{Locks: []LockPolicy{{"prod", "pool", LockSettings{Resize: 2}}, {"*", "pool", LockSettings{Rank: 1}}}})
	if err != nil {
		t.Fatal(err)
	}
	got := [...]uint32{p.Resize("prod", "pool"), p.Resize("prod", "pool/a"), p.Resize("dev", "pool"), p.Extract("prod").Locks[0].Resize}
	if want := [...]uint32{2, 0, 0, 2}; got != want {
		t.Errorf("the name, a descendant, another namespace and the export have the sizes %v, want %v", got, want)
	}
}
