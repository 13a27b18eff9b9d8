package serve

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1/peerv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki/pkitest"
)

// launchWithCertificates starts a cluster in which each node has the certificate that is named in its position. It
// returns once all nodes know all keys.
func launchWithCertificates(t *testing.T, certificates ...string) []*testNode {
	t.Helper()
	ca, dirs, nodes := pkitest.NewCA(t), map[string]string{}, newTestNodes(t, len(certificates))
	for i, name := range certificates {
		if dirs[name] == "" {
			dirs[name] = ca.Dir(ca.Node(name))
		}
		nodes[i].Name, nodes[i].TLS = fmt.Sprint("n", i+1), config.TLS{Dir: dirs[name]}
	}
	launch(nodes...)
	waitForCluster(t, nodes...)
	for _, n := range nodes {
		waitFor(t, "the keys are recorded", func() bool { return len(n.server.Load().nodeKeys.Current().Nodes) == len(nodes) })
	}
	return nodes
}

// onLeader repeats a membership change on whichever node leads until it succeeds.
func onLeader(t *testing.T, what string, nodes []*testNode, change func(*Server) error) {
	t.Helper()
	var err error
	defer func() {
		if err != nil {
			t.Logf("the last attempt failed: %v", err)
		}
	}()
	waitFor(t, what, func() bool {
		return slices.ContainsFunc(nodes, func(n *testNode) bool {
			s := n.server.Load()
			if s == nil || !s.IsLeader() {
				return false
			}
			err = change(s)
			return err == nil
		})
	})
}

func transferTo(t *testing.T, nodes []*testNode, to *testNode) {
	t.Helper()
	id := to.server.Load().NodeID()
	onLeader(t, "leadership is transferred", nodes, func(s *Server) error {
		leader, err := s.members.Transfer(t.Context(), id)
		if err == nil && leader != id {
			err = errors.New("another node leads")
		}
		return err
	})
}

// portWithCertificateOf returns a peer port of the cluster that has a node's certificate, but not its ID.
func portWithCertificateOf(t *testing.T, n *testNode, cluster string) *peerport.Port {
	t.Helper()
	_, store, err := n.TLS.Open()
	if err != nil {
		t.Fatal(err)
	}
	port, err := peerport.Listen(peerport.Config{
		Listen: "127.0.0.1:0", Network: TestNetwork, NodeID: "other-1", ClusterID: cluster, TLS: store, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = port.Close() })
	return port
}

func isRefusedAsRevoked(t *testing.T, from *peerport.Port, to *testNode) bool {
	_, err := from.Probe(t.Context(), "", to.PeerAddr)
	return err != nil && strings.Contains(err.Error(), "was revoked")
}

// HF-13.9: the member is down when a later leader removes it, and one node is alone when it restarts.
func TestRemovalRevokesCertificate(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		nodes := launchWithCertificates(t, "a", "b", "c")
		stranger := portWithCertificateOf(t, nodes[2], nodes[0].server.Load().port.ClusterID())
		transferTo(t, nodes, nodes[0])
		open, err := stranger.Raft().Dial("", nodes[0].PeerAddr, time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		nodes[2].kill()
		transferTo(t, nodes, nodes[1])
		onLeader(t, "the member is removed", nodes, func(s *Server) error { return s.members.Remove(t.Context(), "n3") })
		for _, n := range nodes[:2] {
			waitFor(t, "the certificate is refused", func() bool { return isRefusedAsRevoked(t, stranger, n) })
		}
		_ = open.SetDeadline(time.Now().Add(10 * time.Second)) // Read reports a closed connection
		if _, err := open.Read([]byte{0}); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the connection from before the removal is still open: %v", err)
		}
		if _, err := nodes[0].server.Load().port.DialContext(t.Context(), "tcp", stranger.Addr()); err == nil {
			t.Error("a member has dialed a node with the revoked certificate")
		}

		launch(nodes[2])
		waitFor(t, "the removed node stops", func() bool {
			s := nodes[2].server.Load()
			return s != nil && errors.Is(s.node.Err(), raftnode.ErrRemoved)
		})

		nodes[0].kill()
		nodes[1].kill()
		launch(nodes[0])
		waitFor(t, "the node has restarted", func() bool { return nodes[0].server.Load() != nil })
		if !isRefusedAsRevoked(t, stranger, nodes[0]) {
			t.Error("the certificate is accepted after a restart without a quorum")
		}
	})
}

