package sim

import (
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/check"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/raftnode"
)

// world is a cluster with its network and its clients, on virtual time.
type world struct {
	seed      uint64
	dir       string
	chance    *chance // of everything whose order is up to the scheduler
	net       *network
	tape      *tape
	config    raftnode.Config // what all nodes have in common
	clusterID string
	fill      int           // commands that wait are enough for a second entry in flight; 0: the usual number
	calm      chan struct{} // closed when clients are to stop

	stray     sync.WaitGroup // messages of clients that nobody waits for, but the end of the world
	replacing atomic.Bool    // one node at a time

	mu    sync.Mutex
	hosts []*host
	made  int // hosts, ever
}

// plan says what is to happen in a world.
type plan struct {
	nodes   int
	clients int
	plain   bool          // they ask for plain locks only: see plainLine
	length  time.Duration // of the time with faults
	faults  []fault       // to choose from
	config  func(*raftnode.Config)
}

// result of a world.
type result struct {
	summary  check.Summary
	faults   map[string]int
	leaders  int // changes of leader
	restores int // snapshots that replaced the state of a node
	lived    time.Duration
	history  check.History
}

// live lives through a world in a bubble of its own, and fails the test if a promise was broken.
func live(t *testing.T, seed uint64, p plan) (r result) {
	t.Helper()
	dir, remove := fastDir(t)
	defer remove()
	var trouble string
	synctest.Test(t, func(*testing.T) {
		w := newWorld(seed, dir)
		r, trouble = w.live(p)
	})
	if trouble != "" {
		t.Fatalf("world %d (%d nodes, %d clients): %s", seed, p.nodes, p.clients, trouble)
	}
	return r
}

// fastDir is a place for files whose fsync costs nothing, if the machine has one: what is durable in a
// world is decided by its disks, not by that of the machine.
func fastDir(t *testing.T) (dir string, remove func()) {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "sim")
	if err != nil {
		dir = t.TempDir()
	}
	return dir, func() { _ = os.RemoveAll(dir) }
}

func newWorld(seed uint64, dir string) *world {
	chance := newChance(seed, 1)
	return &world{
		seed: seed, dir: dir, chance: chance, net: newNetwork(chance), tape: newTape(), calm: make(chan struct{}),
	}
}

// live is the whole life of a world: it is built, broken, healed and judged.
func (w *world) live(p plan) (r result, trouble string) {
	defer w.end()
	w.config.SnapshotBytes = 64 << 10
	if w.chance.percent(50) {
		w.fill = 1 // few clients are enough to have two entries in flight
	}
	w.config.Trailing = uint64(w.chance.between(8, 200))
	if p.config != nil {
		p.config(&w.config)
	}
	if err := w.build(p.nodes); err != nil {
		return r, err.Error()
	}
	var clients, others sync.WaitGroup
	for i := range p.clients {
		c := newClient(w, i)
		c.plain = p.plain
		clients.Go(c.run)
	}
	over := make(chan struct{})
	others.Go(func() { w.compareHashes(over) })
	nemeses := w.torment(p.faults, p.length)
	nemeses.Wait()
	w.tape.happens("calm")
	w.heal()
	w.sleep(2 * time.Second)
	close(w.calm)
	clients.Wait()
	w.stray.Wait()
	w.settle()
	close(over)
	others.Wait()
	return w.judge()
}

// sleep lets time pass, unless the world has gone wrong.
func (w *world) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-w.tape.failed:
		return false
	}
}

func (w *world) all() []*host {
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]*host(nil), w.hosts...)
}

func (w *world) newHost() *host {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.made++
	h := newHost(w, w.made)
	w.hosts = append(w.hosts, h)
	return h
}

// hostAt finds a host, also one that has been replaced.
func (w *world) hostAt(addr string) *host {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, h := range w.hosts {
		if h.addr == addr {
			return h
		}
	}
	return &host{world: w, net: w.net, name: addr} // a place where nobody lives
}

// leader is a host that leads, or believes so; nil if none does.
func (w *world) leader() *host {
	for _, h := range w.all() {
		if h.leads() {
			return h
		}
	}
	return nil
}

// within waits until something is so.
func (w *world) within(d time.Duration, ok func() bool) bool {
	for end := time.Now().Add(d); !ok(); {
		if time.Now().After(end) || !w.sleep(10*time.Millisecond) {
			return false
		}
	}
	return true
}

const patience = 30 * time.Second

// build starts a cluster: the first node alone, the others as nodes that join it.
func (w *world) build(nodes int) error {
	first := w.newHost()
	if err := first.start(true); err != nil {
		return err
	}
	w.clusterID = first.process().node.ClusterID()
	for range nodes - 1 {
		h := w.newHost()
		if err := h.start(false); err != nil {
			return err
		}
		if !w.admit(h, patience) {
			return fmt.Errorf("%s cannot join", h.name)
		}
	}
	return nil
}

