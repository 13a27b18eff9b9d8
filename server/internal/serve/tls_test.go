package serve

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki/pkitest"
)

// HF-13.4, HF-13.5: with separate files, neither port trusts the CA of the other.
func TestSeparateClientAndPeerCAs(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		clients, peers := pkitest.NewCA(t), pkitest.NewCA(t)
		public := clients.Must(clients.IssueNode(pki.Request{Name: "n1", SPIFFEID: "spiffe://example.org/locks", Validity: time.Hour}))
		private := peers.Node("n1")
		s := launchSingle(t, func(c *Config) {
			c.TLS = config.TLS{Dir: clients.Dir(public), Peer: config.PeerTLS{Dir: peers.Dir(private)}}
		}).server.Load()

		http1 := &http.Client{Transport: &http.Transport{TLSClientConfig: clients.ClientConfig(nil), DialContext: TestNetwork.DialContext, DisableKeepAlives: true}}
		for _, url := range []string{s.ClientURL(), s.AdminURL()} {
			for want, client := range []*http.Client{TLSClient(t, clients, private), http1, TLSClient(t, clients, clients.Client("billing"))} {
				if got := httpVersion(client, url); got != want {
					t.Errorf("%s: got HTTP version %d, want %d", url, got, want)
				}
			}
		}
		conn, err := dialTLS(t.Context(), s.PeerAddr(), peers.ClientConfig(clients.Node("n2")))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := conn.Read([]byte{0}); err == nil || !strings.Contains(err.Error(), "bad certificate") {
			t.Errorf("node certificate of the clients' CA: got %v", err)
		}
		_, metrics := httpCall{url: s.AdminURL() + "/metrics"}.do(t, http1)
		for name, value := range map[string]int64{
			`certificate_expiry_timestamp_seconds{port="client"}`: public.Leaf.NotAfter.Unix(),
			`certificate_expiry_timestamp_seconds{port="peer"}`:   private.Leaf.NotAfter.Unix(),
			`ca_expiry_timestamp_seconds{port="peer"}`:            peers.Cert.NotAfter.Unix(),
			`reload_failed{port="peer"}`:                          0,
		} {
			if line := fmt.Sprintf("holdfast_tls_%s %g\n", name, float64(value)); !strings.Contains(metrics, line) {
				t.Errorf("the metrics lack %q", line)
			}
		}
	})
}

func dialTLS(ctx context.Context, address string, config *tls.Config) (net.Conn, error) {
	raw, err := TestNetwork.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	config.ServerName, _, _ = net.SplitHostPort(address)
	conn := tls.Client(raw, config)
	return conn, conn.HandshakeContext(ctx)
}

// transportWithFiles reads the certificates in dir for every new connection.
func transportWithFiles(dir string) http.RoundTripper {
	files := config.Sharding{CAFile: filepath.Join(dir, pki.CAFile), CertFile: filepath.Join(dir, pki.CertFile), KeyFile: filepath.Join(dir, pki.KeyFile)}
	return &http.Transport{DialTLSContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		config, err := files.TLSConfig()
		if err != nil {
			return nil, err
		}
		return dialTLS(ctx, address, config)
	}}
}

// httpVersion returns the major version of the response to a new connection, or 0 if there is none.
func httpVersion(client *http.Client, url string) int {
	defer client.CloseIdleConnections()
	response, err := client.Get(url)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	return response.ProtoMajor
}

// HF-13.7: replacing the CA loses no lock, although it closes every connection of the old CA.
func TestCARotationKeepsLocks(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		oldCA, newCA, nodes := pkitest.NewCA(t), pkitest.NewCA(t), newTestNodes(t, 3)
		clientDir := oldCA.Dir(oldCA.Client("billing"))
		dirs, urls := []string{clientDir}, []string{}
		for _, n := range nodes {
			n.TLS = config.TLS{Dir: oldCA.Dir(oldCA.Node("n")), ReloadInterval: 100 * time.Millisecond}
			dirs, urls = append(dirs, n.TLS.Dir), append(urls, "https://"+n.ClientAddr)
		}
		launch(nodes...)
		waitForCluster(t, nodes...)
		client, err := holdfast.New(holdfast.Endpoints(urls...), holdfast.WithTransport(func() http.RoundTripper { return transportWithFiles(clientDir) }))
		must(err)
		defer client.Close(t.Context(), holdfast.ReleaseLocks())
		held, err := client.Lock("job").Acquire(t.Context())
		must(err)

		waitForAll := func(what string, probe *http.Client, accepted bool) {
			waitFor(t, what, func() bool {
				return !slices.ContainsFunc(urls, func(url string) bool { return httpVersion(probe, url) > 0 != accepted })
			})
		}
		writeBundle := func(bundle []byte) {
			for _, dir := range dirs {
				must(os.WriteFile(filepath.Join(dir, pki.CAFile), bundle, 0o600))
			}
		}
		writeBundle(pki.EncodeCertificates(oldCA.Cert, newCA.Cert))
		waitForAll("the new CA is trusted", TLSClient(t, oldCA, newCA.Client("probe")), true)
		must(newCA.Client("billing").Save(clientDir))
		for _, n := range nodes {
			must(newCA.Node("n").Save(n.TLS.Dir))
		}
		waitForAll("new certificates are served", TLSClient(t, newCA, oldCA.Client("probe")), true)
		writeBundle(pki.EncodeCertificates(newCA.Cert))
		waitForAll("the old CA is rejected", TLSClient(t, newCA, oldCA.Client("probe")), false)

		waitForCluster(t, nodes...)
		if _, granted, err := client.Lock("job").TryAcquire(t.Context(), holdfast.WithOwner(client.NewOwner())); granted || err != nil {
			t.Errorf("acquire by another owner: granted %t, error %v", granted, err)
		}
		must(held.Check())
		must(held.Release(t.Context()))
	})
}
