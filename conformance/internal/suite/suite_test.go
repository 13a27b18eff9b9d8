package suite

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	"github.com/holdfast-dev/holdfast/conformance/internal/servers"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// server is shared by all tests in this package.
var server struct {
	sync.Once
	cluster *servers.Cluster
	err     error
}

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "fake" {
		runFakeDriver(os.Args[2])
		return
	}
	code := m.Run()
	if server.cluster != nil {
		server.cluster.Stop()
	}
	os.Exit(code)
}

// sharedServer builds and starts the server on first use, and returns its URL.
func sharedServer(t *testing.T) string {
	t.Helper()
	server.Do(func() {
		binary := os.Getenv("HOLDFAST_BIN")
		if binary == "" {
			binary = filepath.Join(t.TempDir(), "holdfast")
			build := exec.Command("go", "build", "-o", binary, "./cmd/holdfast")
			build.Dir = "../../../server"
			if out, err := build.CombinedOutput(); err != nil {
				server.err = fmt.Errorf("%w\n%s", err, out)
				return
			}
		}
		server.cluster, server.err = servers.Start(context.Background(), binary, 1)
	})
	if server.err != nil {
		t.Fatal(server.err)
	}
	return server.cluster.Nodes[0].URL
}

// runSteps runs a scenario with the fake driver and returns the report and all error messages.
func runSteps(t *testing.T, url, bug string, scale float64, known KnownFailures, lines ...string) (*Report, string) {
	t.Helper()
	text := "area: a\ncases:\n  - name: case\n    clauses: [HF-4.5]\n    steps:\n"
	for _, line := range lines {
		text += "      - " + line + "\n"
	}
	cases, err := scenario.Parse("a.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	r, err := Run(context.Background(), Config{Cases: cases, SDKs: map[string][]string{"fake": {os.Args[0], "fake", bug}},
		Nodes: []int{1}, Server: url, Scale: scale, Jobs: 1, KnownFailures: map[string]KnownFailures{"fake": known}, Console: io.Discard})
	if err != nil {
		t.Fatal(err)
	}
	failures := strings.Join(r.Errors, "\n")
	for _, run := range r.Runs {
		failures += run.Failure
	}
	return r, failures
}