// admit makes a host's node a voter.
func (w *world) admit(h *host, limit time.Duration) bool {
	return w.within(limit, func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		return learns(ctx, w, h) == nil && w.atLeader(func(n *raftnode.Node) error { return n.Promote(ctx, h.id()) }) == nil
	})
}

// atLeader has the node do something that leads, or believes so.
func (w *world) atLeader(do func(*raftnode.Node) error) error {
	if leader := w.leader(); leader != nil {
		if p := leader.process(); p != nil {
			return do(p.node)
		}
	}
	return raftnode.ErrNotLeader
}

// loses takes the power from a host: nothing that it has sent arrives any more, and nobody is told.
func (w *world) loses(h *host) (back func()) {
	back = w.net.stills(h.name)
	h.kill()
	h.awaitEnd()
	for _, other := range w.all() {
		w.net.separate(h.name, other.name)
	}
	return back
}

// compareHashes keeps comparing the state hashes of all nodes.
func (w *world) compareHashes(over chan struct{}) {
	tick := time.NewTicker(2 * time.Second)
	defer tick.Stop()
	for {
		for _, h := range w.all() {
			if p := h.process(); p != nil {
				w.tape.compare(h.name, p.node.StateHashes())
			}
		}
		select {
		case <-tick.C:
		case <-over:
			return
		}
	}
}

// heal starts what does not run; the faults have undone themselves.
func (w *world) heal() { w.restart(w.all()...) }

// restart starts what has been ended by a fault.
func (w *world) restart(hosts ...*host) {
	for _, h := range hosts {
		if err := h.start(false); err != nil {
			w.tape.fail("%s does not start again: %v", h.name, err)
		}
	}
}

// settle waits until all nodes have applied the same and every session has ended for lack of a client:
// the cluster has recovered, and leases end boundedly late (HF-2.7).
func (w *world) settle() {
	if !w.within(patience, w.works) {
		w.tape.fail("the cluster does not work within %v after the last fault", patience)
	}
	limit := ttlMax + waitMax + 5*time.Second
	if !w.within(limit, w.empty) {
		w.tape.fail("there are sessions %v after the last client has gone: %s", limit, w.states())
	}
	if !w.within(patience, w.agree) {
		w.tape.fail("the nodes do not agree %v after the last fault", patience)
	}
}

func (w *world) works() bool {
	leader := w.leader()
	if leader == nil {
		return false
	}
	p := leader.process()
	if p == nil {
		return false
	}
	_, err := p.submit(nil, time.Second)
	return err == nil
}

func (w *world) empty() bool {
	for _, h := range w.all() {
		if p := h.process(); p != nil {
			sessions := 0
			p.node.View(func(t *locktable.Table) { sessions = t.Status().Sessions })
			if sessions > 0 {
				return false
			}
		}
	}
	return true
}

// states tells how far each host is.
func (w *world) states() (text string) {
	for _, h := range w.all() {
		p := h.process()
		if p == nil {
			text += h.name + " does not run; "
			continue
		}
		p.node.View(func(t *locktable.Table) {
			deadline, _ := t.NextDeadline()
			text += fmt.Sprintf("%s leads %v, index %d, T %d, %d sessions, next deadline %d; ", h.name, h.leads(), t.Index(),
				t.Time(), t.Status().Sessions, deadline)
		})
	}
	return text
}

func (w *world) agree() bool {
	var first *raftnode.Checkpoint
	for _, h := range w.all() {
		p := h.process()
		if p == nil {
			return false
		}
		now := p.node.StateHash()
		if first == nil {
			first = &now
		}
		if now.Index == first.Index && now.Hash != first.Hash {
			w.tape.fail("%s has another state at %d", h.name, now.Index)
		}
		if now != *first {
			return false
		}
	}
	return true
}

// judge holds the history against the model.
func (w *world) judge() (result, string) {
	if trouble := w.tape.trouble(); trouble != "" {
		return result{}, trouble
	}
	r := result{history: w.tape.whole(), faults: w.tape.faults, lived: w.tape.now(),
		leaders: len(w.tape.reigns), restores: w.tape.restores}
	var err error
	if r.summary, err = check.Verify(r.history); err != nil {
		w.tape.fail("%v", err)
	}
	return r, w.tape.trouble()
}

// end ends all that runs, so that the bubble can.
func (w *world) end() {
	select {
	case <-w.calm:
	default:
		close(w.calm)
	}
	for _, h := range w.all() {
		h.kill()
	}
	w.net.end()
	for _, h := range w.all() {
		h.awaitEnd()
		for _, file := range h.logs {
			_ = file.Close()
		}
	}
}
