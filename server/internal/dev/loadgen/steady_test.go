package loadgen

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
)

func TestCheckLeaks(t *testing.T) {
	t.Parallel()
	srv := holdfasttest.Start(t)
	client, err := holdfast.New(holdfast.Endpoints(srv.URL()))
	if err != nil {
		t.Fatal(err)
	}
	v := &violationLog{}
	keys := newKeyspace(Config{Prefix: "bench", Depth: 2}, v)
	keys.leakTimeout = 50 * time.Millisecond
	keys.checkLeaks(newReport(Config{}), client)
	wantViolations(t, v)

	h, err := client.Lock(keys.workerLock(0, 0)).Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	r := newReport(Config{})
	keys.checkLeaks(r, client)
	wantViolations(t, v, "still have holders or waiters after the run")
	if r.Checks.LeftHeld == 0 {
		t.Errorf("checks %+v", r.Checks)
	}
	after := newReport(Config{})
	after.Unfinished = 1 // leftovers are expected after a failure
	keys.checkLeaks(after, client)
	if v.count != 1 || after.Checks.LeftHeld == 0 {
		t.Errorf("%d violations, checks %+v", v.count, after.Checks)
	}
	if err := h.Release(t.Context()); err != nil {
		t.Fatal(err)
	}

	srv.Kill()
	gone := newReport(Config{})
	impatient, err := holdfast.New(holdfast.Endpoints(srv.URL()), holdfast.WithCallTimeout(100*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	keys.checkLeaks(gone, impatient)
	if len(gone.Errors) != 1 || gone.FirstErr() == nil || v.count != 1 {
		t.Errorf("errors %v, %d violations; want one error and no new violation", gone.Errors, v.count)
	}
}

func TestWatcherDetectsMissingEvents(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := &fifoChecker{violations: &violationLog{}, complete: true}
		w := &watcher{checkers: map[string]*fifoChecker{"a": o}}
		feedEvents(o, "g1 r1 g2 r2")
		if !w.catchUp(2) {
			t.Error("catchUp(2) = false after two grant events")
		}
		if w.catchUp(3) {
			t.Error("catchUp(3) = true with a grant event missing")
		}
		w.gaps = 1
		if !w.catchUp(3) {
			t.Error("catchUp(3) = false after a known gap")
		}
	})
}

// SDK operations run without a cancellable context, so abort must end them by closing the clients.
func TestAbortEndsBlockedAcquire(t *testing.T) {
	t.Parallel()
	srv := holdfasttest.Start(t)
	client, err := holdfast.New(holdfast.Endpoints(srv.URL()))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.Lock("a").Acquire(t.Context()); err != nil {
		t.Fatal(err)
	}
	clients := &clientSet{all: []*holdfast.Client{client}}
	rn := clients.newRunner(t.Context(), Config{Clients: 1}, &violationLog{}, nil)
	ended := make(chan error)
	go func() {
		_, err := sdkAcquire(client.Lock("a"))(rn.opCtx)
		ended <- err
	}()
	rn.abort()
	if err := <-ended; !errors.Is(err, holdfast.ErrClosed) {
		t.Errorf("got %v, want ErrClosed", err)
	}
}
