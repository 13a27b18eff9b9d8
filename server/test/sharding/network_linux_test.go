package sharding

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"log"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httputil"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	directoryv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1/directoryv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki"
	"github.com/holdfast-dev/holdfast/server/test/regions"
)

// network puts proxies before the client and peer ports of secured clusters. Other clusters and SDK clients
// use the proxies. Raw clients do not, so they are always on their cluster's side of a partition.
type network struct {
	bed       *testbed
	endpoints map[*devcluster.Cluster][]string
	peerLinks map[[2]*devcluster.Node]*regions.Link // by dialer and listener
	transport *http.Transport
	counts    counters

	partitioned atomic.Pointer[devcluster.Cluster]
	trap        atomic.Pointer[trap]
	gate        sync.RWMutex // locked while a call is trapped, so that no retry overtakes it

	mu      sync.Mutex
	changes []*call // the Apply calls that were relayed; guarded by mu
}

// call is a request from one cluster to another.
type call struct {
	to      *devcluster.Cluster
	url     string
	header  http.Header
	body    []byte
	apply   directoryv1.ApplyRequest           // empty for another method
	inspect directoryv1.InspectRequest         // likewise
	check   directoryv1.CheckMembershipRequest // likewise
}

// trap stops the first call that matches, so that a fault hits an exact step of a move.
type trap struct {
	matches func(*call) bool
	// If executed is set, the call is stopped after it has succeeded, and its response is lost.
	executed    bool
	hit, resume chan struct{}
}

// startProxied starts clusters that communicate through a network.
func startProxied(t *testing.T, clusters, nodes int) (*testbed, *network) {
	n := &network{endpoints: map[*devcluster.Cluster][]string{}, peerLinks: map[[2]*devcluster.Node]*regions.Link{}}
	var peerProxies []*regions.Proxy
	n.bed = newTestbed(t, devcluster.GroupConfig{
		Clusters: clusters,
		Config: devcluster.Config{Nodes: nodes, Secure: true, NodeArgs: func(int) []string {
			proxy := newProxy(t)
			peerProxies = append(peerProxies, proxy)
			return []string{"--peer-advertise", proxy.Addr()}
		}},
		Endpoint: func(c *devcluster.Cluster, node *devcluster.Node) string {
			if n.transport == nil { // the clusters share their credentials
				n.transport = &http.Transport{TLSClientConfig: c.Credentials.TLSConfig(), MaxIdleConnsPerHost: 32, DisableCompression: true}
			}
			url := serveHTTPS(t, node.TLSDir, n.clientProxy(c, node))
			n.endpoints[c] = append(n.endpoints[c], url)
			return url
		},
	})
	for i, to := range n.bed.clusters.Nodes() {
		n.linkPeers(peerProxies[i], n.bed.clusters[i/nodes].Nodes, to)
	}
	return n.bed.start(), n
}

// linkPeers gives the connections from each peer to a node their own link.
func (n *network) linkPeers(proxy *regions.Proxy, peers []*devcluster.Node, to *devcluster.Node) {
	links := map[*devcluster.Node]*regions.Link{}
	for _, from := range peers {
		links[from] = &regions.Link{}
		n.peerLinks[[2]*devcluster.Node{from, to}] = links[from]
	}
	proxy.Forward(to.PeerAddr, func(accepted net.Conn) *regions.Link {
		for _, from := range peers {
			if ok, _ := regions.DialedBy(accepted, from.PID()); ok {
				return links[from]
			}
		}
		return links[to] // the dialer has already given up
	})
}

// eachLink calls do for the links between a node and its peers.
func (n *network) eachLink(node *devcluster.Node, do func(*regions.Link)) {
	for ends, link := range n.peerLinks {
		if slices.Contains(ends[:], node) {
			do(link)
		}
	}
}

// serveHTTPS serves with the certificate of a node, so that the handler can read the calls to that node.
func serveHTTPS(t *testing.T, tlsDir string, handler http.Handler) (url string) {
	certificate, err := tls.LoadX509KeyPair(filepath.Join(tlsDir, pki.CertFile), filepath.Join(tlsDir, pki.KeyFile))
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{
		Handler: handler, ErrorLog: log.New(io.Discard, "", 0), TLSConfig: &tls.Config{Certificates: []tls.Certificate{certificate}},
	}
	go func() { _ = server.ServeTLS(listener, "", "") }() // fails when the server is closed
	t.Cleanup(func() { _ = server.Close() })
	return "https://" + listener.Addr().String()
}

