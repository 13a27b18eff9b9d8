package monitoring

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// canary is in the names and paths that the clients choose. It must not appear in any label.
const canary = "canary"

const policy = `
roles:
  - name: monitoring
    subjects: ["cert:prometheus"]
    rules: [{actions: [monitor]}]
quotas:
  - {namespace: throttled, rate: 1, burst: 1, max_sessions: 100}
`

type cluster struct {
	*devcluster.Cluster
	proxy redisProxy
}

// startCluster starts three secured nodes with every feature that has metrics of its own.
func startCluster(t *testing.T) cluster {
	dir := t.TempDir()
	key := filepath.Join(dir, "encryption.key")
	run(t, exec.Command(binary, "encryption", "keygen", key))
	notFound := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(notFound.Close)
	config := fmt.Sprintf(`
encryption: {key: %q}
auth:
  oidc: [{name: corp, issuer: %q, audience: holdfast}]
`, key, notFound.URL)
	nodes, err := devcluster.New(devcluster.Config{
		Binary: binary, Dir: t.TempDir(), Nodes: 3, Secure: true,
		ServerArgs: []string{"--config", writeFile(t, dir, "holdfast.yaml", config), "--backup-url", t.TempDir()},
		Env:        []string{"OTEL_EXPORTER_OTLP_ENDPOINT=" + notFound.URL},
	})
	check(t, err)
	t.Cleanup(func() { nodes.Stop(t.Context()) }) // The context has ended by then, so this kills them.
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	check(t, nodes.Start(ctx))
	c := cluster{nodes, startRedisProxy(t)}
	c.cli(t, "policy", "apply", "-f", writeFile(t, dir, "policy.yaml", policy))
	c.cli(t, "auth", "token", "create", canary)
	return c
}

// cli runs a command as the administrator.
func (c cluster) cli(t *testing.T, args ...string) {
	t.Helper()
	cmd := exec.Command(binary, args...)
	cmd.Env = []string{
		"HOLDFAST_ENDPOINTS=" + strings.Join(c.Endpoints(), ","),
		"HOLDFAST_CACERT=" + c.Credentials.CAFile, "HOLDFAST_AUTH_TOKEN=" + c.Credentials.AdminToken,
	}
	run(t, cmd)
}

// exercise causes every event that a panel or rule needs in order to have data.
func (c cluster) exercise(t *testing.T) {
	c.cli(t, "cluster", "transfer")
	c.cli(t, "encryption", "rotate") // causes snapshots
	c.cli(t, "lock", "released", "--", "/bin/sh", "-c", ":")
	c.proxy.exercise(t)

	// Some series are created by their first event, so repeated calls must go to the same node.
	url := c.Nodes[0].ClientURL
	locks := holdfastv1connect.NewLockServiceClient(rpcclient.New(c.AdminClient(), url))
	for range 2 { // The second request waits and times out.
		_, err := locks.Acquire(t.Context(), &v1.AcquireRequest{Namespace: canary, Name: canary, Wait: durationpb.New(200 * time.Millisecond)})
		check(t, err)
	}
	if _, err := locks.Execute(t.Context(), &v1.ExecuteRequest{}); err == nil {
		t.Error("Execute succeeded without a session")
	}
	for range 10 { // Most of these exceed the quota.
		_, _ = locks.GetLock(t.Context(), &v1.GetLockRequest{Namespace: "throttled", Name: canary})
	}
	anonymous := &http.Client{Transport: &http.Transport{TLSClientConfig: c.Credentials.TLSConfig(), DisableKeepAlives: true}}
	for target, want := range map[string]int{
		url + holdfastv1connect.LockServiceAcquireProcedure: http.StatusUnauthorized,
		url + "/holdfast.v1.LockService/" + canary:          http.StatusNotFound,
		strings.Replace(url, "https:", "http:", 1):          http.StatusBadRequest, // fails the handshake
	} {
		resp, err := anonymous.Post(target, "application/json", nil)
		check(t, err)
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("%s: got status %d, want %d", target, resp.StatusCode, want)
		}
	}
}
