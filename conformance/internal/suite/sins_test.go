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

	"connectrpc.com/connect"

	"github.com/holdfast-dev/holdfast/conformance/internal/servers"
	"github.com/holdfast-dev/holdfast/conformance/internal/story"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// server is what all stories of this package are performed on, once it is there.
var server struct {
	sync.Once
	cluster *servers.Cluster
	err     error
}

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "liar" {
		beLiar(os.Args[2])
		return
	}
	code := m.Run()
	if server.cluster != nil {
		server.cluster.Stop()
	}
	os.Exit(code)
}

// theServer builds the server of this tree and starts it, for the first test that needs it.
func theServer(t *testing.T) string {
	t.Helper()
	server.Do(func() {
		binary := filepath.Join(t.TempDir(), "holdfast")
		build := exec.Command("go", "build", "-o", binary, "./cmd/holdfast")
		build.Dir = "../../../server"
		if out, err := build.CombinedOutput(); err != nil {
			server.err = fmt.Errorf("%w\n%s", err, out)
			return
		}
		server.cluster, server.err = servers.Start(context.Background(), binary, 1)
	})
	if server.err != nil {
		t.Fatal(server.err)
	}
	return server.cluster.Nodes[0].URL
}

// perform runs one story with the liar.
func perform(t *testing.T, url, sin string, scale float64, known Known, lines ...string) (*Report, string) {
	t.Helper()
	text := "area: a\ncases:\n  - name: story\n    clauses: [HF-4.5]\n    story:\n"
	for _, line := range lines {
		text += "      - " + line + "\n"
	}
	cases, err := story.Parse("a.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	r, err := Run(context.Background(), Config{Cases: cases, SDKs: map[string][]string{"liar": {os.Args[0], "liar", sin}},
		Nodes: []int{1}, Server: url, Scale: scale, Jobs: 1, Known: map[string]Known{"liar": known}, Console: io.Discard})
	if err != nil {
		t.Fatal(err)
	}
	failures := strings.Join(r.Faults, "\n")
	for _, p := range r.Performances {
		failures += p.Failure
	}
	return r, failures
}

