package serve

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/doctor"
	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memnet"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki/pkitest"
)

const (
	wardToken = "0123456789abcdef0123456789abcdef"
	gib       = 1 << 30
)

// ward is a cluster in virtual time that uses every feature which the doctor checks. Its first node leads.
type ward struct {
	t       *testing.T
	network memnet.Network
	ca      *pkitest.CA
	bucket  string // directory behind the S3 URL
	nodes   []*wardNode
	client  *http.Client
}

// wardNode is a node whose environment a test can change while it runs. It is also the node's network.
type wardNode struct {
	Config
	network    *memnet.Network
	server     *Server
	diskUsed   atomic.Int64 // of 100 GiB
	memoryUsed atomic.Int64 // in thousandths of the limit
	delay      atomic.Int64 // queueing delay, in milliseconds
	firewalled atomic.Bool  // new outgoing connections fail
	readOnly   atomic.Bool  // the node may not write to the bucket
	stuck      atomic.Bool  // the bucket does not respond to the node
	unstuck    <-chan struct{}
}

func (n *wardNode) Listen(network, address string) (net.Listener, error) {
	return n.network.Listen(network, address)
}

func (n *wardNode) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if n.firewalled.Load() {
		return nil, syscall.EHOSTUNREACH
	}
	return n.network.DialContext(ctx, network, address)
}

type wardBucket struct {
	store.Dir
	node *wardNode
}

func (b wardBucket) Put(ctx context.Context, key string, write func(io.Writer) error) error {
	switch {
	case b.node.readOnly.Load():
		return syscall.EACCES
	case b.node.stuck.Load():
		<-b.node.unstuck // like a file system, which ignores ctx
	}
	return b.Dir.Put(ctx, key, write)
}

// startWard must run in a bubble. setup may be nil.
func startWard(t *testing.T, size int, setup func(*ward)) *ward {
	w := &ward{t: t, ca: pkitest.NewCA(t), bucket: memdir.New(t)}
	transport := &http.Transport{TLSClientConfig: w.ca.ClientConfig(nil), DialContext: w.network.DialContext, DisableKeepAlives: true}
	w.client = &http.Client{Transport: transport}
	key, _ := encryption.GenerateKey()
	for i := range size {
		w.addNode(key).Bootstrap = i == 0
	}
	if setup != nil {
		setup(w)
	}
	for _, n := range w.nodes {
		w.start(n)
	}
	w.settle()
	return w
}

// withoutTLS saves the handshakes, which take a third of the CPU time of a ward.
func withoutTLS(w *ward) {
	for _, n := range w.nodes {
		n.TLS = config.TLS{}
	}
}

func (w *ward) addNode(key string) *wardNode {
	i, etc := len(w.nodes), memdir.New(w.t)
	n := &wardNode{network: &w.network, unstuck: w.t.Context().Done()}
	n.Config = Config{
		Name: fmt.Sprint("n", i), Zone: fmt.Sprint("z", i), Dir: memdir.New(w.t), Logger: slog.New(slog.DiscardHandler), Network: n,
		ClientAddr: fmt.Sprint("127.0.0.1:", 7000+i), PeerAddr: fmt.Sprint("127.0.0.1:", 8000+i),
		TLS: config.TLS{Dir: w.ca.Dir(w.ca.Node("n"))}, Authenticate: true, Auth: config.Auth{AdminTokenFile: w.write(etc, "token", wardToken)},
		EncryptionKey: encryption.KeySource{Location: w.write(etc, "key", key)},
		Backup:        config.Backup{URL: "s3://bucket", Interval: time.Hour, ArchiveInterval: 10 * time.Second},
		OpenBucket: func(_ context.Context, u *url.URL) (store.Store, error) {
			return wardBucket{store.Dir(filepath.Join(w.bucket, u.Host)), n}, nil
		},
		MemoryLimit: gib, MemoryInUse: func() float64 { return float64(n.memoryUsed.Load()) / 1000 },
		backlog: func(*proposer.Proposer) time.Duration { return time.Duration(n.delay.Load()) * time.Millisecond },
		statDisk: func(path string) (size, available uint64, err error) {
			_, _, err = doctor.StatDisk(path)
			return 100 * gib, uint64(100*gib - n.diskUsed.Load()), err
		},
	}
	if i > 0 {
		n.Join = []string{w.nodes[0].PeerAddr}
	}
	w.nodes = append(w.nodes, n)
	return n
}

func (w *ward) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *ward) write(dir, name, content string) (path string) {
	path = filepath.Join(dir, name)
	w.must(os.WriteFile(path, []byte(content), 0o600))
	return path
}

// stored returns the paths of the objects in the bucket's base or log directory.
func (w *ward) stored(kind string) []string {
	paths, err := filepath.Glob(filepath.Join(w.bucket, "*", "*", "*", kind, "*.hf?"))
	w.must(err)
	return paths
}