// Each client bug must fail a scenario that has no explicit expectation about it.
func TestInvariantsDetectClientBugs(t *testing.T) {
	url := sharedServer(t)
	plain := []string{"A: acquire x -> granted $a", "A: release $a -> ok"}
	for _, c := range []struct {
		bug   string
		steps []string
		want  string // substring of the failure; empty if the case passes
	}{
		{"", plain, ""},
		{"", []string{"A: acquire x lease=5s -> granted $a", "B: acquire x -> queued $w", "await $w -> granted"}, ""},
		{"ignored expiry", []string{"A: acquire x lease=5s -> granted $a", "B: acquire x -> queued $w",
			"await $w -> granted"}, "A still reports $a as held after grant"},
		{"fabricated grant", plain, "which the server never issued"},
		{"spurious loss", plain[:1], "was lost unexpectedly (expired)"},
		{"leaked session", plain, "sessions remain after all clients were closed"},
		{"call after close", append(plain[:2:2], "A: close -> ok", "wait 1s"), "A called ListSessions after it was closed"},
		{"duplicate result", append(plain[:2:2], "A: acquire y -> granted"), "A violated the driver protocol: result for unknown or already completed command"},
		{"", append([]string{"fault A convert duplicate"}, plain...), "no call by A triggered the fault convert duplicate"},
		{"", []string{"A: acquire x -> granted $a", "kill n1"}, "all selected cases were skipped"},
		{"nonzero exit", plain, "driver fake: exited with an error: exit status 3"},
		{"hang on exit", plain, "driver fake: did not exit within 5s"},
	} {
		t.Run(c.bug, func(t *testing.T) {
			t.Parallel()
			r, got := runSteps(t, url, c.bug, 1, nil, c.steps...)
			if r.OK() != (c.want == "") || !strings.Contains(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// The time scale applies to within, but not to after.
func TestLowerBoundsNeverScale(t *testing.T) {
	url := sharedServer(t)
	for _, c := range []struct {
		bounds string
		scale  float64
		want   string
	}{
		{"after=500ms", 1, ""},
		{"after=500ms", 10, ""},
		{"after=1h", 1, "want at least 1h"},
		{"after=1h", 10, "want at least 1h"},
		{"within=20s", 0.02, "no result within 400ms"},
	} {
		t.Run(fmt.Sprint(c.bounds, " scaled ", c.scale), func(t *testing.T) {
			t.Parallel()
			_, got := runSteps(t, url, "", c.scale, nil, "A: acquire x -> granted $a",
				"A: acquire x wait=500ms -> WAIT_LIMIT_REACHED "+c.bounds)
			if (c.want == "") != (got == "") || !strings.Contains(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestRunWithKnownFailure(t *testing.T) {
	url := sharedServer(t)
	known := KnownFailures{"a/case": "deliberate bug"}
	steps := []string{"A: acquire x -> granted $a", "A: release $a -> ok"}
	if r, got := runSteps(t, url, "leaked session", 1, known, steps...); !r.OK() || r.Count(KnownFailed) != 1 {
		t.Errorf("failure was not treated as known: %s", got)
	}
	if r, got := runSteps(t, url, "", 1, known, steps...); r.OK() || !strings.Contains(got, "fake passes a/case: remove it") {
		t.Errorf("got %q, want an error about the stale known failure", got)
	}
}

// fakeServer streams a fixed list of events, which may violate the invariants.
type fakeServer struct {
	holdfastv1connect.UnimplementedLockServiceHandler
	holdfastv1connect.UnimplementedSessionServiceHandler

	events  []*v1.WatchLocksResponse
	barrier chan *v1.WatchLocksResponse
}

func (s *fakeServer) WatchLocks(ctx context.Context, _ *v1.WatchLocksRequest, stream holdfastv1connect.LockServiceWatchLocksServerStream) error {
	for _, e := range append([]*v1.WatchLocksResponse{{Kind: v1.LockEventKind_LOCK_EVENT_KIND_PROGRESS}}, s.events...) {
		if err := stream.Send(e); err != nil {
			return err
		}
	}
	select {
	case e := <-s.barrier:
		if err := stream.Send(e); err != nil {
			return err
		}
		<-ctx.Done()
	case <-ctx.Done():
	}
	return ctx.Err()
}

func (s *fakeServer) Acquire(context.Context, *v1.AcquireRequest) (*v1.AcquireResponse, error) {
	s.barrier <- grantEvent(100, 100, 9, "conformance/end")
	return &v1.AcquireResponse{Outcome: v1.Outcome_OUTCOME_GRANTED, Grant: &v1.Grant{Id: 100, Token: 100}}, nil
}

func (s *fakeServer) Release(context.Context, *v1.ReleaseRequest) (*v1.ReleaseResponse, error) {
	return &v1.ReleaseResponse{}, nil
}

func (s *fakeServer) ListSessions(context.Context, *v1.ListSessionsRequest) (*v1.ListSessionsResponse, error) {
	return &v1.ListSessionsResponse{}, nil
}

func grantEvent(id, token int64, session uint64, name string) *v1.WatchLocksResponse {
	return &v1.WatchLocksResponse{Kind: v1.LockEventKind_LOCK_EVENT_KIND_GRANTED, GrantId: id, Token: token, SessionId: session,
		Claims: []*v1.Claim{{Name: name, Mode: v1.Mode_MODE_EXCLUSIVE}}}
}

// The server's events are checked in every case, regardless of its steps.
func TestInvariantsDetectServerBugs(t *testing.T) {
	for _, c := range []struct {
		events []*v1.WatchLocksResponse
		want   string
	}{
		{[]*v1.WatchLocksResponse{grantEvent(1, 1, 1, "x"), grantEvent(2, 2, 2, "y")}, ""},
		{[]*v1.WatchLocksResponse{grantEvent(1, 1, 1, "x"), grantEvent(2, 2, 2, "x")}, "grants 1 and 2 conflict on x"},
		{[]*v1.WatchLocksResponse{grantEvent(2, 2, 1, "x"), grantEvent(1, 1, 2, "y")}, "token 1 was issued after token 2"},
	} {
		s := &fakeServer{events: c.events, barrier: make(chan *v1.WatchLocksResponse, 1)}
		mux := http.NewServeMux()
		services := connect.NewServer()
		holdfastv1connect.RegisterLockServiceHandler(services, s)
		holdfastv1connect.RegisterSessionServiceHandler(services, s)
		connecthttp.Mount(mux, services)
		srv := httptest.NewServer(mux)
		r, got := runSteps(t, srv.URL, "", 1, nil, "start-timer")
		srv.CloseClientConnections()
		srv.Close()
		if r.OK() != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestInterruptedRunFails(t *testing.T) {
	r := &runner{report: &Report{Runs: []*CaseRun{{Status: Passed}, {}}}}
	r.markInterrupted()
	if r.report.OK() || len(r.report.Runs) != 1 {
		t.Errorf("got %d runs and errors %q, want 1 run and an error", len(r.report.Runs), r.report.Errors)
	}
}