func (n *network) clientProxy(c *devcluster.Cluster, node *devcluster.Node) http.HandlerFunc {
	forClients := &httputil.ReverseProxy{
		Transport: n.transport, ErrorLog: log.New(io.Discard, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host, _ = strings.Cut(node.ClientURL, "://")
		},
	}
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			panic(http.ErrAbortHandler)
		}
		if !strings.Contains(r.URL.Path, directoryv1connect.DirectoryServiceName) {
			n.awaitHealing("SDK calls", c)
			r.Body = io.NopCloser(bytes.NewReader(body))
			forClients.ServeHTTP(w, r)
			return
		}
		call := &call{to: c, url: node.ClientURL + r.URL.Path, header: r.Header.Clone(), body: body}
		switch r.URL.Path {
		case directoryv1connect.DirectoryServiceInspectProcedure:
			err = proto.Unmarshal(body, &call.inspect)
		case directoryv1connect.DirectoryServiceApplyProcedure:
			err = proto.Unmarshal(body, &call.apply)
		case directoryv1connect.DirectoryServiceCheckMembershipProcedure:
			err = proto.Unmarshal(body, &call.check)
		}
		if err != nil {
			n.bed.Errorf("decode %s: %v", r.URL.Path, err)
		}
		n.relay(w, call)
	}
}

// relay delivers a call even if its sender has died or given up meanwhile.
func (n *network) relay(w http.ResponseWriter, c *call) {
	from := n.bed.clusters[0]
	for _, member := range n.bed.clusters {
		if member.Name == c.check.GetName() {
			from = member
		}
	}
	n.checkTrap(c, false)
	n.gate.RLock()
	n.gate.RUnlock() //nolint:staticcheck // only waits for the gate to open
	n.awaitHealing("calls between clusters", c.to, from)
	status, header, body := n.deliver(c)
	if status == http.StatusOK && n.checkTrap(c, true) {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	if c.apply.GetChange() != nil {
		n.mu.Lock()
		n.changes = append(n.changes, c)
		n.mu.Unlock()
	}
	maps.Copy(w.Header(), header)
	w.WriteHeader(status)
	_, _ = w.Write(body)
}

func (n *network) deliver(c *call) (status int, header http.Header, body []byte) {
	ctx, cancel := context.WithTimeout(n.bed.Context(), callTimeout)
	defer cancel()
	request, _ := http.NewRequestWithContext(ctx, http.MethodPost, c.url, bytes.NewReader(c.body)) // the URL is valid
	request.Header = c.header
	response, err := n.transport.RoundTrip(request)
	if err == nil {
		defer response.Body.Close()
		body, err = io.ReadAll(response.Body)
	}
	if err != nil {
		return http.StatusBadGateway, nil, nil
	}
	return response.StatusCode, response.Header, body
}

// checkTrap reports whether the call was stopped.
func (n *network) checkTrap(c *call, executed bool) bool {
	t := n.trap.Load()
	if t == nil || t.executed != executed || !t.matches(c) || !n.trap.CompareAndSwap(t, nil) {
		return false
	}
	n.gate.Lock()
	defer n.gate.Unlock()
	close(t.hit)
	select {
	case <-t.resume:
	case <-n.bed.Context().Done():
	}
	return true
}

// awaitHealing blocks while one of the clusters is partitioned.
func (n *network) awaitHealing(what string, clusters ...*devcluster.Cluster) {
	for first := true; slices.Contains(clusters, n.partitioned.Load()) && sleep(n.bed.Context(), 20*time.Millisecond); first = false {
		if first {
			n.counts.add(what + " held back by a partition")
		}
	}
}

// replayChanges keeps delivering copies of earlier Apply calls, mostly recent ones, until pace returns false.
func (n *network) replayChanges(pace func() bool) {
	for pace() && sleep(n.bed.Context(), 100*time.Millisecond) {
		n.mu.Lock()
		c := n.changes[max(0, len(n.changes)-1-int(30*rand.ExpFloat64()))]
		n.mu.Unlock()
		if status, _, _ := n.deliver(c); status != http.StatusBadGateway {
			n.counts.add("old calls between clusters delivered again")
		}
	}
}
