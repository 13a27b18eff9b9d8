package helm

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

const (
	proxies       = "--selector=app.kubernetes.io/component=redis-proxy"
	releaseScript = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) end return 0`
)

type proxyRelease struct {
	*release
	appToken string
}

func TestRedisProxy(t *testing.T) {
	t.Parallel()
	r := proxyRelease{release: newRunnableRelease(t)}
	r.holdfast("cert", "node", "redis-proxy", "--spiffe-id=spiffe://holdfast/redis-proxy", "--host="+r.host("holdfast-redis-proxy"),
		"--ca-dir="+r.path("ca"), "--out="+r.path("proxy"))
	r.kubectl("create", "secret", "generic", "proxy-tls", "--from-file="+r.path("proxy"))
	check(t, os.WriteFile(r.path("values.yaml"), []byte(`
redisProxy:
  enabled: true
  namespace: billing
  defaultTTL: 1h
  tlsSecret: proxy-tls
  resources: {requests: {cpu: 50m, memory: 64Mi}}
policy:
  roles: [{name: applications, subjects: ["group:k8s:default"], rules: [{actions: [lock], namespace: billing}]}]
`), 0o600))
	r.flags = append(r.flags, "--values="+r.path("values.yaml"))
	r.upgrade()
	r.appToken = r.token("default", "default", "holdfast")
	r.awaitService()

	r.checkTLS()
	_, err := r.redis("", "set", "job", "mine", "nx")
	wantError(t, err, "NOAUTH")
	r.expect("OK", "set", "job", "mine", "nx") // relies on defaultTTL
	sdk := r.client("holdfast", r.appToken, holdfast.WithNamespace("billing"))
	if _, ok, err := sdk.Lock("job").TryAcquire(t.Context()); ok || err != nil {
		t.Fatalf("TryAcquire of the Redis client's lock = %t, %v; want false", ok, err)
	}

	// Each command has its own connection. Without session affinity, half of them would fail with NOSCRIPT.
	digest := r.must(r.redis(r.appToken, "script", "load", releaseScript))
	for range 20 {
		r.expect("0", "evalsha", digest, "1", "job", "not mine")
	}
	r.checkMetrics()
	r.checkSelectors()

	// The lock outlives the proxies.
	r.kubectl("delete", "pods", proxies)
	r.upgrade()
	r.awaitService()
	r.expect("1", "eval", releaseScript, "1", "job", "mine")
	_, err = nextToken(t.Context(), sdk, "job", 0)
	check(t, err)
}

// redis sends one command to the Service. An error reply is an error.
func (r proxyRelease) redis(password string, command ...string) (string, error) {
	args := []string{"-e", "-h", r.host("holdfast-redis-proxy"), "--tls", "--cacert", r.path("tls/ca.crt")}
	if password != "" {
		args = append(args, "--no-auth-warning", "--pass", password)
	}
	return run("", "redis-cli", append(args, command...)...)
}

// awaitService waits for kube-proxy, which learns of a ready pod later than Helm does.
func (r proxyRelease) awaitService() {
	eventually(r.t, func() error {
		_, err := r.redis(r.appToken, "ping")
		return err
	})
}

func (r proxyRelease) expect(want string, command ...string) {
	r.t.Helper()
	if got := r.must(r.redis(r.appToken, command...)); got != want {
		r.t.Fatalf("%q: got %q, want %q", command, got, want)
	}
}

// checkTLS verifies the host name, which redis-cli does not, and that a proxy has no means to act as a node.
func (r proxyRelease) checkTLS() {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(r.readFile(r.path("tls/ca.crt")))
	conn, err := tls.Dial("tcp", r.host("holdfast-redis-proxy")+":6379", &tls.Config{RootCAs: roots})
	check(r.t, err)
	conn.Close()

	_, err = run("", "holdfast", "config", "check", "--dir="+r.path("data"), "--bootstrap", "--tls-dir="+r.path("proxy"))
	wantError(r.t, err, "is not a node certificate")

	files, err := filepath.Glob("/var/lib/kubelet/pods/" + r.podFields(proxies, ".metadata.uid")[0] + "/volumes/*/*/..data/*")
	check(r.t, err)
	var names []string
	for _, file := range files {
		names = append(names, filepath.Base(file))
		if slices.Equal(r.readFile(file), r.readFile(r.path("tls/tls.key"))) {
			r.t.Errorf("%s is the nodes' key", file)
		}
	}
	if want := []string{"ca.crt", "tls.crt", "tls.key"}; !slices.Equal(names, want) {
		r.t.Errorf("the proxy's volumes have %q, want %q", names, want)
	}
}

func (r proxyRelease) readFile(path string) []byte {
	data, err := os.ReadFile(path)
	check(r.t, err)
	return data
}

// selector returns a map of labels in an object as a flag of kubectl.
func (r proxyRelease) selector(object, field string) string {
	return "--selector=" + r.kubectl("get", object, "--template={{range $k, $v := "+field+"}},{{$k}}={{$v}}{{end}}")[1:]
}

// targets returns the admin addresses that Prometheus would discover for a ServiceMonitor.
func (r proxyRelease) targets(monitor string) []string {
	monitor = "servicemonitor/" + monitor
	services, name := r.selector(monitor, ".spec.selector.matchLabels"), r.kubectl("get", monitor, "--output=jsonpath={.spec.endpoints[0].port}")
	port := r.kubectl("get", "endpointslices", services, fmt.Sprintf("--output=jsonpath={.items[0].ports[?(@.name==%q)].port}", name))
	targets := strings.Fields(r.kubectl("get", "endpointslices", services, "--output=jsonpath={..addresses[0]}"))
	for i, host := range targets {
		targets[i] = net.JoinHostPort(host, port)
	}
	return targets
}

func (r proxyRelease) checkMetrics() {
	targets, metrics := r.targets("holdfast-redis-proxy"), ""
	for _, target := range targets {
		response, err := http.Get("http://" + target + "/metrics")
		check(r.t, err)
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		check(r.t, err)
		metrics += string(body)
	}
	if want := `holdfast_redis_proxy_commands_total{command="evalsha",result="ok"} 20`; len(targets) != 2 || !strings.Contains(metrics, want) {
		r.t.Errorf("the ServiceMonitor selects %v, want two proxies, of which one reports %s:\n%s", targets, want, metrics)
	}
}

// checkSelectors checks that no object takes a proxy for a node, or a node for a proxy.
func (r proxyRelease) checkSelectors() {
	if targets := r.targets("holdfast"); len(targets) != 3 {
		r.t.Errorf("the nodes' ServiceMonitor selects %v, want three servers", targets)
	}
	for _, test := range []struct{ object, field, want string }{
		{"service/holdfast", ".spec.selector", servers},
		{"service/holdfast-peers", ".spec.selector", servers},
		{"pdb/holdfast-server", ".spec.selector.matchLabels", servers},
		{"service/holdfast-redis-proxy", ".spec.selector", proxies},
		{"pdb/holdfast-redis-proxy", ".spec.selector.matchLabels", proxies},
		{"networkpolicy/holdfast-redis-proxy", ".spec.podSelector.matchLabels", proxies},
	} {
		got, want := r.podFields(r.selector(test.object, test.field), ".metadata.name"), r.podFields(test.want, ".metadata.name")
		if !slices.Equal(got, want) {
			r.t.Errorf("%s selects %v, want %v", test.object, got, want)
		}
	}
}
