// Package integration runs the Go SDK against the real server over sockets, in real time. The tests that need neither
// are in server/test/sdkgo.
package integration

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

func newClient(t *testing.T, opts ...holdfast.Option) *holdfast.Client {
	t.Helper()
	c, err := holdfast.New(opts...)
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

// testContext returns a context that times out only if the test hangs.
func testContext(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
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

// waitFor polls ok until it returns true. It does not sleep, because most conditions make an RPC.
func waitFor(t *testing.T, ok func() bool) {
	t.Helper()
	for ctx := testContext(t); !ok(); {
		if ctx.Err() != nil {
			t.Fatal("timed out waiting for the condition")
		}
	}
}