// HF-13.9
func TestRemovalKeepsSharedCertificate(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		nodes := launchWithCertificates(t, "a", "shared", "shared")
		transferTo(t, nodes, nodes[0])
		nodes[2].kill()
		onLeader(t, "the member is removed", nodes, func(s *Server) error { return s.members.Remove(t.Context(), "n3") })
		if revoked := nodes[0].server.Load().nodeKeys.Current().Revoked(); len(revoked) > 0 {
			t.Fatalf("revoked %v", revoked)
		}
		onLeader(t, "a request that can only revoke reports that it did not", nodes, func(s *Server) error {
			if err := s.members.Remove(t.Context(), "n3"); err == nil || !strings.Contains(err.Error(), "stays valid") {
				return errors.Join(errors.New("no refusal"), err)
			}
			return nil
		})
		nodes[2].Dir = memdir.New(t)
		launch(nodes[2])
		waitForCluster(t, nodes...)
	})
}

// slowJoiner is the peer service of a node that runs a function before it describes itself.
type slowJoiner struct {
	peerv1connect.UnimplementedPeerServiceHandler
	before func()
}

func (j slowJoiner) Describe(context.Context, *peerv1.DescribeRequest) (*peerv1.DescribeResponse, error) {
	j.before()
	return &peerv1.DescribeResponse{NodeId: "other-1", SemanticsVersionMax: math.MaxUint32}, nil
}

// HF-13.9: the revocation takes effect after the leader has connected to the joining node.
func TestNodeRevokedWhileJoiningIsRefused(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		nodes := launchWithCertificates(t, "a", "b", "c")
		transferTo(t, nodes, nodes[0])
		leader := nodes[0].server.Load()
		joiner := portWithCertificateOf(t, nodes[2], leader.port.ClusterID())
		nodes[2].kill()
		removed := make(chan error, 1)
		services, handler := connect.NewServer(), http.NewServeMux()
		peerv1connect.RegisterPeerServiceHandler(services, slowJoiner{before: sync.OnceFunc(func() {
			removed <- leader.members.Remove(t.Context(), "n3")
		})})
		connecthttp.Mount(handler, services)
		server := &http.Server{Handler: handler, Protocols: new(http.Protocols)}
		server.Protocols.SetUnencryptedHTTP2(true)
		go func() { _ = server.Serve(joiner.HTTP()) }()
		defer server.Close()

		err := leader.members.Add(t.Context(), "other-1", joiner.Addr())
		waitFor(t, "the removal has ended", func() bool { return len(removed) > 0 })
		if err := <-removed; err != nil {
			t.Fatal(err)
		}
		if err == nil || leader.members.Has("other-1") {
			t.Errorf("a node with a revoked certificate was added: %v", err)
		}
	})
}

// HF-13.9: a node that was down during the readmission follows the readmitted node.
func TestReadmittedNodeJoinsAndLeads(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		nodes := launchWithCertificates(t, "a", "b", "c", "d")
		late, readmitted := nodes[0], nodes[3]
		readmitted.kill()
		onLeader(t, "the member is removed", nodes, func(s *Server) error { return s.members.Remove(t.Context(), "n4") })
		waitFor(t, "the revocation has spread", func() bool { return len(late.server.Load().nodeKeys.Current().Revoked()) == 1 })
		late.kill()

		refused := &logMatcher{text: "holdfast cluster readmit", done: make(chan struct{})}
		readmitted.Dir, readmitted.Logger = memdir.New(t), slog.New(slog.NewTextHandler(refused, nil))
		launch(readmitted)
		waitFor(t, "the new node reports the remedy", refused.seen)
		onLeader(t, "the node is readmitted", nodes, func(s *Server) error { return s.members.Readmit(t.Context(), "n4") })
		onLeader(t, "the readmission can be repeated", nodes, func(s *Server) error { return s.members.Readmit(t.Context(), "n4") })
		waitForCluster(t, nodes[1:]...)
		transferTo(t, nodes, readmitted)
		launch(late)
		waitForCluster(t, nodes...)
	})
}
