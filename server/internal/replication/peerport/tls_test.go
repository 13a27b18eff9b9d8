package peerport

import (
	"context"
	"crypto/tls"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/security/certstore"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki/pkitest"
)

func listenTLS(t *testing.T, ca *pkitest.CA, node, cluster string, authenticates bool) *Port {
	t.Helper()
	dir := ca.Dir(ca.Node(node)) + "/"
	store, err := certstore.Open(certstore.Config{
		CertFile: dir + pki.CertFile, KeyFile: dir + pki.KeyFile, CAFile: dir + pki.CAFile, Nodes: []string{pki.NodeURIPrefix + "*"},
	})
	if err != nil {
		t.Fatal(err)
	}
	p, err := Listen(Config{Listen: "127.0.0.1:0", Network: network, NodeID: node, ClusterID: cluster, TLS: store,
		AuthenticatesClients: authenticates, HandshakeTimeout: time.Hour, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return p
}

// HF-13.5: without a node certificate, a hello gets no IDs in return and has no effect. That includes
// the hello of a joining node, which has no cluster ID.
func TestHelloRequiresNodeCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := pkitest.NewCA(t)
		p := listenTLS(t, ca, "a", "", true)
		send := func(config *tls.Config, cluster string) hello {
			conn, err := network.DialContext(t.Context(), "tcp", p.Addr())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if config != nil {
				config.ServerName = "localhost"
				conn = tls.Client(conn, config)
			}
			_ = hello{version: version, kind: byte(kindHTTP), cluster: cluster, node: "b", authenticates: true}.write(conn)
			reply, _ := readHello(conn) // empty after a rejection
			return reply
		}
		for name, config := range map[string]*tls.Config{
			"plaintext": nil, "no certificate": ca.ClientConfig(nil), "client certificate": ca.ClientConfig(ca.Client("b")),
		} {
			for _, cluster := range []string{"", "c1"} {
				if reply := send(config, cluster); reply.node != "" || len(p.ContactedBy()) > 0 {
					t.Errorf("%s: the hello was processed: %+v", name, reply)
				}
			}
		}
		if reply := send(ca.ClientConfig(ca.Node("b")), ""); reply.node != "a" || status(reply.kind) != statusOK {
			t.Errorf("node certificate: got %+v", reply)
		}
	})
}

// HF-13.6
func TestSecurityModesMustMatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := pkitest.NewCA(t)
		secured, encrypted, open := listenTLS(t, ca, "a", "c1", true), listenTLS(t, ca, "b", "c1", false), listen(t, "c", "c1")
		for want, pair := range map[string][2]*Port{
			"the other node does not use TLS": {secured, open},
			"the other node uses TLS":         {open, secured},
			"auth.enabled is false on node b": {secured, encrypted},
			"auth.enabled is true on node a":  {encrypted, secured},
		} {
			if _, err := pair[0].DialContext(t.Context(), "tcp", pair[1].Addr()); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	})
}

func TestSilentConnectionsDoNotKeepPeersOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := pkitest.NewCA(t)
		a, b := listenTLS(t, ca, "a", "c1", true), listenTLS(t, ca, "b", "c1", true)
		echo(t, a.HTTP())
		for range maxHandshakes + 10 {
			conn, err := network.DialContext(t.Context(), "tcp", a.Addr())
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = conn.Close() })
		}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		conn, err := b.DialContext(ctx, "tcp", a.Addr())
		if err == nil {
			err = roundTrip(conn, "ping")
		}
		if err != nil {
			t.Error(err)
		}
	})
}
