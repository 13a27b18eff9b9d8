package majority

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
)

// HF-11.22, HF-11.23: the CLI skips a running node of the old epoch, and prints large tokens exactly.
func TestCLIUsesTheLatestEpoch(t *testing.T) {
	t.Parallel()
	before, old := stoppedNode(t)
	after := newCluster(t, devcluster.Config{Nodes: 1})
	recovered := after.Nodes[0]
	mustRecover(t, old.Dir, "--grace=0s", "--to", recovered.Dir)
	before.start()
	after.start()
	run := func(args ...string) string {
		endpoints := "--endpoints=" + withoutProbes(t, old) + "," + recovered.ClientURL
		out, err := exec.CommandContext(bounded(t), binary, append([]string{endpoints}, args...)...).Output()
		check(t, err)
		return string(out)
	}

	var acquired struct {
		Grant   struct{ Token string }
		Cluster struct{ Epoch uint32 }
	}
	check(t, json.Unmarshal([]byte(run("acquire", "b", "-o", "json")), &acquired))
	token, _ := strconv.ParseInt(acquired.Grant.Token, 10, 64)
	if acquired.Cluster.Epoch == 0 {
		t.Fatalf("got token %d, want one of the new epoch", token)
	}
	expectText(t, run("lock", "c", "--", "sh", "-c", "echo $HOLDFAST_TOKEN"), fmt.Sprintln(token+1))
}

// withoutProbes returns a proxy to n that fails GetLock. Otherwise a busy machine could delay the
// other node's response to the identity check until the client has stopped waiting for it.
func withoutProbes(t *testing.T, n *devcluster.Node) string {
	target, err := url.Parse(n.ClientURL)
	check(t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/GetLock") {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)
	return server.URL
}
