package redisproxy

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"connectrpc.com/connect/v2/connectproto"
	lru "github.com/hashicorp/golang-lru/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

func TestUnknownErrorReasonIsReported(t *testing.T) {
	err := connect.NewError(connect.CodeFailedPrecondition, "")
	detail, detailErr := connectproto.NewErrorDetail(&v1.Error{Reason: 999, Message: "from a newer server"})
	if detailErr != nil {
		t.Fatal(detailErr)
	}
	err = err.WithDetail(detail)
	if got, want := string(errorReply(err)), "ERR from a newer server (999)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// HF-10.10: an overloaded cluster refuses reads, and a principal's acquires can fill its calls.
func TestExtensionNeedsOnlyARenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		c := f.dial()
		c.run(`SET k v NX EX 100 -> +OK`)
		f.proxy.mu.Lock()
		calls := f.proxy.tenants[""].calls
		f.proxy.mu.Unlock()
		for range maxCalls {
			calls <- struct{}{}
		}
		c.run(`
		EVAL @extend 1 k v 200000 -> :1
		SET k v IFEQ v EX 300 -> +OK
		EXPIRE k 490 -> :1`)
		for range maxCalls {
			<-calls
		}
		c.run(`TTL k -> :4##`)
	})
}

// expectRPCs checks lines of the form "command -> reply | RPCs".
func (c *client) expectRPCs(transcript string) {
	c.Helper()
	var mu sync.Mutex
	var methods []string
	c.onRPC(func(method string, send func() (*http.Response, error)) (*http.Response, error) {
		if method != "WhoAmI" { // the periodic check of the credential
			mu.Lock()
			methods = append(methods, method)
			mu.Unlock()
		}
		return send()
	})
	defer c.intercept.Store(nil)
	for line := range strings.Lines(strings.TrimSpace(transcript)) {
		exchange, want, _ := strings.Cut(strings.TrimSpace(line), " | ")
		c.run(exchange)
		mu.Lock()
		if got := strings.Join(methods, " "); got != want {
			c.Errorf("%s: got the RPCs %q, want %q", exchange, got, want)
		}
		methods = nil
		mu.Unlock()
	}
}

func (f *fixture) rememberedGrants() *lru.Cache[string, *grant] {
	f.proxy.mu.Lock()
	defer f.proxy.mu.Unlock()
	return f.proxy.tenants[""].grants
}

func TestAcquireAndReleaseNeedOneRequestEach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t).dial()
		c.run(`GET connected -> nil`)
		c.expectRPCs(`
		SET k a NX EX 100 -> +OK | Acquire
		SET k b NX EX 100 -> nil | Acquire
		EVAL @release 1 k b -> :0 | GetLock
		EVAL @release 1 k a -> :1 | Release
		EVAL @release 1 k a -> :0 | GetLock
		EVAL @acquire 2 k l a 100000 -> :2 | Acquire
		EVAL @release 2 l k a -> :2 | Release
		EVAL @obtain 1 k a 100000 -> :1 | Acquire
		EVAL @obtain 1 k a 200000 -> :1 | Renew
		DELEX k IFEQ a -> :1 | Release`)
	})
}

// Each command starts with the memory of an ended grant, as if another proxy had served the new holder.
func TestRememberedGrantIsConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		c := f.dial()
		c.run(`SET k a NX EX 100 -> +OK`)
		ended, _ := f.rememberedGrants().Get("k")
		c.run("DEL k -> :1\n SET k b NX EX 100 -> +OK")
		for _, line := range []string{
			"EVAL @release 1 k a -> :0 | Release GetLock",
			"DELEX k IFEQ a -> :0 | Release GetLock",
			"EVAL @extend 1 k a 200000 -> :0 | Renew GetLock",
			"HOLDFAST.TOKEN k a -> nil | GetLock",
			"GET k -> $b | GetLock",
			"EVAL @extend 1 k b 200000 -> :1 | GetLock Renew",
			"EVAL @release 1 k b -> :1 | GetLock Release",
			"EVAL @release 1 k a -> :0 | Release GetLock",
		} {
			f.rememberedGrants().Add("k", ended)
			c.expectRPCs(line)
		}
	})
}

func TestReleaseReportsALostLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		c := f.dial()
		c.run("SET expired a NX PX 100 -> +OK\n SET revoked a NX EX 100 -> +OK")
		lock, err := f.sdk.GetLock(t.Context(), "revoked")
		f.check(err)
		_, err = holdfastv1connect.NewAdminServiceClient(f.rpc()).RevokeGrant(t.Context(),
			&v1.RevokeGrantRequest{SessionId: lock.Holders[0].SessionID, GrantId: lock.Holders[0].Grant.ID, Reason: "test"})
		f.check(err)
		h, err := f.sdk.Lock("expired").Acquire(t.Context())
		f.check(err)
		c.expectRPCs(`
		EVAL @release 1 expired a -> :0 | Release GetLock
		EVAL @release 1 revoked a -> :0 | Release GetLock`)
		f.check(h.Release(t.Context()))
	})
}

