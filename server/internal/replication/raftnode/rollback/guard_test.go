package rollback

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// group is a cluster of guards in virtual time, whose logs the test moves by hand.
type group struct {
	t     *testing.T
	mu    sync.Mutex // guards the fields of the nodes
	nodes []*node
}

type node struct {
	group *group
	dir   *datadir.Dir
	guard *Guard // nil while the node is down
	last  Position
	fatal error
}

func inGroup(t *testing.T, size int, test func(*group)) {
	synctest.Test(t, func(t *testing.T) {
		g := &group{t: t}
		for range size {
			dir, err := datadir.Open(memdir.New(t))
			if err != nil {
				t.Fatal(err)
			}
			n := &node{group: g, dir: dir}
			g.nodes = append(g.nodes, n)
			t.Cleanup(func() {
				n.stop()
				_ = dir.Close()
			})
		}
		test(g)
	})
}

func (g *group) locked(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f()
}

func (g *group) exchange(id, _ string, request []byte, _ time.Duration) ([]byte, error) {
	var guard *Guard
	g.locked(func() {
		for _, n := range g.nodes {
			if n.dir.NodeID() == id {
				guard = n.guard
			}
		}
	})
	if guard == nil {
		return nil, errors.New("connection refused")
	}
	return guard.Respond(request), nil
}

// commit gives the running nodes a log that ends at p, and time to tell each other.
func (g *group) commit(p Position) {
	for _, n := range g.nodes {
		if n.guard != nil {
			g.locked(func() { n.last = p })
			n.guard.Applied(p, p.Index, true)
			n.guard.CaughtUp(p)
		}
	}
	settle()
}

func settle() { time.Sleep(3*exchangeInterval + time.Millisecond) }

func (n *node) Barrier() error { return errors.New("not the leader") }

func (n *node) State() (s State) {
	n.group.locked(func() {
		s = State{Term: n.last.Term, Last: n.last, Address: n.dir.NodeID()}
		for _, other := range n.group.nodes {
			s.Members = append(s.Members, Member{ID: other.dir.NodeID(), Address: other.dir.NodeID(), Voter: true})
		}
	})
	return s
}

func (n *node) load(tornTail bool, witnesses ...Witness) (*Guard, error) {
	guard := New(Config{
		Sources: Sources{Witnesses: witnesses}, Dir: n.dir, Host: n, Exchange: n.group.exchange, SurveyTimeout: time.Second,
		OnFatal: func(err error) { n.group.locked(func() { n.fatal = err }) }, Logger: slog.New(slog.DiscardHandler),
	})
	return guard, guard.Load(n.last.Term, n.last, tornTail)
}

func (n *node) start(tornTail bool, witnesses ...Witness) {
	guard, err := n.load(tornTail, witnesses...)
	if err != nil {
		n.group.t.Fatal(err)
	}
	n.group.locked(func() { n.guard = guard })
	guard.Start()
}

func (n *node) stop() {
	if guard := n.guard; guard != nil {
		n.group.locked(func() { n.guard = nil })
		guard.Close()
	}
}

func (n *node) path(name string) string { return filepath.Join(n.dir.Path(), name) }

// snapshot returns a function that reverts the stopped node's log and progress to the present.
func (n *node) snapshot() (revert func()) {
	content, err := os.ReadFile(n.path(datadir.ProgressFile))
	last := n.last
	return func() {
		n.group.locked(func() { n.last = last })
		if err := errors.Join(err, os.WriteFile(n.path(datadir.ProgressFile), content, 0o600)); err != nil {
			n.group.t.Fatal(err)
		}
	}
}

func (n *node) wantObjection(want string) {
	n.group.t.Helper()
	if err := n.guard.Objection(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		n.group.t.Fatalf("got objection %v, want %q", err, want)
	}
}

func (n *node) wantStoppedForGood(reason string) {
	n.group.t.Helper()
	n.stop()
	_, restart := n.load(false)
	for _, err := range []error{n.fatal, restart} {
		if start, ok := errors.AsType[*datadir.StartError](err); !ok || start.Failure != datadir.RolledBack || !strings.Contains(err.Error(), reason) {
			n.group.t.Fatalf("got %v, want a rollback with %q", err, reason)
		}
	}
}

