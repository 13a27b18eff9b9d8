package redisproxy

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

func TestUnknownErrorReasonIsReported(t *testing.T) {
	err := connect.NewError(connect.CodeFailedPrecondition, nil)
	detail, detailErr := connect.NewErrorDetail(&v1.Error{Reason: 999, Message: "from a newer server"})
	if detailErr != nil {
		t.Fatal(detailErr)
	}
	err.AddDetail(detail)
	if got, want := string(errorReply(err)), "ERR from a newer server (999)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// HF-10.10: an overloaded cluster refuses reads, and a principal's acquires can fill its calls.
func TestExtensionNeedsOnlyARenewal(t *testing.T) {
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
}

func TestRememberedGrantIsConfirmed(t *testing.T) {
	f := start(t)
	c := f.dial()
	c.run(`SET k a NX EX 100 -> +OK`)
	f.proxy.mu.Lock()
	grants := f.proxy.tenants[""].grants
	f.proxy.mu.Unlock()
	ended, _ := grants.Get("k")
	c.run("DEL k -> :1\n SET k b NX EX 100 -> +OK")
	for _, line := range []string{"GET k -> $b", "EVAL @extend 1 k a 200000 -> :0", "EVAL @extend 1 k b 200000 -> :1", "EVAL @release 1 k b -> :1"} {
		grants.Add("k", ended) // as if another proxy had served the new holder
		c.run(line)
	}
}

// rejectCredentials makes the cluster refuse every RPC as unauthenticated.
func (f *fixture) rejectCredentials() {
	f.onRPC(func(string, func() (*http.Response, error)) (*http.Response, error) {
		w := httptest.NewRecorder()
		err := apierror.ToConnect(apierror.New(apierror.Unauthenticated, "the token has been revoked"))
		writeErr := connect.NewErrorWriter().Write(w, httptest.NewRequest(http.MethodPost, "/", nil), err)
		return w.Result(), writeErr
	})
}

func TestRejectedCredentialClosesItsConnections(t *testing.T) {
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
}

func TestIdleConnectionIsClosedWithItsCredential(t *testing.T) {
	f := start(t)
	f.proxy.mu.Lock()
	f.proxy.credentialCheck = 50 * time.Millisecond
	f.proxy.mu.Unlock()
	c := f.dial()
	c.run("AUTH old -> +OK")
	f.rejectCredentials()
	if _, err := c.r.ReadByte(); !errors.Is(err, io.EOF) {
		t.Errorf("got %v, want the connection closed", err)
	}
}

// HF-28.3: ShedLock implements lockAtLeastFor with one of these commands.
func TestShorterTTLEndsTheLockEarlier(t *testing.T) {
	f := start(t, func(c *Config) { c.DefaultTTL = time.Hour })
	c := f.dial()
	for _, command := range []string{"SET k v XX PX 300", "EVAL @extend 1 k v 300"} {
		c.run(`SET k v NX EX 3000 -> +OK`)
		begin := time.Now()
		c.expect(`\+OK|:1`, command)
		h, err := f.sdk.Lock("k").Acquire(t.Context(), holdfast.WithWaitLimit(30*time.Second))
		f.check(err)
		if elapsed := time.Since(begin); elapsed < 290*time.Millisecond {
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
}

// In Redis the second script would see the addition of the first, so neither may cut the other's time.
func TestConcurrentAdditionsDoNotShorten(t *testing.T) {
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
}

// HF-28.3
func TestDelayedShorteningDoesNotUndoAnExtension(t *testing.T) {
	f := start(t)
	c := f.dial()
	c.run("SET k v NX EX 900 -> +OK\n TTL k -> :###")
	lock, err := f.sdk.GetLock(t.Context(), "k")
	f.check(err)
	locks, holder := holdfastv1connect.NewLockServiceClient(http.DefaultClient, f.node.URL()), lock.Holders[0]
	req := &v1.RenewRequest{SessionId: holder.SessionID, GrantId: holder.Grant.ID, Lease: durationpb.New(90 * time.Second)}
	renewal, err := locks.Renew(t.Context(), req)
	f.check(err)
	req.Lease, req.ShortenAfter = nil, renewal.GetStamp().GetIndex()
	for _, transcript := range []string{"TTL k -> :##\n EXPIRE k 900 -> :1", "TTL k -> :###"} {
		_, err = locks.Renew(t.Context(), req)
		f.check(err)
		c.run(transcript)
	}
}
