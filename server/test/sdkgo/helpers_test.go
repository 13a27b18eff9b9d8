// Package sdkgo runs the Go SDK against the real server, in memory and in virtual time. It is outside
// the SDK's modules, because they cannot import the server's in-memory network.
package sdkgo

import (
	"context"
	"errors"
	"net/http"
	"runtime"
	"testing"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memnet"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

var memory memnet.Network

// startServer starts a node in the caller's bubble.
func startServer(t *testing.T) *holdfasttest.Server {
	t.Helper()
	return holdfasttest.Start(t, func(c *serve.Config) {
		c.Network, c.Dir = &memory, memdir.New(t)
		c.ClientAddr, c.PeerAddr, c.AdminAddr = memory.FreeAddr(), memory.FreeAddr(), memory.FreeAddr()
	})
}

func newTransport() http.RoundTripper { return &http.Transport{DialContext: memory.DialContext} }

// part runs one part of a test. It stands in for t.Run, which a bubble does not allow.
func part(t *testing.T, name string, run func(*testing.T)) {
	t.Helper()
	t.Log(name)
	run(t)
}

func newClient(t *testing.T, opts ...holdfast.Option) *holdfast.Client {
	t.Helper()
	c, err := holdfast.New(append([]holdfast.Option{holdfast.WithTransport(newTransport)}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(context.Background(), holdfast.ReleaseLocks()); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return c
}

// testContext returns a context that times out after 20s of virtual time.
func testContext(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	t.Cleanup(cancel)
	return ctx
}

func acquire(t *testing.T, l *holdfast.Lock, opts ...holdfast.AcquireOption) *holdfast.Handle {
	t.Helper()
	h, err := l.Acquire(testContext(t), opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { runtime.KeepAlive(h) }) // HF-11.37
	return h
}

func release(t *testing.T, h *holdfast.Handle) {
	t.Helper()
	if err := h.Release(testContext(t)); err != nil {
		t.Fatal(err)
	}
}

// start runs fn in a goroutine, and returns a channel for its result.
func start(fn func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- fn() }()
	return result
}

func wantErr(t *testing.T, err, target error) {
	t.Helper()
	if !errors.Is(err, target) {
		t.Fatalf("got %v, want %v", err, target)
	}
}

// waiters returns the length of the lock's wait queue.
func waiters(t *testing.T, c *holdfast.Client, name string) int {
	t.Helper()
	info, err := c.GetLock(testContext(t), name)
	if err != nil {
		t.Fatal(err)
	}
	return info.WaitersTotal
}

// waitFor polls ok until it returns true.
func waitFor(t *testing.T, ok func() bool) {
	t.Helper()
	for ctx := testContext(t); !ok(); time.Sleep(time.Millisecond) {
		if ctx.Err() != nil {
			t.Fatal("timed out waiting for the condition")
		}
	}
}