func (g *group) startAll() {
	for _, n := range g.nodes {
		n.start(false)
	}
	g.commit(Position{1, 10})
}

// HF-10.11: restarts, with or without a stale or torn progress file, accuse no node. A revert is found however many
// runs ago the copy was made.
func TestOnlyRevertedNodesAreAccused(t *testing.T) {
	for seed := range uint64(5) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inGroup(t, 3, func(g *group) {
				g.startAll()
				rng, at, victim := rand.New(rand.NewPCG(seed, 0)), Position{1, 10}, g.nodes[0]
				revert := victim.snapshot()
				for range 1 + rng.IntN(4*maxRuns) {
					n := g.nodes[rng.IntN(len(g.nodes))]
					n.stop()
					if rng.IntN(4) == 0 {
						if err := os.Truncate(n.path(datadir.ProgressFile), rng.Int64N(200)); err != nil {
							t.Fatal(err)
						}
					}
					n.start(false)
					at = Position{at.Term + rng.Uint64N(2), at.Index + 1 + rng.Uint64N(9)}
					settle()
					n.wantObjection("")
					g.commit(at)
				}
				victim.stop()
				g.nodes[1].stop()
				revert()
				victim.start(false)
				settle()
				victim.wantObjection("may have lost acknowledged entries")
				if own, other := victim.guard.Findings(), g.nodes[2].guard.Findings(); len(own) != 1 || len(other) != 0 {
					t.Errorf("findings: got %v on the reverted node and %v on another", own, other)
				}
			})
		})
	}
}

// HF-10.11: a node that has lost entries waits for every voter, and then supports only the most advanced log.
func TestLostTailSupportsOnlyTheMostAdvancedLog(t *testing.T) {
	inGroup(t, 3, func(g *group) {
		a, b, c := g.nodes[0], g.nodes[1], g.nodes[2]
		a.last, b.last, c.last = Position{1, 11}, Position{1, 10}, Position{1, 10}
		b.start(true)
		c.start(false)
		settle()
		b.wantObjection(a.dir.NodeID())
		a.start(false)
		settle()
		for _, candidate := range []*node{a, c} {
			id := candidate.dir.NodeID()
			err := b.guard.Allow(Ballot{Peer: Member{ID: id, Address: id}, Term: 2, Last: candidate.last, Binding: true, Inbound: true}, 0)
			if (err == nil) != (candidate == a) {
				t.Errorf("vote for a log that ends at %v: %v", candidate.last, err)
			}
		}
		if b.guard.NeedsGrace() {
			t.Error("the loss of a minority needs the grace period")
		}
	})
}

// HF-10.11: the need for the grace period lasts until a command of a later term is committed.
func TestOnlyVoterWithLostTailNeedsGrace(t *testing.T) {
	inGroup(t, 1, func(g *group) {
		n := g.nodes[0]
		n.last = Position{1, 10}
		for _, tornTail := range []bool{true, false} { // the first start erases the damaged block
			n.stop()
			n.start(tornTail)
			if !n.guard.AwaitElection() || !n.guard.NeedsGrace() || len(n.guard.Findings()) != 1 {
				t.Fatalf("needs grace: %t; findings: %v", n.guard.NeedsGrace(), n.guard.Findings())
			}
		}
		g.commit(Position{2, 12})
		n.stop()
		n.start(false)
		if !n.guard.AwaitElection() || n.guard.NeedsGrace() {
			t.Error("the grace period would start again")
		}
	})
}

// HF-10.11
func TestRevertedMajorityStops(t *testing.T) {
	inGroup(t, 3, func(g *group) {
		g.startAll()
		reverts := []func(){g.nodes[0].snapshot(), g.nodes[1].snapshot()}
		g.commit(Position{1, 20})
		for i, revert := range reverts {
			g.nodes[i].stop()
			revert()
		}
		g.nodes[0].start(false)
		g.nodes[1].start(false)
		settle()
		g.nodes[0].wantStoppedForGood("2 of 3 voters have been reverted")
	})
}

