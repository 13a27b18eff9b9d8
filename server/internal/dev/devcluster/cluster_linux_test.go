package devcluster

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/hang"
)

// TestMain lets the test binary double as a fake server, or as a parent process to be killed.
func TestMain(m *testing.M) {
	switch os.Getenv("HOLDFAST_DEV_TEST_ROLE") {
	case "server":
		fakeServer(os.Args[1:])
	case "parent":
		fakeParent()
	default:
		os.Exit(m.Run())
	}
}

// fakeServer reports ready immediately and creates a file in its data directory.
func fakeServer(args []string) {
	value := func(flag string) string {
		if i := slices.Index(args, flag); i >= 0 {
			return args[i+1]
		}
		return ""
	}
	fmt.Println("args", strings.Join(args, " "))
	_, err := os.Stat(filepath.Join(value("--dir"), "poison"))
	if slices.Contains(args, "--fail") || err == nil {
		fmt.Println("something is wrong")
		os.Exit(3)
	}
	_ = os.MkdirAll(value("--dir"), 0o700)
	_ = os.WriteFile(filepath.Join(value("--dir"), "data"), nil, 0o600)
	port, _ := strconv.Atoi(value("--client-port"))
	l, err := net.Listen("tcp", address(port+2))
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	go func() {
		terminated := make(chan os.Signal, 1)
		signal.Notify(terminated, syscall.SIGTERM)
		<-terminated
		fmt.Println("goodbye")
		os.Exit(0)
	}()
	go fakeStatus(port)
	_ = http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) }))
}

// fakeStatus serves the status of a healthy five-node cluster.
func fakeStatus(port int) {
	status := &holdfastv1.GetStatusResponse{Healthy: true, Members: make([]*holdfastv1.Member, 5)}
	for i := range status.Members {
		status.Members[i] = &holdfastv1.Member{Role: holdfastv1.MemberRole_MEMBER_ROLE_FOLLOWER}
	}
	mux := http.NewServeMux()
	services := connect.NewServer()
	holdfastv1connect.RegisterClusterServiceHandler(services, fakeCluster{status: status})
	connecthttp.Mount(mux, services)
	_ = http.ListenAndServe(address(port), mux)
}

type fakeCluster struct {
	holdfastv1connect.UnimplementedClusterServiceHandler
	status *holdfastv1.GetStatusResponse
}

func (f fakeCluster) GetStatus(context.Context, *holdfastv1.GetStatusRequest) (*holdfastv1.GetStatusResponse, error) {
	return f.status, nil
}

// fakeParent runs a cluster until it is killed.
func fakeParent() {
	_ = os.Setenv("HOLDFAST_DEV_TEST_ROLE", "server")
	port, _ := strconv.Atoi(os.Args[2])
	c, err := New(Config{Binary: os.Args[0], Dir: os.Args[1], Nodes: 1, ClientPort: port})
	if err == nil {
		err = c.Start(context.Background())
	}
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	fmt.Println(c.Nodes[0].PID())
	select {}
}

func testConfig(t *testing.T, nodes int) Config {
	t.Helper()
	port, err := FreePorts(nodes)
	if err != nil {
		t.Fatal(err)
	}
	return Config{Binary: os.Args[0], Dir: t.TempDir(), Nodes: nodes, ClientPort: port,
		Env: append(os.Environ(), "HOLDFAST_DEV_TEST_ROLE=server")}
}

func startTestCluster(t *testing.T, config Config) *Cluster {
	t.Helper()
	c, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, n := range c.Nodes {
			n.Kill()
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), hang.Limit)
	defer cancel()
	if err := c.Start(ctx); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestFirstNodeBootstrapsAndOthersJoin(t *testing.T) {
	c := startTestCluster(t, testConfig(t, 3))
	for i, n := range c.Nodes {
		log := n.LogTail()
		want := "--join " + c.Nodes[0].PeerAddr
		if i == 0 {
			want = "--bootstrap"
		}
		if !strings.Contains(log, want) {
			t.Errorf("%s was started with %q, want %s", n.Name, log, want)
		}
	}
}

func TestWipedFirstNodeRejoins(t *testing.T) {
	config := testConfig(t, 3)
	if err := os.MkdirAll(filepath.Join(config.Dir, "n2", "data"), 0o700); err != nil {
		t.Fatal(err)
	}
	c, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	if args := c.Nodes[0].joinArgs; !slices.Contains(args, c.Nodes[1].PeerAddr) || slices.Contains(args, "--bootstrap") {
		t.Errorf("first node has arguments %q, want it to join the second node", args)
	}
}