func (w *ward) trust(n *wardNode, cas ...*pkitest.CA) {
	var bundle []byte
	for _, ca := range cas {
		bundle = append(bundle, pki.EncodeCertificates(ca.Cert)...)
	}
	w.write(n.TLS.Dir, pki.CAFile, string(bundle))
}

func (w *ward) issue(n *wardNode, ca *pkitest.CA, req pki.Request) {
	req.Name = n.Name
	w.must(ca.Must(ca.IssueNode(req)).Save(n.TLS.Dir))
}

func (w *ward) start(n *wardNode) {
	w.t.Helper()
	s, err := StartInMemory(w.t.Context(), n.Config)
	w.must(err)
	n.server = s
	w.t.Cleanup(s.Kill)
}

// restart restarts a node with changed settings.
func (w *ward) restart(i int, change func(*Config)) {
	w.t.Helper()
	w.nodes[i].server.Kill()
	change(&w.nodes[i].Config)
	w.start(w.nodes[i])
}

// settle leaves time for elections, polls, reloads and the first backup.
func (w *ward) settle() { time.Sleep(4 * time.Second) }

// call makes an RPC to the first node with a token, and returns the response as JSON.
func (w *ward) call(token, method, body string) []byte {
	w.t.Helper()
	out, status := w.post(0, token, method, body)
	if status != http.StatusOK {
		w.t.Fatalf("%s: %s", method, out)
	}
	return out
}

// post is like call for any node, and returns the HTTP status instead of checking it.
func (w *ward) post(i int, token, method, body string) (out []byte, status int) {
	w.t.Helper()
	req, err := http.NewRequestWithContext(w.t.Context(), http.MethodPost, w.nodes[i].server.ClientURL()+"/holdfast.v1."+method, strings.NewReader(body))
	w.must(err)
	req.Header = http.Header{"Content-Type": {"application/json"}, "Authorization": {"Bearer " + token}}
	resp, err := w.client.Do(req)
	w.must(err)
	defer resp.Body.Close()
	out, err = io.ReadAll(resp.Body)
	w.must(err)
	return out, resp.StatusCode
}

func (w *ward) createToken(name, ttl string) *v1.CreateTokenResponse {
	var created v1.CreateTokenResponse
	w.must(protojson.Unmarshal(w.call(wardToken, "AuthService/CreateToken", fmt.Sprintf(`{"name":%q,"ttl":%q}`, name, ttl)), &created))
	return &created
}

func (w *ward) openSessions(n int) {
	for range n {
		w.call(wardToken, "SessionService/OpenSession", `{"namespace":"billing","ttl":"3600s"}`)
	}
}

// diagnosis has a line for each finding, like "warning members: voter n1 is unreachable" or "ok zones".
type diagnosis []string

func (w *ward) diagnoseAs(token string) (lines diagnosis) {
	w.t.Helper()
	var resp v1.DiagnoseResponse
	w.must(protojson.Unmarshal(w.call(token, "ClusterService/Diagnose", "{}"), &resp))
	report := doctor.FromProto(&resp)
	for _, f := range report.Findings {
		if f.Remedy == "" {
			w.t.Errorf("%+v has no remedy", f)
		}
		line := fmt.Sprintf("%s %s: %s", f.Severity, f.Check, f.Problem)
		for _, n := range w.nodes {
			line = strings.ReplaceAll(line, n.server.NodeID(), n.Name)
		}
		lines = append(lines, line)
	}
	for _, check := range report.Passed {
		lines = append(lines, "ok "+check)
	}
	return lines
}

// has reports whether a line starts with pattern, in which "..." matches any text.
func (d diagnosis) has(pattern string) bool {
	return slices.ContainsFunc(d, func(line string) bool {
		for i, part := range strings.Split(pattern, "...") {
			at := strings.Index(line, part)
			if at < 0 || i == 0 && at > 0 {
				return false
			}
			line = line[at+len(part):]
		}
		return true
	})
}

// want fails the test unless the diagnosis has all patterns, and none that starts with "!".
func (w *ward) want(patterns ...string) {
	w.t.Helper()
	got := w.diagnoseAs(wardToken)
	for _, pattern := range patterns {
		if pattern, absent := strings.CutPrefix(pattern, "!"); got.has(pattern) == absent {
			w.t.Fatalf("want %q present: %t; got\n%s", pattern, !absent, strings.Join(got, "\n"))
		}
	}
}

// gauge returns the value of a node's only series of that name, or 0.
func (w *ward) gauge(i int, name string) float64 {
	w.t.Helper()
	families, err := w.nodes[i].server.metrics.Registry().Gather()
	w.must(err)
	for _, family := range families {
		if family.GetName() == name && len(family.GetMetric()) == 1 {
			return family.GetMetric()[0].GetGauge().GetValue()
		}
	}
	return 0
}
