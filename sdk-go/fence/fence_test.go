package fence

import (
	"context"
	"database/sql"
	"errors"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// step is one access and whether it is admitted.
type step struct {
	token  int64
	access Access
	ok     bool
}

// accessSequence exercises the rule of HF-6.4.
var accessSequence = []step{
	{5, Write, true},
	{5, Write, true},  // the holder writes again
	{4, Write, false}, // an earlier holder
	{4, Read, false},
	{6, Read, true},   // a reader that was granted later
	{5, Write, false}, // the reader has fenced off the earlier writer
	{5, Read, true},   // which may still read, since there has been no newer write
	{7, Write, true},
	{6, Read, false},
	{0, Write, false}, // invalid tokens
	{-1, Read, false},
}

func checkSequence(t *testing.T, f func(token int64, access Access) error) {
	t.Helper()
	for i, s := range accessSequence {
		err := f(s.token, s.access)
		if s.ok && err != nil || !s.ok && !errors.Is(err, ErrStale) {
			t.Errorf("step %d, token %d: %v", i, s.token, err)
		}
	}
}

// HF-11.4, HF-6.4
func TestGuard(t *testing.T) {
	var g Guard
	checkSequence(t, func(token int64, a Access) error { return g.Check("r", token, a) })
	if err := g.Check("other", 1, Write); err != nil {
		t.Errorf("another resource: %v", err)
	}
}

func TestMarkText(t *testing.T) {
	m := Mark{Seen: 1<<63 - 1, Written: 7}
	if got, err := ParseMark(m.String()); got != m || err != nil {
		t.Error(got, err)
	}
	for _, bad := range []string{"7", "a b", "1 2 3"} {
		if _, err := ParseMark(bad); err == nil {
			t.Errorf("ParseMark(%q) succeeded, want an error", bad)
		}
	}
}

type memoryStore struct {
	mu        sync.Mutex
	value     string
	version   int
	conflicts int // number of upcoming puts that lose a race
}

func (m *memoryStore) Get(context.Context, string) (value, version string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.value, strconv.Itoa(m.version), nil
}

func (m *memoryStore) Put(_ context.Context, _, value, version string) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.conflicts > 0 {
		m.conflicts--
		m.version++
		return false, nil
	}
	if version != strconv.Itoa(m.version) {
		return false, nil
	}
	m.value, m.version = value, m.version+1
	return true, nil
}

func TestCompareAndSet(t *testing.T) {
	store := &memoryStore{conflicts: 3}
	checkSequence(t, func(token int64, a Access) error {
		return CompareAndSet(context.Background(), store, "r", token, a)
	})
}

// HF-11.4
func TestHandler(t *testing.T) {
	var g Guard
	h := Handler(&g, func(r *http.Request) string { return r.URL.Path },
		http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	send := func(method, token string) int {
		r := httptest.NewRequest(method, "/orders/42", nil)
		if token != "" {
			r.Header.Set(Header, token)
		}
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return w.Code
	}
	for i, s := range []struct {
		method, token string
		want          int
	}{
		{"PUT", "", 428}, {"PUT", "x", 428}, {"PUT", "-1", 428},
		{"PUT", "7", 200}, {"PUT", "6", 412}, {"GET", "6", 412}, {"GET", "8", 200}, {"PUT", "7", 412},
	} {
		if got := send(s.method, s.token); got != s.want {
			t.Errorf("step %d: %d, want %d", i, got, s.want)
		}
	}
	header := http.Header{}
	SetHeader(header, 281474976710657)
	if got, err := FromHeader(header); got != 281474976710657 || err != nil {
		t.Error(got, err)
	}
}

// HF-11.4: a single statement compares and updates the mark atomically.
func TestStatements(t *testing.T) {
	const want = "INSERT INTO f (resource, seen, written) VALUES ($1, $2, $3) ON CONFLICT (resource) " +
		"DO UPDATE SET seen = excluded.seen, written = excluded.written WHERE f.seen <= excluded.seen"
	if got := (SQL{Table: "f", Dollars: true}).Statement(Write); got != want {
		t.Error(got)
	}
}

// HF-11.4
func TestSQLCheckRequiresTransaction(t *testing.T) {
	type wrapper struct{ *sql.DB }
	for _, autocommit := range []Execer{new(sql.DB), new(sql.Conn), wrapper{new(sql.DB)}} {
		if err := (SQL{}).Check(t.Context(), autocommit, "r", 1, Write); err == nil || !strings.Contains(err.Error(), "transaction") {
			t.Errorf("%T: got %v", autocommit, err)
		}
	}
}
