package redisproxy

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// cachedGrant belongs to a client without an SDK, which answers a recall only when the test says so.
type cachedGrant struct {
	*fixture
	locks   lockService
	session uint64
	id      int64
}

func (f *fixture) cache(name string) *cachedGrant {
	opened, err := holdfastv1connect.NewSessionServiceClient(f.rpc()).OpenSession(f.Context(),
		&v1.OpenSessionRequest{Ttl: durationpb.New(time.Hour)})
	f.check(err)
	g := &cachedGrant{fixture: f, locks: holdfastv1connect.NewLockServiceClient(f.rpc()), session: opened.GetSessionId()}
	resp, err := g.locks.Acquire(f.Context(), &v1.AcquireRequest{SessionId: g.session, RequestId: 1, Name: name, Cached: true})
	f.check(err)
	if !resp.GetGrant().GetCached() {
		f.Fatalf("got %v, want a cached grant", resp)
	}
	g.id = resp.GetGrant().GetId()
	return g
}

// answerAcquire releases the grant, or confirms its use, when the proxy is about to send an acquire.
func (g *cachedGrant) answerAcquire(idle bool) {
	g.onRPC(func(method string, send func() (*http.Response, error)) (_ *http.Response, err error) {
		if method == "Acquire" && idle {
			_, err = g.locks.Release(g.Context(), &v1.ReleaseRequest{SessionId: g.session, RequestId: 2, GrantId: g.id})
		} else if method == "Acquire" {
			_, err = g.locks.Renew(g.Context(), &v1.RenewRequest{SessionId: g.session, RequestId: 2, GrantId: g.id})
		}
		if err != nil {
			g.Error(err)
		}
		return send()
	})
}

// HF-32.5. A client that has been polling makes the proxy read a key before it acquires it.
func TestEveryFormOfAcquireAsksForACachedLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		c := f.dial()
		for _, form := range []struct{ command, idle, busy string }{
			{"SET a/k v NX EX 100", "+OK", "nil"},
			{"EVAL @acquire 1 a/k v 100000", ":1", ":0"},
			{"EVAL @obtain 1 a/k v 100000", ":1", ":0"},
		} {
			for _, name := range []string{"a/k", "a"} {
				for _, idle := range []bool{false, true} {
					g := f.cache(name)
					c.run("EXISTS a/k -> :1")
					f.rememberedGrants().Add("a/k", nil)
					g.answerAcquire(idle)
					if idle {
						c.run(form.command + " -> " + form.idle + "\n DEL a/k -> :1")
						continue
					}
					c.run(form.command + " -> " + form.busy)
					_, err := g.locks.Release(t.Context(), &v1.ReleaseRequest{SessionId: g.session, RequestId: 3, GrantId: g.id})
					f.check(err)
				}
			}
		}
	})
}

func TestOnlyAnAcquireRecallsACachedLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		c := f.dial()
		g := f.cache("k")
		c.run(`GET connected -> nil`)
		c.expectRPCs(`
		GET k -> $holdfast: taken... | GetLock
		EVAL @release 1 k v -> :0 | GetLock
		DEL k -> -ERR "k" is taken, but not by a Redis client... | GetLock
		EVAL @obtain 1 k v 100000 -> -ERR "k" cannot be locked at present: a client has cached it and does not respond (SUSPENDED) | Acquire`)
		lock, err := g.locks.GetLock(t.Context(), &v1.GetLockRequest{Name: "k"})
		f.check(err)
		if got := lock.GetLock().GetHolders()[0].GetGrant(); got.GetReleaseRequested() == nil {
			t.Errorf("got %v, want a release request", got)
		}
	})
}

func TestRedisClientGetsALockThatAnSDKHasCached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		c := f.dial()
		h, err := f.sdk.Lock("k", holdfast.WithCached()).Acquire(t.Context())
		f.check(err)
		f.check(h.Release(t.Context()))
		c.run("SET k v NX EX 100 -> +OK")
	})
}
