package audit

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/poll"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/test/testbinary"
)

var binary string

func TestMain(m *testing.M) { testbinary.Main(m, &binary) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// cluster is a secured cluster in which token:billing may lock the audited prefix "payments".
type cluster struct {
	*devcluster.Cluster
	t       *testing.T
	ctx     context.Context
	token   string
	billing *holdfast.Client
}

func startCluster(t *testing.T, nodes int, args ...string) *cluster {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	c := &cluster{t: t, ctx: ctx}
	var err error
	c.Cluster, err = devcluster.New(devcluster.Config{Binary: binary, Dir: t.TempDir(), Nodes: nodes, Secure: true, ServerArgs: args})
	check(t, err)
	t.Cleanup(c.killAll)
	check(t, c.Start(ctx))
	_, err = holdfastv1connect.NewAuthServiceClient(rpcclient.New(c.AdminClient(), c.Nodes[0].ClientURL)).SetPolicy(ctx, &v1.SetPolicyRequest{Policy: &v1.Policy{
		Roles: []*v1.Role{{Name: "billing", Subjects: []string{"token:billing"}, Rules: []*v1.Rule{
			{Actions: []string{"lock"}, Namespace: "default", Prefix: "payments"},
		}}},
		Audit: []*v1.AuditRule{{Namespace: "default", Prefix: "payments"}},
	}})
	check(t, err)
	c.token = strings.TrimSpace(c.run(0, "auth", "token", "create", "billing"))
	c.billing, err = holdfast.New(holdfast.Endpoints(c.Endpoints()...), holdfast.WithTLS(c.Credentials.TLSConfig()),
		holdfast.WithAuthToken(c.token), holdfast.WithTTL(5*time.Minute))
	check(t, err)
	t.Cleanup(func() { c.billing.Close(ctx, holdfast.ReleaseLocks()) })
	return c
}

func (c *cluster) killAll() {
	for _, n := range c.Nodes {
		n.Kill()
	}
}

func (c *cluster) restart(nodes ...*devcluster.Node) {
	for _, n := range nodes {
		check(c.t, n.Start())
	}
	for _, n := range nodes {
		check(c.t, n.WaitReady(c.ctx))
	}
}

// run runs the CLI as the administrator, checks its exit code and returns its standard output.
func (c *cluster) run(code int, args ...string) string {
	c.t.Helper()
	return c.runAs(c.Credentials.AdminToken, code, args...)
}

func (c *cluster) runAs(token string, code int, args ...string) string {
	c.t.Helper()
	cmd := exec.CommandContext(c.ctx, binary, args...)
	var stderr strings.Builder
	cmd.Stderr, cmd.Env = &stderr, []string{
		"HOLDFAST_ENDPOINTS=" + strings.Join(c.Endpoints(), ","), "HOLDFAST_CACERT=" + c.Credentials.CAFile, "HOLDFAST_AUTH_TOKEN=" + token,
	}
	out, err := cmd.Output()
	if cmd.ProcessState.ExitCode() != code {
		c.t.Fatalf("holdfast %v: got %v, want exit code %d\n%s%s", args, err, code, out, &stderr)
	}
	return string(out)
}

func (c *cluster) eventually(what string, ok func() bool) {
	c.t.Helper()
	met := false
	poll.Poller{Interval: 10 * time.Millisecond, Timeout: time.Minute}.Wait(func() bool { met = ok(); return met || c.t.Failed() })
	if !met {
		c.t.Fatalf("gave up waiting for %s", what)
	}
}

// hasMetric reports whether a node is up and has the given line among its metrics.
func (c *cluster) hasMetric(n *devcluster.Node, line string) bool {
	resp, err := c.AdminClient().Get(n.AdminURL + "/metrics")
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return strings.Contains(string(body), "\n"+line+"\n")
}

func wantMatches(t *testing.T, text string, patterns ...string) {
	t.Helper()
	for _, p := range patterns {
		if !regexp.MustCompile(p).MatchString(text) {
			t.Errorf("no match for %s in:\n%s", p, text)
		}
	}
}

func readFiles(t *testing.T, dir, pattern string) string {
	paths, err := filepath.Glob(filepath.Join(dir, pattern))
	check(t, err)
	var all strings.Builder
	for _, path := range paths {
		data, err := os.ReadFile(path)
		check(t, err)
		all.Write(data)
	}
	return all.String()
}

// grantsIn returns the first lock name of each recorded grant by fencing token. It rejects duplicates.
func grantsIn(t *testing.T, dir string) map[int64]string {
	grants := map[int64]string{}
	for line := range strings.Lines(readFiles(t, dir, "locks-*.jsonl")) {
		var r activity.Record
		check(t, json.Unmarshal([]byte(line), &r))
		if r.Result != "granted" {
			continue
		}
		if grants[int64(r.Token)] != "" || r.Principal != "token:billing" {
			t.Fatalf("duplicate or misattributed record: %s", line)
		}
		grants[int64(r.Token)] = r.Locks[0].Name
	}
	return grants
}
