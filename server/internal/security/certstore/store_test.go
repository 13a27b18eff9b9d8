package certstore

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/dev/memnet"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki/pkitest"
	"github.com/holdfast-dev/holdfast/server/internal/wallclock"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func configIn(dir string) Config {
	return Config{
		CertFile: filepath.Join(dir, pki.CertFile), KeyFile: filepath.Join(dir, pki.KeyFile), CAFile: filepath.Join(dir, pki.CAFile),
		Nodes: Identities{pki.NodeURIPrefix + "*"},
	}
}

func open(t *testing.T, dir string) *Store {
	t.Helper()
	s, err := Open(configIn(dir))
	check(t, err)
	return s
}

func (s *Store) poll(times int) {
	for range times {
		s.reload(slog.New(slog.DiscardHandler))
		s.closeUntrusted(time.Now())
	}
}

func (s *Store) write(t *testing.T, files contents) {
	t.Helper()
	for path, data := range map[string]string{s.config.CertFile: files.cert, s.config.KeyFile: files.key, s.config.CAFile: files.ca} {
		check(t, os.WriteFile(path, []byte(data), 0o600))
	}
}

// dialEcho connects to an echo server whose side of the connection is made by accept.
func dialEcho(t *testing.T, accept func(net.Listener) (net.Conn, error)) net.Conn {
	t.Helper()
	var network memnet.Network
	l, err := network.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer l.Close()
	client, err := network.DialContext(t.Context(), "tcp", l.Addr().String())
	check(t, err)
	t.Cleanup(func() { _ = client.Close() })
	server, err := accept(l)
	check(t, err)
	go func() {
		defer server.Close()
		_, _ = io.Copy(server, server)
	}()
	return client
}

func dialClientPort(t *testing.T, s *Store, config *tls.Config) *tls.Conn {
	t.Helper()
	config.ServerName = "localhost"
	return tls.Client(dialEcho(t, func(l net.Listener) (net.Conn, error) { return s.HTTPListener(l).Accept() }), config)
}

func dialPeerPort(t *testing.T, from, to *Store) *tls.Conn {
	t.Helper()
	return from.PeerClient(dialEcho(t, func(l net.Listener) (net.Conn, error) {
		raw, err := l.Accept()
		return to.PeerServer(raw), err
	}))
}

func ping(conn net.Conn) error {
	_, err := conn.Write([]byte{1})
	if err == nil {
		_, err = conn.Read([]byte{0})
	}
	return err
}

func wantServed(t *testing.T, s *Store, ca *pkitest.CA, want *pki.Certificate) {
	t.Helper()
	conn := dialClientPort(t, s, ca.ClientConfig(nil))
	check(t, ping(conn))
	if got := conn.ConnectionState().PeerCertificates[0]; !got.Equal(want.Leaf) {
		t.Errorf("served %s, want %s", got.Subject, want.Leaf.Subject)
	}
}

