package integration

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/holdfasttest"
)

// startExecutable runs $HOLDFAST_BIN, or else the executable of `make build`.
func startExecutable(t *testing.T) *holdfasttest.Server {
	t.Helper()
	srv, err := holdfasttest.New(cmp.Or(os.Getenv("HOLDFAST_BIN"), "../../bin/holdfast"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(srv.Close)
	return srv
}

// fatalRecorder keeps the message of Fatal instead of failing the test.
type fatalRecorder struct {
	testing.TB
	message chan string
}

func (r fatalRecorder) Fatal(args ...any) {
	r.message <- fmt.Sprint(args...)
	runtime.Goexit()
}

func TestTestServerControls(t *testing.T) {
	t.Parallel()
	srv := startExecutable(t)
	link := srv.Link()
	c, err := holdfast.New(holdfast.Endpoints(link.URL()), holdfast.WithNamespace("shop"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close(context.Background(), holdfast.ReleaseLocks()) })
	try := func(l *holdfast.Lock, want bool, opts ...holdfast.AcquireOption) *holdfast.Handle {
		t.Helper()
		h, ok, err := l.TryAcquire(t.Context(), opts...)
		if ok != want || err != nil {
			t.Fatalf("acquired: %v (%v), want %v", ok, err, want)
		}
		return h
	}

	lock := c.Lock("a&b=é")
	release := srv.Hold(t, "a&b=é", holdfasttest.InNamespace("shop"), holdfasttest.Shared())
	try(lock, false)
	try(lock.Shared(), true).Release(t.Context())
	release()

	try(lock, true, holdfast.WithMinHold(5*time.Minute)).Release(t.Context())
	srv.Advance(t, 4*time.Minute)
	try(lock, false)
	srv.Advance(t, time.Minute)
	h := try(lock, true)

	link.Cut(t)
	srv.Advance(t, 30*time.Second)
	select {
	case <-h.Lost():
	case <-testContext(t).Done():
		t.Fatal("the client did not learn that its session has expired")
	}
	link.Restore(t)
	h = try(lock, true)
	defer h.Release(t.Context())

	refused := fatalRecorder{t, make(chan string, 2)}
	go func() {
		srv.Hold(refused, "a&b=é", holdfasttest.InNamespace("shop"))
		refused.message <- "no failure"
	}()
	if got := <-refused.message; !strings.Contains(got, "not free") {
		t.Errorf("got %q, want a failure because the lock is not free", got)
	}
}

func TestTestServerReportsStartupErrors(t *testing.T) {
	t.Parallel()
	for binary, want := range map[string]string{filepath.Join(t.TempDir(), "none"): "HOLDFAST_BIN", "go": "did not start:\ngo dev: unknown command"} {
		if _, err := holdfasttest.New(binary); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", binary, err, want)
		}
	}
}

func TestTestServerNeedsOnlyTheStandardLibrary(t *testing.T) {
	t.Parallel()
	const pkg = "github.com/holdfast-dev/holdfast/sdk-go/holdfasttest"
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", "{{if not .Standard}}{{.ImportPath}}{{end}}", pkg).Output()
	if got := strings.TrimSpace(string(out)); err != nil || got != pkg {
		t.Errorf("got the packages %q (%v), want only %s", got, err, pkg)
	}
}
