package backup

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	api "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/encryptiontest"
	"github.com/holdfast-dev/holdfast/server/test/testbinary"
)

const timeout = 2 * time.Minute

var binary string

func TestMain(m *testing.M) {
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test", "AWS_SESSION_TOKEN": "", "AWS_PROFILE": "",
		"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
		"AZURE_STORAGE_KEY": azureKey, "STORAGE_EMULATOR_HOST": "",
	} {
		if err := os.Setenv(name, value); err != nil {
			panic(err)
		}
	}
	testbinary.Main(m, &binary, "failpoints") // which includes the shifted clock
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(t *testing.T, condition string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(timeout); !ok(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", condition)
		}
	}
}

func writeFile(t *testing.T, data []byte) string {
	path := filepath.Join(t.TempDir(), "file")
	check(t, os.WriteFile(path, data, 0o600))
	return path
}

func glob(pattern ...string) []string {
	matches, _ := filepath.Glob(filepath.Join(pattern...)) // fails only for an invalid pattern
	return matches
}

// unchanged checks that do leaves the files under dir as they are.
func unchanged(t *testing.T, dir string, do func()) {
	t.Helper()
	before := encryptiontest.HashFiles(t, dir)
	do()
	if !maps.Equal(before, encryptiontest.HashFiles(t, dir)) {
		t.Fatalf("the files in %s changed", dir)
	}
}

// cluster is secured and encrypted.
type cluster struct {
	*devcluster.Cluster
	t   *testing.T
	env []string // of the CLI
}

func startCluster(t *testing.T, nodes int, args ...string) *cluster {
	env := append(os.Environ(), "HOLDFAST_ENCRYPTION_KEY="+encryptiontest.NewSource(t).Location)
	dev, err := devcluster.New(devcluster.Config{Binary: binary, Dir: t.TempDir(), Nodes: nodes, Secure: true, ServerArgs: args, Env: env})
	check(t, err)
	c := &cluster{dev, t, append(env, "HOLDFAST_ENDPOINTS="+strings.Join(dev.Endpoints(), ","),
		"HOLDFAST_CACERT="+dev.Credentials.CAFile, "HOLDFAST_AUTH_TOKEN_FILE="+dev.Credentials.AdminTokenFile)}
	t.Cleanup(func() {
		for _, n := range c.Nodes {
			n.Kill()
			if t.Failed() {
				t.Logf("%s:\n%s", n.Name, n.LogTail())
			}
		}
	})
	c.start()
	return c
}

func (c *cluster) context() context.Context {
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	c.t.Cleanup(cancel)
	return ctx
}

func (c *cluster) start() { c.t.Helper(); check(c.t, c.Start(c.context())) }

// destroy kills all nodes and deletes their data.
func (c *cluster) destroy() {
	for _, n := range c.Nodes {
		n.Kill()
		check(c.t, os.RemoveAll(n.Dir))
	}
}

func (c *cluster) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(c.context(), binary, append(args, "--timeout=1m")...)
	cmd.Env = c.env
	return cmd
}

func (c *cluster) run(wantSuccess bool, want string, args []string) string {
	c.t.Helper()
	out, err := c.command(args...).CombinedOutput()
	c.t.Logf("holdfast %s\n%s", strings.Join(args, " "), out)
	if (err == nil) != wantSuccess || !strings.Contains(string(out), want) {
		c.t.Fatalf("got %v, want success %v and %q", err, wantSuccess, want)
	}
	return string(out)
}

func (c *cluster) succeeds(want string, args ...string) string {
	c.t.Helper()
	return c.run(true, want, args)
}
func (c *cluster) fails(want string, args ...string) { c.t.Helper(); c.run(false, want, args) }

type summary struct {
	Index  uint64 `json:",string"`
	Epoch  uint32
	Grants int
}

func (c *cluster) verify(args ...string) (s summary) {
	c.t.Helper()
	check(c.t, json.Unmarshal([]byte(c.succeeds("", append([]string{"backup", "verify", "-o", "json"}, args...)...)), &s))
	return s
}

func (c *cluster) runningNode() string {
	for _, n := range c.Nodes {
		if n.PID() != 0 {
			return n.ClientURL
		}
	}
	return ""
}

// acquire waits through elections, which the nonce makes safe, and through the grace period.
func (c *cluster) acquire(name string) (resp *v1.AcquireResponse) {
	c.t.Helper()
	req := &v1.AcquireRequest{Name: name, Ttl: durationpb.New(time.Hour), Wait: durationpb.New(time.Minute), Nonce: rand.Text()}
	var err error
	eventually(c.t, "there is a leader", func() bool {
		resp, err = api.NewLockServiceClient(rpcclient.New(c.AdminClient(), c.runningNode())).Acquire(c.context(), req)
		return connect.CodeOf(err) != connect.CodeUnavailable
	})
	if resp.GetGrant() == nil {
		c.t.Fatalf("acquire %s: got %v and %v, want a grant", name, resp, err)
	}
	return resp
}

// awaitStatus returns the first status whose backup section satisfies ok.
func (c *cluster) awaitStatus(condition string, ok func(*v1.BackupStatus) bool) (status *v1.GetStatusResponse) {
	c.t.Helper()
	eventually(c.t, condition, func() bool {
		var err error
		status, err = api.NewClusterServiceClient(rpcclient.New(c.AdminClient(), c.runningNode())).GetStatus(c.context(), &v1.GetStatusRequest{})
		return err == nil && ok(status.GetBackup())
	})
	return status
}

// awaitArchived waits until the store has an entry after that of resp.
func (c *cluster) awaitArchived(resp *v1.AcquireResponse) *v1.GetStatusResponse {
	c.t.Helper()
	return c.awaitStatus("the grant is archived", func(s *v1.BackupStatus) bool {
		return s.GetArchivedIndex() > resp.GetStamp().GetIndex() && s.GetError() == ""
	})
}