// HF-13.4
func TestClientPortHandshake(t *testing.T) {
	ca := pkitest.NewCA(t)
	s := open(t, ca.Dir(ca.Node("n1")))
	check(t, ping(dialClientPort(t, s, ca.ClientConfig(nil))))
	check(t, ping(dialClientPort(t, s, ca.ClientConfig(ca.Client("billing")))))
	for name, config := range map[string]*tls.Config{
		"TLS 1.2":  {RootCAs: ca.Pool(), MaxVersion: tls.VersionTLS12},
		"other CA": ca.ClientConfig(pkitest.NewCA(t).Client("billing")),
		"expired":  ca.ClientConfig(ca.Must(ca.IssueClient(pki.Request{Name: "billing", Validity: -time.Hour}))),
	} {
		if ping(dialClientPort(t, s, config)) == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

// HF-13.5
func TestOnlyNodeCertificatesArePeers(t *testing.T) {
	ca := pkitest.NewCA(t)
	node, other := open(t, ca.Dir(ca.Node("n1"))), open(t, ca.Dir(ca.Node("n2")))
	check(t, ping(dialPeerPort(t, other, node)))
	withUsage := func(usage x509.ExtKeyUsage) *pki.Certificate {
		return ca.Must(ca.Issue(&x509.Certificate{URIs: ca.Node("n2").Leaf.URIs, ExtKeyUsage: []x509.ExtKeyUsage{usage}}, 0))
	}
	withoutKey := ca.Node("n2")
	withoutKey.PrivateKey = ca.Client("n2").PrivateKey
	appended := ca.Client("n2")
	appended.Certificate.Certificate = append(appended.Certificate.Certificate, ca.Node("n2").Leaf.Raw)
	for name, cert := range map[string]*pki.Certificate{
		"none":                       {},
		"client":                     ca.Client("n2"),
		"client, followed by a node": appended,
		"another service":            ca.Must(ca.IssueNode(pki.Request{Name: "n2", SPIFFEID: "spiffe://example.org/web"})),
		"client usage only":          withUsage(x509.ExtKeyUsageClientAuth),
		"server usage only":          withUsage(x509.ExtKeyUsageServerAuth),
		"other CA":                   pkitest.NewCA(t).Node("n2"),
		"expired":                    ca.Must(ca.IssueNode(pki.Request{Name: "n2", Validity: -time.Hour})),
		"without its key":            withoutKey,
	} {
		other.current.Store(&bundle{cert: cert.Certificate, pool: ca.Pool()}) // Open would reject it
		if ping(dialPeerPort(t, other, node)) == nil {
			t.Errorf("%s: accepted as a dialer", name)
		}
		if ping(dialPeerPort(t, node, other)) == nil {
			t.Errorf("%s: accepted as a listener", name)
		}
	}
}

func TestIdentityPatterns(t *testing.T) {
	ids := Identities{"spiffe://example.org/locks/*", "n*.locks.example"}
	check(t, ids.Validate())
	for name, want := range map[string]bool{
		"spiffe://example.org/locks/n1": true, "spiffe://example.org/locks/n1/x": false, "spiffe://example.org/locks2/n1": false,
		"spiffe://example.org.evil/locks/n1": false, "holdfast://node/n1": false,
		"N1.locks.example": true, "n1.x.locks.example": false, "n1.locks.example.evil": false, "*.locks.example": false,
	} {
		uri, err := url.Parse(name)
		check(t, err)
		asURI, asDNS := ids.Match(&x509.Certificate{URIs: []*url.URL{uri}}), ids.Match(&x509.Certificate{DNSNames: []string{name}})
		if asURI != (want && uri.IsAbs()) || asDNS != (want && !uri.IsAbs()) {
			t.Errorf("%s: matches as URI: %t, as DNS name: %t", name, asURI, asDNS)
		}
	}
}

// HF-13.7: Kubernetes updates a mounted secret by replacing the link ..data.
func TestReloadFollowsSymlinkSwap(t *testing.T) {
	ca, dir := pkitest.NewCA(t), t.TempDir()
	mount := func(cert *pki.Certificate) {
		check(t, os.Symlink(ca.Dir(cert), filepath.Join(dir, "..data_tmp")))
		check(t, os.Rename(filepath.Join(dir, "..data_tmp"), filepath.Join(dir, "..data")))
	}
	mount(ca.Node("old"))
	for _, name := range []string{pki.CAFile, pki.CertFile, pki.KeyFile} {
		check(t, os.Symlink(filepath.Join("..data", name), filepath.Join(dir, name)))
	}
	s := open(t, dir)
	established := dialClientPort(t, s, ca.ClientConfig(ca.Client("billing")))
	check(t, ping(established))
	renewed := ca.Node("new")
	mount(renewed)
	s.poll(2)
	wantServed(t, s, ca, renewed)
	check(t, ping(established))
}

// HF-13.7
func TestInvalidFilesKeepPreviousOnes(t *testing.T) {
	ca, otherCA := pkitest.NewCA(t), pkitest.NewCA(t)
	old, renewed := ca.Node("old"), ca.Node("new")
	filesOf := func(cert *pki.Certificate) contents { return configIn(ca.Dir(cert)).read() }
	good, foreign := filesOf(renewed), filesOf(otherCA.Node("new"))
	for name, files := range map[string]contents{
		"mismatched key":      {cert: good.cert, key: foreign.key, ca: good.ca},
		"partial certificate": {cert: good.cert[:200], key: good.key, ca: good.ca},
		"partial CA bundle":   {cert: good.cert, key: good.key, ca: good.ca + foreign.ca[:200]},
		"empty CA bundle":     {cert: good.cert, key: good.key},
		"own CA removed":      {cert: good.cert, key: good.key, ca: foreign.ca},
		"client certificate":  filesOf(ca.Client("new")),
		"expired":             filesOf(ca.Must(ca.Issue(renewed.Leaf, -time.Hour))),
	} {
		t.Run(name, func(t *testing.T) {
			s := open(t, ca.Dir(old))
			s.write(t, files)
			s.poll(4)
			wantServed(t, s, ca, old)
			if got := s.Status(); !got.ReloadFailed || got.ReloadFailures != 1 {
				t.Errorf("status with invalid files: %+v", got)
			}
			s.write(t, good)
			s.poll(2)
			wantServed(t, s, ca, renewed)
			if got := s.Status(); got.ReloadFailed {
				t.Errorf("status after the repair: %+v", got)
			}
		})
	}
}

// HF-14.10
func TestSlowClockDoesNotReviveCertificate(t *testing.T) {
	ca := pkitest.NewCA(t)
	s, other := open(t, ca.Dir(ca.Node("n1"))), open(t, ca.Dir(ca.Node("n2")))
	request, offset := pki.Request{Name: "old", Validity: time.Hour}, 2*time.Hour
	s.Clock = wallclock.New(func() time.Time { return time.Now().Add(offset) })
	offset = 0
	check(t, ping(dialPeerPort(t, other, s)))
	if ping(dialClientPort(t, s, ca.ClientConfig(ca.Must(ca.IssueClient(request))))) == nil {
		t.Error("accepted a client whose certificate had expired before the step")
	}
	if ping(dialPeerPort(t, open(t, ca.Dir(ca.Must(ca.IssueNode(request)))), s)) == nil {
		t.Error("accepted a peer whose certificate had expired before the step")
	}
}

// HF-13.8
func TestConnectionsLoseTrust(t *testing.T) {
	ca, retiring := pkitest.NewCA(t), pkitest.NewCA(t)
	trustingBoth := func(cert *pki.Certificate) *Store {
		dir := ca.Dir(cert)
		check(t, os.WriteFile(filepath.Join(dir, pki.CAFile), pki.EncodeCertificates(ca.Cert, retiring.Cert), 0o600))
		return open(t, dir)
	}
	for name, distrust := range map[string]func(*Store){
		"certificate expired": func(s *Store) { s.closeUntrusted(time.Now().Add(2 * time.Hour)) },
		"CA removed": func(s *Store) {
			check(t, os.WriteFile(s.config.CAFile, pki.EncodeCertificates(ca.Cert), 0o600))
			s.poll(2)
		},
	} {
		request := pki.Request{Name: "old", Validity: time.Hour}
		s, peer := trustingBoth(ca.Node("n1")), trustingBoth(ca.Must(retiring.IssueNode(request)))
		conns := map[string]net.Conn{
			"client":        dialClientPort(t, s, ca.ClientConfig(ca.Must(retiring.IssueClient(request)))),
			"inbound peer":  dialPeerPort(t, peer, s),
			"outbound peer": dialPeerPort(t, s, peer),
			"unaffected":    dialClientPort(t, s, ca.ClientConfig(ca.Client("billing"))),
		}
		for _, conn := range conns {
			check(t, ping(conn))
		}
		distrust(s)
		for kind, conn := range conns {
			if err := ping(conn); (err == nil) != (kind == "unaffected") {
				t.Errorf("%s: %s connection: got error %v", name, kind, err)
			}
		}
	}
}

// HF-13.7, HF-13.8: a CA is removed only once the bundle is stable, and resumption does not undo it.
func TestRemovedCACannotReconnect(t *testing.T) {
	ca, retiring := pkitest.NewCA(t), pkitest.NewCA(t)
	dir := ca.Dir(retiring.Node("n1"))
	check(t, ca.Node("n1").Save(dir))
	s, config := open(t, dir), ca.ClientConfig(retiring.Client("billing"))
	config.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	check(t, os.WriteFile(s.config.CAFile, pki.EncodeCertificates(ca.Cert), 0o600))
	s.poll(1)
	check(t, ping(dialClientPort(t, s, config)))
	s.poll(1)
	if ping(dialClientPort(t, s, config)) == nil {
		t.Error("a client of the removed CA has reconnected")
	}
}