func TestSuperviseRestartsKilledNode(t *testing.T) {
	c := startTestCluster(t, testConfig(t, 1))
	ctx, cancel := context.WithCancel(t.Context())
	messages := make(chan string, 10)
	done := make(chan error, 1)
	go func() {
		done <- c.Supervise(ctx, func(format string, args ...any) { messages <- fmt.Sprintf(format, args...) })
	}()
	before := c.Nodes[0].PID()
	if err := syscall.Kill(before, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if s := <-messages; !strings.Contains(s, fmt.Sprintf("n1 (pid %d) exited: signal: killed", before)) {
		t.Errorf("unexpected message %q", s)
	}
	if s := <-messages; !strings.Contains(s, "n1 restarted") {
		t.Errorf("unexpected message %q", s)
	}
	if after := c.Nodes[0].PID(); after == before || after == 0 {
		t.Errorf("PID is %d after the restart, was %d", after, before)
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestSuperviseStopsRestartingCrashLoopingNode(t *testing.T) {
	c := startTestCluster(t, testConfig(t, 3))
	c.restartDelay = time.Millisecond
	ctx, cancel := context.WithCancel(t.Context())
	messages := make(chan string, 100)
	done := make(chan error, 1)
	go func() {
		done <- c.Supervise(ctx, func(format string, args ...any) { messages <- fmt.Sprintf(format, args...) })
	}()
	if err := os.WriteFile(filepath.Join(c.Nodes[1].Dir, "poison"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	_ = syscall.Kill(c.Nodes[1].PID(), syscall.SIGKILL)
	for s := range messages {
		if strings.HasSuffix(s, "n2 will not be restarted") {
			if !strings.Contains(s, "n2 exited 6 times in a row (exit status 3)") || !strings.Contains(s, "something is wrong") {
				t.Errorf("unexpected message %q", s)
			}
			break
		}
	}
	if c.Nodes[0].PID() == 0 || c.Nodes[1].PID() != 0 || c.Nodes[2].PID() == 0 {
		t.Error("want n1 and n3 running and n2 stopped")
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestStartErrorIncludesLogTail(t *testing.T) {
	config := testConfig(t, 1)
	config.ServerArgs = []string{"--fail"}
	c, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	err = c.Start(t.Context())
	if err == nil || !strings.Contains(err.Error(), "exit status 3") || !strings.Contains(err.Error(), "something is wrong") {
		t.Errorf("got %v, want the exit status and the log tail", err)
	}
}

func TestStopIsGraceful(t *testing.T) {
	c := startTestCluster(t, testConfig(t, 3))
	c.Stop(t.Context())
	for _, n := range c.Nodes {
		if n.PID() != 0 || !strings.HasSuffix(n.LogTail(), "goodbye") {
			t.Errorf("%s: pid %d, log tail %q", n.Name, n.PID(), n.LogTail())
		}
	}
}

func TestNewRejectsInvalidConfig(t *testing.T) {
	used := t.TempDir()
	for _, n := range []string{"n1", "n2", "n3"} {
		if err := os.MkdirAll(filepath.Join(used, n, "data"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		config Config
		want   string
	}{
		"even node count":         {Config{Nodes: 2, ClientPort: 7480}, "invalid node count 2: must be 1, 3 or 5"},
		"port out of range":       {Config{Nodes: 3, ClientPort: 65500}, "must be between 1 and 65535"},
		"fewer nodes than before": {Config{Nodes: 1, ClientPort: 7480, Dir: used}, "contains a 3-node cluster"},
	} {
		if _, err := New(c.config); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func TestStartReportsPortInUse(t *testing.T) {
	config := testConfig(t, 1)
	l, err := net.Listen("tcp", address(config.ClientPort+1))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	c, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(t.Context()); !errors.Is(err, syscall.EADDRINUSE) || !strings.Contains(err.Error(), l.Addr().String()) {
		t.Errorf("got %v, want EADDRINUSE with the address", err)
	}
}

func TestNodesDoNotOutliveTheirParent(t *testing.T) {
	config := testConfig(t, 1)
	parent := exec.Command(os.Args[0], config.Dir, strconv.Itoa(config.ClientPort))
	parent.Env = append(os.Environ(), "HOLDFAST_DEV_TEST_ROLE=parent")
	out, err := parent.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := parent.Start(); err != nil {
		t.Fatal(err)
	}
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(line))
	if err != nil {
		t.Fatalf("parent printed %q, want a PID", line)
	}
	_ = parent.Process.Kill()
	_ = parent.Wait()
	hang.Until(t, "the exit of the orphaned node", func() bool { return hasExited(pid) })
}

// hasExited reports whether a process is gone or a zombie.
func hasExited(pid int) bool {
	if syscall.Kill(pid, 0) != nil {
		return true
	}
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err != nil || strings.Contains(string(stat), ") Z ")
}

func address(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
