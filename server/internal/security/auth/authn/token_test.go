package authn

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// laggingStore is a follower that learns of changes only through Sync.
type laggingStore struct {
	noQuorum atomic.Bool
	syncs    atomic.Int64

	mu               sync.Mutex
	committed, local map[string]StoredToken
}

const syncLatency = 10 * time.Millisecond

func newLaggingStore() *laggingStore { return &laggingStore{committed: map[string]StoredToken{}} }

func (s *laggingStore) create(name string) GeneratedToken {
	s.mu.Lock()
	defer s.mu.Unlock()
	token := GenerateToken()
	s.committed[token.ID] = StoredToken{Name: name, Hash: token.Hash, Expiry: time.Now().Add(time.Hour)}
	return token
}

func (s *laggingStore) revoke(token GeneratedToken) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.committed, token.ID)
}

func (s *laggingStore) Token(id string) (StoredToken, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	token, ok := s.local[id]
	return token, ok
}

func (s *laggingStore) Sync(context.Context) error {
	s.syncs.Add(1)
	if s.noQuorum.Load() {
		return errors.New("no quorum")
	}
	s.mu.Lock()
	state := maps.Clone(s.committed)
	s.mu.Unlock()
	time.Sleep(syncLatency)
	s.mu.Lock()
	s.local = state
	s.mu.Unlock()
	return nil
}

// HF-14.3
func TestAPIToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLaggingStore()
		token, other := store.create("billing"), store.create("web")
		a := start(t, Config{Tokens: store})
		if id := accepts(t, a, bearer(token.Secret), "token:billing"); id.CredentialID != token.ID || len(id.Groups) != 0 {
			t.Errorf("got %+v, want credential ID %s and no groups", id, token.ID)
		}
		for _, forged := range []string{
			strings.Replace(other.Secret, other.ID, token.ID, 1), TokenPrefix + token.ID, token.Secret + "0", GenerateToken().Secret,
		} {
			rejects(t, a, bearer(forged), ErrInvalid)
		}
		time.Sleep(time.Hour)
		rejects(t, a, bearer(token.Secret), errExpired)
	})
}

// HF-14.4
func TestNewTokenWorksOnLaggingNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLaggingStore()
		a := start(t, Config{Tokens: store})
		time.Sleep(syncLatency / 2) // the sync in flight misses the token
		accepts(t, a, bearer(store.create("billing").Secret), "token:billing")
		accepts(t, a, bearer(store.create("web").Secret), "token:web")
		store.noQuorum.Store(true)
		rejects(t, a, bearer(store.create("search").Secret), ErrUnavailable)
	})
}

// HF-14.4
func TestReplayingNodeRejectsRevokedToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLaggingStore()
		token := store.create("billing")
		store.local = maps.Clone(store.committed)
		store.revoke(token)
		store.noQuorum.Store(true)
		a := start(t, Config{Tokens: store, AllowStale: func(*http.Request) bool { return true }})
		rejects(t, a, bearer(token.Secret), ErrUnavailable)
		store.noQuorum.Store(false)
		rejects(t, a, bearer(token.Secret), ErrInvalid)
	})
}

// HF-14.4
func TestPartitionedNodeStopsAcceptingTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLaggingStore()
		token := store.create("billing")
		request, status := bearer(token.Secret), bearer(token.Secret)
		a := start(t, Config{Tokens: store, AllowStale: func(r *http.Request) bool { return r == status }})
		accepts(t, a, request, "token:billing")
		store.noQuorum.Store(true)
		store.revoke(token)
		time.Sleep(5 * time.Second)
		rejects(t, a, request, ErrUnavailable)
		accepts(t, a, status, "token:billing")
		if _, err := a.Revalidate(request); err != nil {
			t.Errorf("an open stream ended because the quorum was lost: %v", err)
		}
		store.noQuorum.Store(false)
		rejects(t, a, request, ErrInvalid)
		if _, err := a.Revalidate(request); !errors.Is(err, ErrInvalid) {
			t.Errorf("revalidating a revoked token returned %v", err)
		}
	})
}

func TestSteadyTrafficNeverWaitsForSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLaggingStore()
		request := bearer(store.create("billing").Secret)
		a := start(t, Config{Tokens: store})
		begin := time.Now()
		for range 60 {
			time.Sleep(time.Second)
			accepts(t, a, request, "token:billing")
		}
		if waited := time.Since(begin) - time.Minute; waited != 0 {
			t.Errorf("requests waited for %v", waited)
		}
	})
}

// HF-14.4
func TestForgedTokensShareReadBarriers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLaggingStore()
		a := start(t, Config{Tokens: store})
		var wg sync.WaitGroup
		for range 1000 {
			wg.Go(func() { rejects(t, a, bearer(GenerateToken().Secret), ErrInvalid) })
			time.Sleep(time.Millisecond)
		}
		if n := store.syncs.Load(); n > 21 {
			t.Errorf("%d read barriers in one second, want at most 21", n)
		}
		accepts(t, a, bearer(store.create("billing").Secret), "token:billing")
		wg.Wait()
	})
}

// HF-14.5
func TestAdminTokenFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second := GenerateAdminToken(), GenerateAdminToken()
		file := tempFile(t, first+"\n")
		a := start(t, Config{AdminTokenFile: file})
		if id := accepts(t, a, bearer(first), policy.AdminPrincipal); !slices.Equal(id.Groups, []string{policy.AdminGroup}) {
			t.Errorf("got groups %q", id.Groups)
		}
		for _, disable := range []func(){func() { writeFile(t, file, "short") }, func() { os.Remove(file) }} {
			writeFile(t, file, second)
			time.Sleep(time.Second)
			rejects(t, a, bearer(first), ErrInvalid)
			accepts(t, a, bearer(second), policy.AdminPrincipal)
			disable()
			time.Sleep(time.Second)
			rejects(t, a, bearer(second), ErrInvalid)
			rejects(t, a, bearer("short"), ErrInvalid)
		}
	})
}

func BenchmarkAPIToken(b *testing.B) {
	store := newLaggingStore()
	request := bearer(store.create("billing").Secret)
	a := start(b, Config{Tokens: store})
	must(a.Authenticate(request))
	for b.Loop() {
		must(a.Authenticate(request))
	}
}