// What is always judged is judged: a client that does one thing wrong fails a story that says nothing of it.
func TestEverySinIsSeen(t *testing.T) {
	url := theServer(t)
	plain := []string{"A: acquire x -> granted $a", "A: release $a -> ok"}
	for _, c := range []struct {
		sin   string
		story []string
		want  string // in what is reported; empty: it passes
	}{
		{"", plain, ""},
		{"", []string{"A: acquire x lease=1s -> granted $a", "B: acquire x -> queued $w", "await $w -> granted"}, ""},
		{"believes in a lock that has ended", []string{"A: acquire x lease=1s -> granted $a", "B: acquire x -> queued $w",
			"await $w -> granted"}, "A believed that it holds $a after grant"},
		{"invents a grant", plain, "which the servers have not given"},
		{"loses a lock", plain[:1], "was lost (expired), which the story does not say"},
		{"leaves its session", plain, "sessions are left after all clients were closed"},
		{"calls after it was closed", append(plain[:2:2], "A: close -> ok", "wait 1s"), "A called ListSessions after it was closed"},
		{"answers twice", append(plain[:2:2], "A: acquire y -> granted"), "A broke the protocol: it answered command"},
		{"", append([]string{"fault A convert twice"}, plain...), "no call of A has met the fault convert twice"},
		{"", []string{"A: acquire x -> granted $a", "B: acquire x -> queued $w", "A: release $a -> ok", "wait 3s",
			"await $w -> granted within=2500ms"}, ""},
		{"", []string{"A: acquire x -> granted $a", "kill n1"}, "none of the cases can be performed"},
		{"ends badly", plain, "driver of liar: it ended badly: exit status 3"},
		{"does not end", plain, "driver of liar: it did not end within 5s"},
	} {
		t.Run(c.sin, func(t *testing.T) {
			t.Parallel()
			r, got := perform(t, url, c.sin, 1, nil, c.story...)
			if r.OK() != (c.want == "") || !strings.Contains(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// Upper bounds are stretched by the time scale, lower bounds are not.
func TestLowerBoundsNeverScale(t *testing.T) {
	url := theServer(t)
	for _, c := range []struct {
		bounds string
		scale  float64
		want   string
	}{
		{"after=500ms", 1, ""},
		{"after=500ms", 10, ""},
		{"after=1h", 1, "must not come before 1h"},
		{"after=1h", 10, "must not come before 1h"},
		{"within=400ms", 1, "no answer within 400ms"},
		{"within=400ms", 100, ""},
		{"before=400ms", 1, "must come before 400ms"},
		{"before=400ms", 100, "must come before 400ms"},
	} {
		t.Run(fmt.Sprint(c.bounds, " scaled ", c.scale), func(t *testing.T) {
			t.Parallel()
			_, got := perform(t, url, "", c.scale, nil, "A: acquire x -> granted $a",
				"A: acquire x wait=500ms -> WAIT_LIMIT_REACHED "+c.bounds)
			if (c.want == "") != (got == "") || !strings.Contains(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// A case in the list of its SDK may fail, and must.
func TestAKnownFailureInARun(t *testing.T) {
	url := theServer(t)
	known := Known{"a/story": "the liar lies"}
	story := []string{"A: acquire x -> granted $a", "A: release $a -> ok"}
	if r, got := perform(t, url, "leaves its session", 1, known, story...); !r.OK() || r.Count(KnownFailed) != 1 {
		t.Errorf("a known failure is one: %s", got)
	}
	if r, got := perform(t, url, "", 1, known, story...); r.OK() || !strings.Contains(got, "liar passes a/story: take it out") {
		t.Errorf("what passes stays in the list: %q", got)
	}
}

// lyingServer tells of events that no server may tell of.
type lyingServer struct {
	holdfastv1connect.UnimplementedLockServiceHandler
	holdfastv1connect.UnimplementedSessionServiceHandler

	events []*v1.WatchLocksResponse
	taken  chan *v1.WatchLocksResponse
}

func (s *lyingServer) WatchLocks(ctx context.Context, _ *v1.WatchLocksRequest, stream *connect.ServerStream[v1.WatchLocksResponse]) error {
	for _, e := range append([]*v1.WatchLocksResponse{{Kind: v1.LockEventKind_LOCK_EVENT_KIND_PROGRESS}}, s.events...) {
		if err := stream.Send(e); err != nil {
			return err
		}
	}
	select {
	case e := <-s.taken:
		if err := stream.Send(e); err != nil {
			return err
		}
		<-ctx.Done()
	case <-ctx.Done():
	}
	return ctx.Err()
}

func (s *lyingServer) Acquire(context.Context, *v1.AcquireRequest) (*v1.AcquireResponse, error) {
	s.taken <- given(100, 100, 9, "conformance/end")
	return &v1.AcquireResponse{Outcome: v1.Outcome_OUTCOME_GRANTED, Grant: &v1.Grant{Id: 100, Token: 100}}, nil
}

func (s *lyingServer) Release(context.Context, *v1.ReleaseRequest) (*v1.ReleaseResponse, error) {
	return &v1.ReleaseResponse{}, nil
}

func (s *lyingServer) ListSessions(context.Context, *v1.ListSessionsRequest) (*v1.ListSessionsResponse, error) {
	return &v1.ListSessionsResponse{}, nil
}

func given(id, token int64, session uint64, name string) *v1.WatchLocksResponse {
	return &v1.WatchLocksResponse{Kind: v1.LockEventKind_LOCK_EVENT_KIND_GRANTED, GrantId: id, Token: token, SessionId: session,
		Claims: []*v1.Claim{{Name: name, Mode: v1.Mode_MODE_EXCLUSIVE}}}
}

// The history of the servers is judged in every story, whatever it is about.
func TestServersThatLieAreSeen(t *testing.T) {
	for _, c := range []struct {
		events []*v1.WatchLocksResponse
		want   string
	}{
		{[]*v1.WatchLocksResponse{given(1, 1, 1, "x"), given(2, 2, 2, "y")}, ""},
		{[]*v1.WatchLocksResponse{given(1, 1, 1, "x"), given(2, 2, 2, "x")}, "grants 1 and 2 hold x against each other"},
		{[]*v1.WatchLocksResponse{given(2, 2, 1, "x"), given(1, 1, 2, "y")}, "token 1 was given after token 2"},
	} {
		s := &lyingServer{events: c.events, taken: make(chan *v1.WatchLocksResponse, 1)}
		mux := http.NewServeMux()
		mux.Handle(holdfastv1connect.NewLockServiceHandler(s))
		mux.Handle(holdfastv1connect.NewSessionServiceHandler(s))
		lying := httptest.NewServer(mux)
		r, got := perform(t, lying.URL, "", 1, nil, "clock")
		lying.CloseClientConnections()
		lying.Close()
		if r.OK() != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestARunThatWasCutShortIsNoSuccess(t *testing.T) {
	r := &run{report: &Report{Performances: []*Performance{{Status: Passed}, {}}}}
	r.cutShort()
	if r.report.OK() || len(r.report.Performances) != 1 {
		t.Errorf("%d performances, faults %q", len(r.report.Performances), r.report.Faults)
	}
}
