package history

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/dev/clockshift"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/snapshot"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/test/testbinary"
)

var binary string

func TestMain(m *testing.M) { testbinary.Main(m, &binary, clockshift.Tag) }

type cluster struct {
	*devcluster.Cluster
	t      *testing.T
	ctx    context.Context
	client *holdfast.Client
	clocks string // control directory of package clockshift
}

func startCluster(t *testing.T, nodes int, args ...string) *cluster {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	c := &cluster{t: t, ctx: ctx, clocks: t.TempDir()}
	var err error
	c.Cluster, err = devcluster.New(devcluster.Config{
		Binary: binary, Dir: t.TempDir(), Nodes: nodes, Secure: true, ServerArgs: args, Env: append(os.Environ(), clockshift.DirEnv+"="+c.clocks),
	})
	c.check(err)
	t.Cleanup(c.kill)
	c.check(c.Start(ctx))
	c.client, err = holdfast.New(holdfast.Endpoints(c.Endpoints()...), holdfast.WithTLS(c.Credentials.TLSConfig()),
		holdfast.WithAuthToken(c.Credentials.AdminToken), holdfast.WithTTL(5*time.Minute))
	c.check(err)
	t.Cleanup(func() { _ = c.client.Close(ctx, holdfast.ReleaseLocks()) })
	return c
}

func (c *cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) kill() {
	for _, n := range c.Nodes {
		n.Kill()
	}
}

// run runs the CLI against one node, checks its exit code and returns its output.
func (c *cluster) run(node, code int, args ...string) string {
	c.t.Helper()
	cmd := exec.CommandContext(c.ctx, binary, append(args, "--timeout=1m")...)
	cmd.Env = []string{
		"HOLDFAST_ENDPOINTS=" + c.Nodes[node].ClientURL, "HOLDFAST_CACERT=" + c.Credentials.CAFile, "HOLDFAST_AUTH_TOKEN=" + c.Credentials.AdminToken,
	}
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code {
		c.t.Fatalf("holdfast %v: got %v, want exit code %d\n%s", args, err, code, out)
	}
	return string(out)
}

func (c *cluster) want(text string, patterns ...string) {
	c.t.Helper()
	for _, p := range patterns {
		if !regexp.MustCompile(p).MatchString(text) {
			c.t.Errorf("no match for %s in:\n%s", p, text)
		}
	}
}

