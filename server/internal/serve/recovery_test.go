package serve_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memnet"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/recovery"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

const (
	yielded  = "would start a second cluster"
	obsolete = "is obsolete"
)

// site is a cluster of three supervised nodes in virtual time.
type site struct {
	t       *testing.T
	network memnet.Network
	nodes   []*supervised
	// isolated is a peer address that can neither open nor accept connections.
	isolated atomic.Value
}

// supervised is a node that is started again a second after each failure, as by systemd.
type supervised struct {
	serve.Config
	site    *site
	server  atomic.Pointer[serve.Server]
	served  atomic.Bool // since start
	failure atomic.Pointer[error]
	stop    func()
}

func (n *supervised) Listen(network, address string) (net.Listener, error) {
	return n.site.network.Listen(network, address)
}

func (n *supervised) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if isolated := n.site.isolated.Load(); (isolated == n.PeerAddr) != (isolated == address) {
		return nil, syscall.EHOSTUNREACH
	}
	return n.site.network.DialContext(ctx, network, address)
}

// testSite runs test with a cluster in which "job" is held.
func testSite(t *testing.T, test func(s *site, n1, n2, n3 *supervised)) {
	serve.InBubble(t, func(t *testing.T) {
		s := &site{t: t}
		for range 3 {
			n := s.add()
			n.BootstrapExpect, n.Join = 3, []string{"127.0.0.1:7481", "127.0.0.2:7481", "127.0.0.3:7481"}
			n.start()
		}
		s.awaitVoters(s.nodes...)
		s.nodes[0].want(v1.Outcome_OUTCOME_GRANTED)
		test(s, s.nodes[0], s.nodes[1], s.nodes[2])
	})
}

func (s *site) add() *supervised {
	host := fmt.Sprint("127.0.0.", len(s.nodes)+1)
	n := &supervised{site: s, stop: func() {}, Config: serve.Config{
		Dir: memdir.New(s.t), ClientAddr: host + ":7480", PeerAddr: host + ":7481", Logger: slog.New(slog.DiscardHandler),
	}}
	n.Network = n
	s.nodes = append(s.nodes, n)
	s.t.Cleanup(func() { n.stop() })
	return n
}

func (n *supervised) start() {
	ctx, cancel := context.WithCancel(n.site.t.Context())
	done := make(chan struct{})
	n.stop = func() { cancel(); <-done }
	n.served.Store(false)
	n.failure.Store(nil)
	go func() {
		defer close(done)
		for config := n.Config; ctx.Err() == nil; {
			err := n.run(ctx, config)
			var restart bool
			config, restart = serve.Restart(config, err)
			if !restart && ctx.Err() == nil {
				n.failure.Store(&err)
				time.Sleep(time.Second)
			}
		}
	}()
}

func (n *supervised) run(ctx context.Context, config serve.Config) error {
	server, err := serve.StartInMemory(ctx, config)
	if err != nil {
		return err
	}
	n.served.Store(true)
	n.server.Store(server)
	defer n.server.Store(nil)
	stop := context.AfterFunc(ctx, server.Kill)
	defer stop()
	return server.Wait()
}

func (n *supervised) wipe() {
	n.stop()
	n.Dir = memdir.New(n.site.t)
}