// The proxy has forgotten the holder, as if another proxy had served it.
func TestKeyThatIsGuessedFreeIsConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		c := f.dial()
		c.run(`SET k a NX EX 100 -> +OK`)
		f.rememberedGrants().Purge()
		c.expectRPCs(`
		EVAL @obtain 1 k b 100000 -> :0 | Acquire GetLock
		EVAL @obtain 1 k b 100000 -> :0 | GetLock`)
		f.rememberedGrants().Purge()
		f.check(f.sdk.Admin().Freeze(t.Context(), "k", "refuses an acquire, but not an extension"))
		c.expectRPCs(`EVAL @obtain 1 k a 200000 -> :1 | Acquire GetLock Renew`)
	})
}

// rejectCredentials makes the cluster refuse every RPC as unauthenticated.
func (f *fixture) rejectCredentials() {
	f.onRPC(func(string, func() (*http.Response, error)) (*http.Response, error) {
		w := httptest.NewRecorder()
		err := apierror.ToConnect(apierror.New(apierror.Unauthenticated, "the token has been revoked"))
		writeErr := connecthttp.NewErrorWriter().Write(w, httptest.NewRequest(http.MethodPost, "/", nil), err)
		return w.Result(), writeErr
	})
}

func TestRejectedCredentialClosesItsConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		active, idle, other := f.dial(), f.dial(), f.dial()
		active.run("AUTH old -> +OK\n SET k v NX EX 100 -> +OK")
		idle.run("AUTH old -> +OK")
		other.run("AUTH new -> +OK")
		f.rejectCredentials()
		other.run("AUTH wrong -> -WRONGPASS...")
		active.run("EXPIRE k 200 -> -NOAUTH...")
		f.intercept.Store(nil)
		for _, c := range []*client{active, idle} {
			if _, err := c.r.ReadByte(); !errors.Is(err, io.EOF) {
				t.Errorf("got %v, want the connection closed", err)
			}
		}
		other.run("EXPIRE k 200 -> :1")
	})
}

func TestIdleConnectionIsClosedWithItsCredential(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		c := f.dial()
		c.run("AUTH old -> +OK")
		f.rejectCredentials()
		if _, err := c.r.ReadByte(); !errors.Is(err, io.EOF) {
			t.Errorf("got %v, want the connection closed", err)
		}
	})
}

// HF-28.3: ShedLock implements lockAtLeastFor with one of these commands.
func TestShorterTTLEndsTheLockEarlier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, func(c *Config) { c.DefaultTTL = time.Hour })
		c := f.dial()
		for _, command := range []string{"SET k v XX PX 300", "EVAL @extend 1 k v 300"} {
			c.run(`SET k v NX EX 3000 -> +OK`)
			begin := time.Now()
			c.expect(`\+OK|:1`, command)
			h, err := f.sdk.Lock("k").Acquire(t.Context())
			f.check(err)
			if elapsed := time.Since(begin); elapsed < 299*time.Millisecond || elapsed > 500*time.Millisecond {
				t.Errorf("%s: got the lock after %s", command, elapsed)
			}
			f.check(h.Release(t.Context()))
		}
		c.run(`
		SETNX k v -> :1
		EXPIRE k 90 -> :1
		TTL k -> :##
		EVAL @acquire 2 a b v 900000 -> :2
		EXPIRE a 90 -> :1
		TTL b -> :###`)
	})
}

// In Redis the second script would see the addition of the first, so neither may cut the other's time.
func TestConcurrentAdditionsDoNotShorten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		const add = `return redis.call("pexpire", "k", redis.call("pttl", "k") + ARGV[1])`
		a, b := f.dial(), f.dial()
		a.run(`SET k v NX EX 100 -> +OK`)
		f.onRPC(func(method string, send func() (*http.Response, error)) (*http.Response, error) {
			if method == "Renew" {
				f.intercept.Store(nil)
				b.expect(":1", "EVAL", add, "0", "2000000")
			}
			return send()
		})
		a.expect(":1", "EVAL", add, "0", "50000")
		a.run(`TTL k -> :21##`)
	})
}

// HF-28.3
func TestDelayedShorteningDoesNotUndoAnExtension(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		c := f.dial()
		c.run("SET k v NX EX 900 -> +OK\n TTL k -> :###")
		lock, err := f.sdk.GetLock(t.Context(), "k")
		f.check(err)
		locks, holder := holdfastv1connect.NewLockServiceClient(f.rpc()), lock.Holders[0]
		req := &v1.RenewRequest{SessionId: holder.SessionID, GrantId: holder.Grant.ID, Lease: durationpb.New(90 * time.Second)}
		renewal, err := locks.Renew(t.Context(), req)
		f.check(err)
		req.Lease, req.ShortenAfter = nil, renewal.GetStamp().GetIndex()
		for _, transcript := range []string{"TTL k -> :##\n EXPIRE k 900 -> :1", "TTL k -> :###"} {
			_, err = locks.Renew(t.Context(), req)
			f.check(err)
			c.run(transcript)
		}
	})
}