func (c *cluster) metrics(node int) string {
	resp, err := c.AdminClient().Get(c.Nodes[node].AdminURL + "/metrics")
	c.check(err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	c.check(err)
	return string(body)
}

// cycleUntilSnapshot acquires and releases the lock "busy" until a node has saved another snapshot, and
// returns the fencing tokens.
func (c *cluster) cycleUntilSnapshot(node int) (tokens []int64) {
	_, before := snapshot.Newest(c.Nodes[node].Dir)
	for newest := before; newest <= before; _, newest = snapshot.Newest(c.Nodes[node].Dir) {
		c.check(c.client.Lock("busy").Do(c.ctx, func(_ context.Context, h *holdfast.Handle) error {
			tokens = append(tokens, h.Token())
			return nil
		}))
	}
	return tokens
}

func now() string { return time.Now().Format("2006-01-02T15:04:05.000000Z07:00") }

// HF-20.1, HF-20.2, HF-20.3
func TestIncidentSurvivesCrash(t *testing.T) {
	c := startCluster(t, 3, "--snapshot-bytes=32768", "--trailing=100000")
	tokens := c.cycleUntilSnapshot(0)
	before := now()
	grant := regexp.MustCompile(`\d+-\d{6,}`).FindString(c.run(0, 0, "acquire", "reports", "--ttl=10m", "--metadata=backup"))
	during := now()
	c.run(1, 75, "acquire", "reports/daily", "--wait=300ms", "--metadata=cron")
	c.run(2, 0, "revoke", "grant", grant, "--reason=stuck\x1b[2J")
	c.run(0, 0, "acquire", "reports/daily", "--ttl=10m", "--metadata=retry")
	c.kill()
	c.check(c.Start(c.ctx))

	const revoked = `.* hold +reports X +\d+ +revoked by system:admin: "stuck\\x1b\[2J" +s\d+ \(system:admin\) backup\n`
	for node := range c.Nodes {
		c.want(c.run(node, 0, "history", "reports/daily", "--since", "10m ago"),
			`^START.*\n`+revoked+`.* wait +reports/daily X +- +wait limit reached .* cron\n.* still held .* retry\n$`)
		c.want(c.run(node, 0, "history", "reports/daily", "--at", during), `^START.*\n`+revoked+`$`)
		c.want(c.run(node, 0, "history", "reports/daily", "--at", before), `^nobody held`)
	}
	var res v1.GetHistoryResponse
	c.check(protojson.Unmarshal([]byte(c.run(0, 0, "history", "reports", "--subtree", "-o", "json")), &res))
	if len(res.GetIntervals()) != 3 || !res.GetComplete() {
		t.Errorf("got %v, want a complete answer with 3 intervals", &res)
	}

	var got []int64
	req := &v1.GetHistoryRequest{Name: "busy", PageSize: uint32(len(tokens)/7 + 1), Stale: true}
	for i := 0; i == 0 || req.GetPageToken() != ""; i++ { // like a load balancer
		page, err := holdfastv1connect.NewHistoryServiceClient(rpcclient.New(c.AdminClient(), c.Nodes[i%3].ClientURL)).GetHistory(c.ctx, req)
		c.check(err)
		for _, in := range page.GetIntervals() {
			got = append(got, in.GetFencingToken())
		}
		req.PageToken = page.GetNextPageToken()
	}
	slices.Reverse(got)
	if !slices.Equal(got, tokens) {
		t.Errorf("got tokens %v, want %v", got, tokens)
	}

	c.Nodes[1].Kill()
	c.Nodes[2].Kill()
	c.want(c.run(0, 0, "history", "reports", "--stale"), revoked, `gap: .* applied nothing later`)
}

// HF-20.4
func TestInstalledSnapshotIsGap(t *testing.T) {
	c := startCluster(t, 3, "--snapshot-bytes=16384", "--trailing=8")
	compact := func() {
		for _, node := range []int{0, 1, 0, 1} {
			c.cycleUntilSnapshot(node)
		}
	}
	c.Nodes[2].Kill()
	compact() // The leader keeps trying to send the first entries that n3 has missed.
	c.run(0, 0, "acquire", "kept", "--ttl=10m", "--metadata=leader")
	missed, err := c.client.Lock("missed").Acquire(c.ctx)
	c.check(err)
	during := now()
	c.check(missed.Release(c.ctx))
	compact()
	c.check(c.Nodes[2].Start())
	c.check(c.Nodes[2].WaitReady(c.ctx))
	c.want(c.run(2, 0, "history", "missed", "--at", during), `^unknown: .*\ngap: node n3.* snapshot`)
	c.want(c.run(2, 0, "history", "kept", "--at", "now"), `\n~.* still held .* leader\n$`)
	c.want(c.metrics(2), `holdfast_history_gaps_total{reason="snapshot"} [1-9]`)
}

// HF-20.5
func TestLockingContinuesWhenWritesFail(t *testing.T) {
	c := startCluster(t, 1, "--snapshot-bytes=16384")
	c.kill()
	dir := filepath.Join(c.Nodes[0].Dir, "history")
	c.check(os.RemoveAll(dir))
	c.check(os.WriteFile(dir, nil, 0o600))
	c.check(c.Start(c.ctx))
	c.cycleUntilSnapshot(0)
	c.check(os.Remove(dir))
	c.cycleUntilSnapshot(0)
	c.want(c.run(0, 0, "history", "busy"), `released`, `gap: .* full, failing or too slow`)
	c.want(c.metrics(0), `holdfast_history_dropped_records_total [1-9]`, `holdfast_history_records_total [1-9]`,
		`holdfast_history_size_bytes [1-9]`, `holdfast_history_oldest_timestamp_seconds \S+e\+09`)
}

func TestUsageErrors(t *testing.T) {
	c := startCluster(t, 1)
	for flags, message := range map[string]string{
		"--at=noon":             "must be a time such as 03:12",
		"--at=now --since=1h":   "cannot be combined",
		"--since=1h --until=2h": "--until .* is before --since",
		"--limit=0":             "must be at least 1",
	} {
		c.want(c.run(0, 64, strings.Fields("history a "+flags)...), message)
	}
}

func TestDisabled(t *testing.T) {
	c := startCluster(t, 1, "--history-enabled=false", "--snapshot-bytes=16384")
	c.cycleUntilSnapshot(0)
	c.want(c.run(0, 64, "history", "busy"), "history is disabled")
	if _, err := os.Stat(filepath.Join(c.Nodes[0].Dir, "history")); err == nil || strings.Contains(c.metrics(0), "holdfast_history") {
		t.Error("the node has history files or metrics")
	}
}