// recoverFrom gives the stopped node a directory that is recovered from source.
func (n *supervised) recoverFrom(source string, opts recovery.Options) {
	t := n.site.t
	t.Helper()
	n.wipe()
	opts.Dir = n.Dir
	src, _, err := recovery.ReadDir(t.Context(), source, encryption.KeySource{}, 0)
	if err == nil {
		_, err = recovery.Run(t.Context(), src, opts)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func (n *supervised) recover() { n.recoverFrom(n.Dir, recovery.Options{}) }

func (n *supervised) acquire() (*v1.AcquireResponse, error) {
	return newClientOn(n.site.t, &n.site.network, "http://"+n.ClientAddr).Acquire(n.site.t.Context(), &v1.AcquireRequest{Name: "job"})
}

func (n *supervised) want(outcome v1.Outcome) {
	n.site.t.Helper()
	if got, err := n.acquire(); got.GetOutcome() != outcome {
		n.site.t.Fatalf("acquire at %s: got %v, %v; want %v", n.ClientAddr, got, err, outcome)
	}
}

func (n *supervised) wantWaiting(reason string) {
	n.site.t.Helper()
	if _, err := n.acquire(); err == nil || !strings.Contains(err.Error(), reason) {
		n.site.t.Fatalf("acquire at %s: got %v, want %q", n.ClientAddr, err, reason)
	}
}

func (n *supervised) awaitFailure(text string) {
	n.site.t.Helper()
	waitFor(n.site.t, n.PeerAddr+" fails with "+text, func() bool {
		err := n.failure.Load()
		return err != nil && strings.Contains(fmt.Sprint(*err), text)
	})
}

// awaitVoters waits until the nodes are ready voters of one cluster. None of them may have failed.
func (s *site) awaitVoters(nodes ...*supervised) {
	s.t.Helper()
	for _, n := range nodes {
		waitFor(s.t, n.PeerAddr+" is a ready voter", func() bool {
			if err := n.failure.Load(); err != nil {
				s.t.Fatalf("%s failed: %v", n.PeerAddr, *err)
			}
			first, server := nodes[0].server.Load(), n.server.Load()
			return first != nil && server != nil && server.Ready() && first.IsVoter(server.NodeID())
		})
	}
}

// wantUnharmed checks that the old nodes still run the cluster in which "job" is held.
func (s *site) wantUnharmed(nodes ...*supervised) {
	s.t.Helper()
	time.Sleep(2 * time.Second) // every node has dialed every other one
	s.awaitVoters(nodes...)
	got, err := nodes[0].acquire()
	if len(got.GetBlockers()) != 1 || got.GetBlockers()[0].GetKind() != v1.BlockerKind_BLOCKER_KIND_HOLDER {
		s.t.Fatalf("got %v, %v; want the lock to be held", got, err)
	}
}

// HF-23.9
func TestRecoveredNodeYieldsBeforeServing(t *testing.T) {
	for name, start := range map[string]func(n1, n2, recovered *supervised){
		"beside a quorum": func(_, _, recovered *supervised) { recovered.start() },
		"without --join": func(_, _, recovered *supervised) {
			recovered.BootstrapExpect, recovered.Join = 0, nil
			recovered.start()
		},
		"at another address": func(_, _, recovered *supervised) {
			recovered.PeerAddr = "127.0.0.9:7481"
			recovered.start()
		},
		"before the old nodes": func(n1, n2, recovered *supervised) {
			n1.stop()
			n2.stop()
			recovered.start()
			time.Sleep(5 * time.Second)
			n1.start()
			n2.start()
		},
		"long before the second old node": func(_, n2, recovered *supervised) {
			n2.stop()
			time.Sleep(2 * time.Second)
			recovered.start()
			time.Sleep(15 * time.Second)
			recovered.wantWaiting("still has the old cluster's data")
			n2.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			testSite(t, func(s *site, n1, n2, n3 *supervised) {
				n3.recover()
				start(n1, n2, n3)
				n3.awaitFailure(yielded)
				s.wantUnharmed(n1, n2)

				// The supervisor's next attempts must not succeed when the quorum is briefly gone.
				n1.stop()
				n2.stop()
				time.Sleep(15 * time.Second)
				if n3.served.Load() {
					s.t.Error("the recovered node has served")
				}
			})
		})
	}
}

// HF-23.9: the directory of a needless recovery is forgotten, and starts first after a power failure.
func TestUnusedRecoveryExpires(t *testing.T) {
	testSite(t, func(s *site, n1, n2, n3 *supervised) {
		n3.recover()
		n1.stop()
		n2.stop()
		time.Sleep(time.Hour + time.Minute)
		n3.start()
		n3.awaitFailure("has never served")
		if n3.served.Load() {
			s.t.Fatal("the recovered node has served")
		}

		n3.stop()
		n3.recover()
		n3.start()
		waitFor(s.t, "the node serves after another recovery", n3.served.Load)
	})
}

// HF-23.9: the old region is restored after a promotion. Its --join does not lead to the promoted node, and its
// empty nodes would confirm the restore at once.
func TestRecoveredNodeYieldsToPromotedNode(t *testing.T) {
	for _, delay := range []time.Duration{0, 300 * time.Millisecond, 600 * time.Millisecond} { // between two dials
		t.Run(delay.String(), func(t *testing.T) {
			testSite(t, func(s *site, n1, n2, n3 *supervised) {
				n1.stop()
				n2.wipe()
				n3.wipe()
				promoted := s.add()
				promoted.Join = n1.Join
				promoted.recoverFrom(n1.Dir, recovery.Options{Promotion: true})
				promoted.start()
				n2.start()
				n3.start()
				n1.recover()
				time.Sleep(2*time.Second + delay)
				n1.start()
				time.Sleep(5 * time.Second)
				if n1.served.Load() {
					s.t.Error("the recovered node has served")
				}
				s.awaitVoters(promoted)
				n1.awaitFailure(yielded)
			})
		})
	}
}

// HF-23.9
func TestRecoveredNodeWaitsForFrozenNode(t *testing.T) {
	testSite(t, func(s *site, n1, n2, n3 *supervised) {
		n1.stop()
		n2.stop()
		frozen, err := s.network.Listen("tcp", n1.PeerAddr)
		if err != nil {
			s.t.Fatal(err)
		}
		go func() {
			for conn, err := frozen.Accept(); err == nil; conn, err = frozen.Accept() {
				s.t.Cleanup(func() { _ = conn.Close() })
			}
		}()
		defer frozen.Close()
		n3.recover()
		n3.start()
		time.Sleep(time.Minute)
		n3.wantWaiting("cannot be asked")
		_ = frozen.Close()
		s.awaitVoters(n3)
	})
}

// HF-23.9
func TestLoneRecoveredNodeYieldsAfterPartition(t *testing.T) {
	testSite(t, func(s *site, n1, n2, n3 *supervised) {
		n3.recover()
		s.isolated.Store(n3.PeerAddr)
		n3.start()
		s.awaitVoters(n3)
		s.isolated.Store("")
		n3.awaitFailure(yielded)
		s.wantUnharmed(n1, n2)
	})
}

// HF-23.6, HF-23.9: the new incarnation wins once it has a second node, or if the operator says so.
func TestRecoveredClusterDisplacesQuorum(t *testing.T) {
	t.Run("with --replace-cluster", func(t *testing.T) {
		testSite(t, func(s *site, n1, n2, n3 *supervised) {
			n3.recoverFrom(n3.Dir, recovery.Options{ReplaceCluster: n1.server.Load().ClusterID()})
			n3.start()
			n1.awaitFailure(obsolete)
			n2.awaitFailure(obsolete)
			s.awaitVoters(n3)
		})
	})
	t.Run("after a node has joined", func(t *testing.T) {
		testSite(t, func(s *site, n1, n2, n3 *supervised) {
			n3.recover()
			n3.PeerAddr, n3.BootstrapExpect, n3.Join = "127.0.0.9:7481", 0, nil
			second := s.add()
			second.Join = []string{n3.PeerAddr}
			n3.start()
			second.start()
			waitFor(s.t, "the recovery is confirmed", func() bool {
				_, err := os.Stat(filepath.Join(n3.Dir, datadir.ProvisionalFile))
				return errors.Is(err, os.ErrNotExist)
			})
			s.wantUnharmed(n1, n2) // so far, this is a rehearsal

			n3.stop()
			n3.PeerAddr = "127.0.0.3:7481"
			n3.start()
			n1.awaitFailure(obsolete)
			n2.awaitFailure(obsolete)
		})
	})
}

// HF-23.6: old nodes that return must not grant the locks that the new incarnation has granted.
func TestOldNodesThatReturnTooLateAreObsolete(t *testing.T) {
	testSite(t, func(s *site, n1, n2, n3 *supervised) {
		n1.stop()
		n2.stop()
		n3.recover()
		n3.start()
		s.awaitVoters(n3)
		n1.start()
		n2.start()
		n1.awaitFailure(obsolete)
		n2.awaitFailure(obsolete)
		s.awaitVoters(n3)
		if n1.served.Load() || n2.served.Load() {
			s.t.Error("an old node has served")
		}
	})
}

// HF-23.9: of two survivors that were both recovered, the one that serves first continues.
func TestSecondRecoveryYields(t *testing.T) {
	for name, delay := range map[string]time.Duration{"started together": 0, "started later": 15 * time.Second} {
		t.Run(name, func(t *testing.T) {
			testSite(t, func(s *site, n1, n2, n3 *supervised) {
				n3.wipe()
				n1.recover()
				n2.recover()
				n1.start()
				time.Sleep(delay)
				n2.start()
				winner, loser, failure := n1, n2, yielded
				if delay == 0 {
					winner, loser, failure = n2, n1, obsolete
				}
				loser.awaitFailure(failure)
				n3.start()
				s.awaitVoters(winner, n3)
				if loser.served.Load() {
					s.t.Error("both nodes have served")
				}
			})
		})
	}
}

// HF-23.6: the emptied nodes have already chosen the old incarnation, because the survivor was running.
func TestNodesWithoutStateFollowRecovery(t *testing.T) {
	for name, stopped := range map[string]bool{"while running": false, "after a restart": true} {
		t.Run(name, func(t *testing.T) {
			testSite(t, func(s *site, n1, n2, n3 *supervised) {
				gateway := s.add()
				gateway.Kind, gateway.Join = datadir.Gateway, n1.Join
				gateway.start()
				waitFor(s.t, "the gateway is ready", func() bool { return gateway.server.Load() != nil && gateway.server.Load().Ready() })
				n2.wipe()
				n3.wipe()
				n2.start()
				n3.start()
				waitFor(s.t, "the empty nodes have a cluster", func() bool { return n2.served.Load() && n3.served.Load() })
				if stopped {
					n2.stop()
					n3.stop()
				}
				n1.recover()
				n1.start()
				if stopped {
					s.awaitVoters(n1)
					n2.start()
					n3.start()
				}
				s.awaitVoters(n1, n2, n3)
				waitFor(s.t, "the gateway has rejoined", func() bool { return gateway.server.Load() != nil && gateway.server.Load().Ready() })
				if err := gateway.failure.Load(); err != nil {
					s.t.Error(*err)
				}
			})
		})
	}
}

// HF-10.9: the other nodes are down when the wiped one creates its cluster.
func TestWipedNodeWithBootstrapYields(t *testing.T) {
	testSite(t, func(s *site, n1, n2, n3 *supervised) {
		n2.stop()
		n3.stop()
		n1.wipe()
		n1.Bootstrap, n1.BootstrapExpect, n1.Join = true, 0, nil
		n1.start()
		s.awaitVoters(n1)
		n2.start()
		n3.start()
		n1.awaitFailure(yielded)
		s.wantUnharmed(n2, n3)
	})
}
