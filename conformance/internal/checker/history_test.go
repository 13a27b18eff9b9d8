package checker

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

func granted(id, token int64, session uint64, claims ...*v1.Claim) *v1.WatchLocksResponse {
	return &v1.WatchLocksResponse{Kind: v1.LockEventKind_LOCK_EVENT_KIND_GRANTED, GrantId: id, Token: token,
		SessionId: session, Claims: claims}
}

func claim(name string, mode v1.Mode) *v1.Claim { return &v1.Claim{Name: name, Mode: mode} }

func numbered(slots ...uint32) *v1.Claim {
	return &v1.Claim{Name: "a", Mode: v1.Mode_MODE_INTENTION_EXCLUSIVE, Permits: 4, Take: uint32(len(slots)), Numbered: true, Slots: slots}
}

const (
	x = v1.Mode_MODE_EXCLUSIVE
	s = v1.Mode_MODE_SHARED
)

func TestHistoryDetectsViolations(t *testing.T) {
	ended := &v1.WatchLocksResponse{Kind: v1.LockEventKind_LOCK_EVENT_KIND_RELEASED, GrantId: 1}
	for name, c := range map[string]struct {
		events []*v1.WatchLocksResponse
		want   string
	}{
		"handoff":                   {[]*v1.WatchLocksResponse{granted(1, 1, 1, claim("a", x)), ended, granted(2, 2, 2, claim("a", x))}, ""},
		"concurrent readers":        {[]*v1.WatchLocksResponse{granted(1, 1, 1, claim("a", s)), granted(2, 2, 2, claim("a", s))}, ""},
		"re-entry":                  {[]*v1.WatchLocksResponse{granted(1, 1, 1, claim("a", x)), granted(1, 1, 1, claim("a", x))}, ""},
		"sibling names":             {[]*v1.WatchLocksResponse{granted(1, 1, 1, claim("a/b", x)), granted(2, 2, 2, claim("a/c", x))}, ""},
		"two exclusive holders":     {[]*v1.WatchLocksResponse{granted(1, 1, 1, claim("a", x)), granted(2, 2, 2, claim("a", x))}, "conflict on a ("},
		"reader and writer":         {[]*v1.WatchLocksResponse{granted(1, 1, 1, claim("a", x)), granted(2, 2, 2, claim("a", s))}, "conflict on a ("},
		"below an exclusive holder": {[]*v1.WatchLocksResponse{granted(1, 1, 1, claim("a", x)), granted(2, 2, 2, claim("a/b/c", s))}, "conflict on a ("},
		"decreasing token":          {[]*v1.WatchLocksResponse{granted(5, 5, 1, claim("a", x)), granted(4, 4, 2, claim("b", x))}, "token 4 was issued after token 5"},
		"distinct slots":            {[]*v1.WatchLocksResponse{granted(1, 1, 1, numbered(0, 2)), granted(2, 2, 2, numbered(1))}, ""},
		"shared slot":               {[]*v1.WatchLocksResponse{granted(1, 1, 1, numbered(0, 2)), granted(2, 2, 2, numbered(2))}, "both hold slot 2"},
		"re-entry with a different token": {[]*v1.WatchLocksResponse{granted(1, 1, 1, claim("a", x)), granted(1, 2, 1, claim("a", x))},
			"changed its token"},
	} {
		h := newHistory()
		for _, e := range c.events {
			h.record(e)
		}
		got := strings.Join(h.Violations(), "; ")
		if (c.want == "") != (got == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestConversionUpdatesClaims(t *testing.T) {
	h := newHistory()
	h.record(granted(1, 1, 1, claim("a", s), claim("b", x)))
	h.record(granted(2, 2, 2, claim("a", s)))
	h.record(&v1.WatchLocksResponse{Kind: v1.LockEventKind_LOCK_EVENT_KIND_CONVERTED, GrantId: 1, Token: 1, Claims: []*v1.Claim{{Name: "b"}}})
	if got := h.held.grants[1].Claims; len(got) != 1 || got["a"] != "S" {
		t.Errorf("claims after the drop = %v, want only a:S", got)
	}
	h.record(&v1.WatchLocksResponse{Kind: v1.LockEventKind_LOCK_EVENT_KIND_CONVERTED, GrantId: 1, Token: 3, Claims: []*v1.Claim{claim("a", x)}})
	if got := strings.Join(h.Violations(), "; "); !strings.Contains(got, "conflict on a (") {
		t.Errorf("violations after upgrading a shared lock = %q, want a conflict", got)
	}
}

// HF-3.1, HF-3.2, HF-3.3: the checker has its own implementation of implied claims.
func TestExpand(t *testing.T) {
	got := Expand(map[string]string{"a/b/c": "X", "a/d": "S", "a": "S"})
	for name, want := range map[string]string{"a": "SIX", "a/b": "IX", "a/b/c": "X", "a/d": "S"} {
		if got[name] != want {
			t.Errorf("%s is %s, want %s", name, got[name], want)
		}
	}
}

// HF-5.4: only a listed parent justifies a conflicting grant or a repeated token.
func TestNestedGrants(t *testing.T) {
	type events = []*v1.WatchLocksResponse
	nested := func(id, token int64, c *v1.Claim, parents ...int64) *v1.WatchLocksResponse {
		e := granted(id, token, uint64(id), c)
		e.ParentGrantIds = parents
		return e
	}
	released := &v1.WatchLocksResponse{Kind: v1.LockEventKind_LOCK_EVENT_KIND_RELEASED, GrantId: 1}
	upgraded := &v1.WatchLocksResponse{Kind: v1.LockEventKind_LOCK_EVENT_KIND_CONVERTED, GrantId: 1, Token: 9,
		Claims: []*v1.Claim{claim("r", x)}}
	same, below := claim("a", x), claim("a/1", x)
	for name, c := range map[string]struct {
		events events
		want   string
	}{
		"child below its parent":        {events{nested(2, 2, below, 1)}, ""},
		"inherited twice":               {events{nested(2, 1, same, 1), nested(3, 1, same, 1, 2)}, ""},
		"parent upgrades another name":  {events{nested(2, 1, same, 1), upgraded}, ""},
		"parent upgrades over a child":  {events{nested(2, 1, claim("r", s), 1), upgraded}, "grants 2 and 1 conflict on r "},
		"siblings below the parent":     {events{nested(2, 2, below, 1), nested(3, 3, below, 1)}, "grants 2 and 3 conflict on a/1 "},
		"siblings on the parent's name": {events{nested(2, 1, same, 1), nested(3, 1, same, 1)}, "grants 2 and 3 conflict on a "},
		"grandparent not listed":        {events{nested(2, 1, same, 1), nested(3, 1, same, 2)}, "grants 1 and 3 conflict on a "},
		"token without a parent":        {events{nested(2, 1, claim("r", s))}, "HF-6.1"},
		"token for an uncovered name":   {events{nested(2, 1, below, 1)}, "HF-6.1"},
		"token for an uncovered mode":   {events{nested(2, 1, claim("r", x), 1)}, "HF-6.1"},
		"token of a released parent":    {events{released, nested(2, 1, same, 1)}, "HF-6.1"},
		"outdated token of the parent":  {events{upgraded, nested(2, 1, same, 1)}, "HF-6.1"},
	} {
		h := newHistory()
		h.record(granted(1, 1, 1, same, claim("r", s)))
		for _, e := range c.events {
			h.record(e)
		}
		got := strings.Join(h.Violations(), "; ")
		if (c.want == "") != (got == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestExcessPermitsAreViolation(t *testing.T) {
	h := newHistory()
	for i, want := range []int{0, 0, 1} {
		h.record(&v1.WatchLocksResponse{Kind: v1.LockEventKind_LOCK_EVENT_KIND_GRANTED, GrantId: int64(i + 1), Token: int64(i + 1),
			Claims: []*v1.Claim{{Name: "pool", Mode: v1.Mode_MODE_INTENTION_EXCLUSIVE, Permits: 4, Take: 2}}})
		if got := h.Violations(); len(got) != want {
			t.Errorf("after %d grants: got violations %v, want %d", i+1, got, want)
		}
	}
}
