package members

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/poll"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/test/testbinary"
)

var binary string

func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", "3"); err != nil { // the tests mostly wait for timeouts
		panic(err)
	}
	testbinary.Main(m, &binary)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// cluster plays the orchestrator. Unlike devcluster, it starts and stops processes but never changes the
// membership itself.
type cluster struct {
	*devcluster.Credentials
	t     *testing.T
	http  *http.Client
	nodes []*node
	args  []string // of all nodes
}

type node struct {
	c                 *cluster
	name, dir, binary string
	port              int
	args              []string
	cmd               *exec.Cmd
	exited            chan struct{}
}

// newCluster prepares nodes n0, n1 and so on, of which the first founders bootstrap the cluster.
func newCluster(t *testing.T, founders, nodes int, args ...string) *cluster {
	dir := t.TempDir()
	template, err := devcluster.New(devcluster.Config{Dir: filepath.Join(dir, "credentials"), Nodes: 1, Secure: true})
	check(t, err)
	c := &cluster{t: t, Credentials: template.Credentials, http: template.AdminClient()}
	c.http.Timeout = 10 * time.Second
	var join []string
	for i := range nodes {
		n := &node{c: c, name: fmt.Sprint("n", i), binary: binary, args: []string{"--bootstrap-expect", fmt.Sprint(founders)}}
		n.dir = filepath.Join(dir, n.name)
		n.port, err = devcluster.FreePorts(1)
		check(t, err)
		c.nodes, join = append(c.nodes, n), append(join, fmt.Sprint("127.0.0.1:", n.port+1))
		t.Cleanup(func() {
			n.stop(syscall.SIGKILL)
			if log := n.log(); t.Failed() {
				t.Logf("log of %s:\n%s", n.name, log[max(0, len(log)-3000):])
			}
		})
	}
	c.args = append([]string{
		"server", "--tls-dir", template.Nodes[0].TLSDir, "--admin-token-file", c.AdminTokenFile, "--join", strings.Join(join[:founders], ","),
		"--autopilot-stabilization", "500ms", "--autopilot-failure-timeout", "2s", "--snapshot-bytes", "8192", "--trailing", "16",
	}, args...)
	return c
}

func (n *node) url(offset int) string { return fmt.Sprint("https://127.0.0.1:", n.port+offset) }

func (n *node) log() string {
	data, _ := os.ReadFile(n.dir + ".log") // missing until the first start
	return string(data)
}

func (n *node) launch() {
	log, err := os.OpenFile(n.dir+".log", os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	check(n.c.t, err)
	defer log.Close()
	cmd := exec.Command(n.binary, slices.Concat(n.c.args, n.args, []string{"--dir", n.dir, "--name", n.name, "--client-port", fmt.Sprint(n.port)})...)
	cmd.Env = append(cmd.Environ(), "HOLDFAST_GRACE_PERIOD=0s") // an earlier release has no such flag
	cmd.Stderr, cmd.SysProcAttr = log, &syscall.SysProcAttr{}
	devcluster.DieWithParent(cmd.SysProcAttr)
	check(n.c.t, cmd.Start())
	exited := make(chan struct{})
	n.cmd, n.exited = cmd, exited
	go func() {
		_ = cmd.Wait() // the status is in ProcessState
		close(exited)
	}()
}

func (n *node) running() bool {
	select {
	case <-n.exited:
		return false
	default:
		return n.cmd != nil
	}
}

func (n *node) stop(signal os.Signal) {
	if n.running() {
		_ = n.cmd.Process.Signal(signal)
		<-n.exited
	}
}

// runToExit starts the node and waits for it to exit by itself.
func (n *node) runToExit() {
	n.c.t.Helper()
	n.launch()
	n.c.eventually(n.name+" to exit", func() bool { return !n.running() })
}

// start starts nodes and waits until they are ready.
func (c *cluster) start(nodes ...*node) {
	c.t.Helper()
	for _, n := range nodes {
		n.launch()
	}
	for _, n := range nodes {
		c.eventually(n.name+" to be ready", func() bool {
			if !n.running() {
				c.t.Fatalf("%s exited", n.name)
			}
			response, err := c.http.Get(n.url(2) + "/readyz")
			return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
		})
	}
}

func (c *cluster) eventually(what string, ok func() bool) {
	c.t.Helper()
	met := false
	poll.Poller{Interval: 100 * time.Millisecond, Timeout: time.Minute}.Wait(func() bool { met = ok(); return met || c.t.Failed() })
	if !met {
		c.t.Fatalf("gave up waiting for %s; members: %s", what, c.members())
	}
}

// status returns the leader's status, or nil if there is no leader.
func (c *cluster) status() *v1.GetStatusResponse {
	for _, url := range c.endpoints() {
		status, err := holdfastv1connect.NewClusterServiceClient(rpcclient.New(c.http, url)).GetStatus(c.t.Context(), &v1.GetStatusRequest{})
		if err == nil && status.GetLeaderId() == status.GetNodeId() {
			return status
		}
	}
	return nil
}

// members returns the sorted names of the members, with a suffix on those that do not vote.
func (c *cluster) members() string {
	var names []string
	for _, m := range c.status().GetMembers() {
		name := m.GetName()
		if m.GetRole() == v1.MemberRole_MEMBER_ROLE_LEARNER {
			name += ":learner"
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

func (c *cluster) awaitMembers(want string) {
	c.t.Helper()
	c.eventually(want, func() bool { return c.members() == want })
}

func (c *cluster) endpoints() (urls []string) {
	for _, n := range c.nodes {
		urls = append(urls, n.url(0))
	}
	return urls
}

// run runs the CLI and returns its output and exit code.
func (c *cluster) run(token string, args ...string) (string, int) {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, args...)
	cmd.Env = []string{"HOLDFAST_ENDPOINTS=" + strings.Join(c.endpoints(), ","), "HOLDFAST_CACERT=" + c.CAFile, "HOLDFAST_AUTH_TOKEN=" + token}
	out, _ := cmd.CombinedOutput()
	return string(out), cmd.ProcessState.ExitCode()
}

// awaitOutput runs the CLI as the administrator until it exits with code and prints all of want.
func (c *cluster) awaitOutput(command string, code int, want ...string) {
	c.t.Helper()
	var out string
	defer func() { c.t.Logf("$ holdfast %s\n%s", command, out) }()
	c.eventually(fmt.Sprintf("exit code %d and %q", code, want), func() bool {
		var got int
		out, got = c.run(c.AdminToken, strings.Fields(command)...)
		return got == code && !slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(out, text) })
	})
}