// HF-10.11: a snapshot of a machine's memory brings back a process that believes it is up to date.
func TestResumedProcessMustCatchUpAgain(t *testing.T) {
	inGroup(t, 3, func(g *group) {
		g.startAll()
		n := g.nodes[0]
		g.commit(Position{1, 20})
		g.nodes[1].stop()
		g.locked(func() { n.last = Position{1, 10} })
		n.guard.update(func() { n.guard.sent, n.guard.progress.Own.Committed = 0, Position{1, 10} })
		settle()
		n.wantObjection("may have lost acknowledged entries")
		g.commit(Position{2, 21})
		n.wantObjection("")
	})
}

// HF-10.11
func TestNodeStopsRatherThanOverwriteCommittedEntries(t *testing.T) {
	inGroup(t, 3, func(g *group) {
		g.startAll()
		n := g.nodes[0]
		if err := n.guard.CheckLeader("l", 2, 1, Position{1, 10}, Position{2, 11}); err != nil {
			t.Fatal(err)
		}
		if n.guard.CheckLeader("l", 2, 1, Position{1, 9}, Position{2, 10}) == nil {
			t.Error("the entry was accepted")
		}
		n.wantStoppedForGood("is not in the log of the leader")
	})
}

// HF-10.11
func TestWitnesses(t *testing.T) {
	unreachable := errors.New("unreachable")
	for name, c := range map[string]struct {
		required        bool
		evidence        Evidence
		err             error
		objection, stop string
		findings        int
	}{
		"has no objection":          {evidence: Evidence{Kind: Committed, Source: "s", Index: 10}},
		"is optional and fails":     {err: unreachable},
		"is required and fails":     {required: true, err: unreachable, objection: "waiting for the witness: unreachable"},
		"has mitigated a rollback":  {evidence: Evidence{Kind: Mitigated, Source: "s"}, findings: 1},
		"knows a longer log":        {evidence: Evidence{Kind: Committed, Source: "s", Index: 11}, stop: "no voter has more than index 10"},
		"knows a different history": {evidence: Evidence{Kind: Diverged, Source: "s", Detail: "replaced"}, stop: "s: replaced"},
	} {
		t.Run(name, func(t *testing.T) {
			inGroup(t, 1, func(g *group) {
				n := g.nodes[0]
				n.last = Position{1, 10}
				n.start(false, Witness{Name: "the witness", Required: c.required, Ask: func(context.Context, Self) (Evidence, error) {
					return c.evidence, c.err
				}})
				settle()
				if c.stop != "" {
					n.wantStoppedForGood(c.stop)
					return
				}
				n.wantObjection(c.objection)
				if got := n.guard.Findings(); len(got) != c.findings {
					g.t.Errorf("got findings %v, want %d", got, c.findings)
				}
			})
		})
	}
}

// HF-10.12
func TestVoteGoesOnlyToTheRecordedAddress(t *testing.T) {
	inGroup(t, 3, func(g *group) {
		g.startAll()
		id := g.nodes[1].dir.NodeID()
		for address, allowed := range map[string]bool{id: true, "elsewhere": false} {
			err := g.nodes[0].guard.Allow(Ballot{Peer: Member{ID: id, Address: address}, Term: 2, Last: Position{1, 10}, Inbound: true}, time.Second)
			if (err == nil) != allowed {
				t.Errorf("candidate at %s: %v", address, err)
			}
		}
	})
}

// A node that ignored the file could vote with entries missing.
func TestDamagedVerdictPreventsStart(t *testing.T) {
	inGroup(t, 3, func(g *group) {
		n := g.nodes[0]
		n.start(true)
		n.stop()
		content, err := os.ReadFile(n.path(datadir.RollbackFile))
		if err != nil {
			t.Fatal(err)
		}
		for want, change := range map[string][2]string{"checksum mismatch": {"tail", "tall"}, "unsupported format 2": {`"format":1`, `"format":2`}} {
			if err := os.WriteFile(n.path(datadir.RollbackFile), []byte(strings.Replace(string(content), change[0], change[1], 1)), 0o600); err != nil {
				t.Fatal(err)
			}
			if _, err := n.load(false); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	})
}
