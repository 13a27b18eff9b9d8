//go:build proxies

package proxies

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	"github.com/holdfast-dev/holdfast/conformance/internal/certs"
	"github.com/holdfast-dev/holdfast/conformance/internal/proc"
	"github.com/holdfast-dev/holdfast/conformance/internal/servers"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// nginxMain stands in for the distribution's nginx.conf, and keeps all files in the test's directory.
const nginxMain = `daemon off; master_process off; pid nginx.pid; error_log stderr warn;
events {}
http {
  access_log off;
  client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
  include nginx.conf;
}
`

// testbed is a cluster of three nodes behind a proxy.
type testbed struct {
	*testing.T
	setup
	ctx     context.Context
	dir     string
	cluster *servers.Cluster
	proxy   *proc.Process
	url     string   // of the proxy
	token   string   // API token; empty for an open cluster
	open    *pb.Open // credentials of the SDK clients
}

func newTestbed(t *testing.T, s setup) *testbed {
	ctx, cancel := context.WithTimeout(t.Context(), 6*time.Minute)
	t.Cleanup(cancel)
	b := &testbed{T: t, setup: s, ctx: ctx, dir: t.TempDir(), open: &pb.Open{}}
	start, scheme := servers.Start, "http://"
	if s.secured() {
		start, scheme = servers.StartSecure, "https://"
	}
	var err error
	// As in a private network, clients cannot reach the address that the nodes advertise.
	b.cluster, err = start(ctx, "../../bin/holdfast", 3, "--client-advertise", scheme+"127.0.0.1:1")
	b.check(err)
	t.Cleanup(b.cluster.Stop)
	if s.secured() {
		b.createCredentials()
	}
	address, err := b.cluster.ReserveAddress()
	b.check(err)
	b.url = scheme + address
	b.startProxy(address)
	b.await("the proxy to serve requests", func() bool {
		b.check(b.proxy.Err())
		_, err := b.locks(http1).GetLock(ctx, &v1.GetLockRequest{Name: "ready"})
		return err == nil
	})
	return b
}

func (b *testbed) createCredentials() {
	b.check(b.cluster.SetPolicy(b.ctx, "app", &v1.Policy{Roles: []*v1.Role{{
		Name: "app", Subjects: []string{"token:app", "cert:app"},
		Rules: []*v1.Rule{{Actions: []string{"lock", "read"}, Namespace: "default"}},
	}}}))
	token, err := b.cluster.Auth().CreateToken(b.ctx, &v1.CreateTokenRequest{Name: "app"})
	b.check(err)
	b.token = token.GetSecret()

	ca := b.cluster.Security.CA
	b.open.CaFile = b.write("ca.crt", certs.CertPEM(ca))
	proxy := certs.New("proxy", ca, func(c *x509.Certificate) { c.IPAddresses = []net.IP{net.IPv4(127, 0, 0, 1)} })
	b.write("proxy.pem", certs.CertPEM(proxy)+certs.KeyPEM(proxy))
	if b.principal == "token:app" {
		b.open.AuthToken = b.token
		return
	}
	cert := certs.New("app", ca, func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} })
	b.open.CertFile, b.open.KeyFile = b.write("app.crt", certs.CertPEM(cert)), b.write("app.key", certs.KeyPEM(cert))
}

// config returns the shipped file with the test's addresses and paths, for the current user.
func (b *testbed) config(address string) string {
	shipped, err := os.ReadFile("../../server/deploy/proxies/" + b.file)
	b.check(err)
	if !regexp.MustCompile(fmt.Sprintf(`(timeout server|grpc_read_timeout) %.0fs`, idleTimeout.Seconds())).Match(shipped) {
		b.Fatalf("the idle timeout in %s is not %v", b.file, idleTimeout)
	}
	edits := []string{"0.0.0.0:7480", address, "/etc/holdfast/proxy", b.dir, "user haproxy", "", "group haproxy", ""}
	if !b.secured() {
		edits = append(edits, "default-server check-ssl", "#")
	}
	for i, node := range b.cluster.Nodes {
		_, actual, _ := strings.Cut(node.URL, "://")
		example, adminPort := fmt.Sprintf("10.0.0.%d:7480", i+1), netip.MustParseAddrPort(actual).Port()+2
		edits = append(edits, example+" port 7482", fmt.Sprint(actual, " port ", adminPort), example, actual)
	}
	config := strings.NewReplacer(edits...).Replace(string(shipped))
	for _, ip := range regexp.MustCompile(`\d+(\.\d+){3}`).FindAllString(config, -1) {
		if ip != "127.0.0.1" {
			b.Fatalf("the address %s in %s was not replaced", ip, b.file)
		}
	}
	return config
}

func (b *testbed) startProxy(address string) {
	file := b.write(b.file, b.config(address))
	argv := []string{"haproxy", "-db", "-dW", "-f", file} // -dW makes warnings fatal
	if b.file == "nginx.conf" {
		argv = []string{"nginx", "-e", "stderr", "-p", b.dir, "-c", b.write("main.conf", nginxMain)}
	}
	var err error
	b.proxy, err = proc.Start(argv[0], argv, nil, false)
	b.check(err)
	b.Cleanup(func() {
		b.proxy.Kill()
		b.Logf("%s log:\n%s", argv[0], b.proxy.LogTail())
	})
}

const http1, http2 = "HTTP1", "HTTP2"

// locks returns an API client with its own connection to the proxy. Unlike an SDK, it never retries.
func (b *testbed) locks(protocol string) holdfastv1connect.LockServiceClient {
	transport := &http.Transport{TLSClientConfig: b.cluster.Security.ClientTLS(), Protocols: &http.Protocols{}}
	transport.Protocols.SetHTTP1(protocol == http1)
	transport.Protocols.SetHTTP2(protocol == http2)
	transport.Protocols.SetUnencryptedHTTP2(protocol == http2)
	b.Cleanup(transport.CloseIdleConnections)
	return holdfastv1connect.NewLockServiceClient(connect.NewClient(connecthttp.NewTransport(bearerClient{transport, b.token}, b.url)))
}

type bearerClient struct {
	transport http.RoundTripper
	token     string
}

func (c bearerClient) Do(r *http.Request) (*http.Response, error) {
	if c.token != "" {
		r.Header.Set("Authorization", "Bearer "+c.token)
	}
	return c.transport.RoundTrip(r)
}

func (b *testbed) write(name, text string) string {
	path := filepath.Join(b.dir, name)
	b.check(os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (b *testbed) await(what string, done func() bool) {
	b.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			b.Fatalf("timed out waiting for %s", what)
		}
	}
}

func (b *testbed) check(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}
