package sim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/raftnode/logcodec"
	"github.com/holdfast-dev/holdfast/server/internal/raftnode/logstore/wal"
)

// host is a machine: a disk, a clock, a place in the network, and at most one process.
type host struct {
	world *world
	net   *network
	name  string
	addr  string
	path  string // of the data directory; the database is in disk
	disk  *disk
	clock *clock

	starting chan struct{} // holds one element while a process is being started
	doomed   atomic.Bool   // never to be started again

	mu      sync.Mutex
	listens *streams // of the process that runs or is being started
	proc    *process
	nodeID  string
	excuses int           // faults under which its process may end by itself
	ending  chan struct{} // closed when the process before has gone
	logs    []*os.File    // see logger
}

// process is a node that runs, with the proposer on top of it.
type process struct {
	host    *host
	node    *raftnode.Node
	prop    *proposer.Proposer
	streams *streams
	off     chan struct{} // closed when the process ends, for whatever reason
	offOnce sync.Once
}

func newHost(w *world, number int) *host {
	name := fmt.Sprint("n", number)
	return &host{
		world: w, net: w.net, name: name, addr: name + ":1", path: filepath.Join(w.dir, name),
		disk: newDisk(w.chance), clock: newClock(), starting: make(chan struct{}, 1),
	}
}

func (h *host) id() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.nodeID
}

// process that runs, nil if none does.
func (h *host) process() *process {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.proc
}

// port at which others find the process; nil if none listens.
func (h *host) port() *streams {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.listens
}

// start starts a process, unless one runs, after the one before has gone.
func (h *host) start(bootstrap bool) error {
	h.starting <- struct{}{}
	defer func() { <-h.starting }()
	if h.process() != nil || h.doomed.Load() {
		return nil
	}
	h.awaitEnd()
	dir, err := datadir.Open(h.path)
	if err != nil {
		return err
	}
	if !bootstrap && dir.ClusterID() == "" {
		if err := dir.Join(h.world.clusterID); err != nil {
			return errors.Join(err, dir.Close())
		}
	}
	p := &process{host: h, streams: newStreams(h), off: make(chan struct{})}
	p.prop = proposer.New(proposer.Config{NodeID: dir.NodeID(), Now: h.clock.now, MinPipelineCommands: h.world.fill})
	h.mu.Lock()
	h.listens, h.nodeID = p.streams, dir.NodeID()
	h.mu.Unlock()
	config := h.world.config
	config.Dir, config.Streams, config.Bootstrap, config.Observer = dir, p.streams, bootstrap, p
	config.Logger, config.OnFatal = h.logger(), func(error) {}
	config.OpenStore = func(dir string) (wal.Store, error) { return h.disk.open(dir, p.off) }
	p.node, err = raftnode.Open(config)
	h.mu.Lock()
	defer h.mu.Unlock()
	if err != nil {
		h.listens = nil
		return err
	}
	p.prop.Start(raftLog{p.node})
	h.proc = p
	go h.watch(p)
	return nil
}

// logger of what the nodes of a host log, over all their lives.
func (h *host) logger() *slog.Logger {
	if *logsFlag == "" {
		return slog.New(slog.NewTextHandler(io.Discard, nil))
	}
	path := filepath.Join(*logsFlag, fmt.Sprintf("%d-%s.log", h.world.seed, h.name))
	file, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		panic(err) // a flag that is of no use
	}
	h.logs = append(h.logs, file)
	return slog.New(slog.NewTextHandler(file, &slog.HandlerOptions{Level: slog.LevelDebug,
		ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey && a.Value.Kind() == slog.KindTime {
				return slog.Duration("at", a.Value.Time().Sub(h.world.tape.began)) // as in the schedule
			}
			return a
		}}))
}

// watch looks after a process that ends by itself.
func (h *host) watch(p *process) {
	select {
	case <-p.off:
		return
	case <-p.node.Done():
	}
	h.mu.Lock()
	excuses := h.excuses
	h.mu.Unlock()
	if err := p.node.Err(); err != nil && excuses == 0 {
		h.world.tape.fail("%s stops: %v", h.name, err)
	}
	h.kill()
}

// excused lets the process end by itself, until the function that it returns is called.
func (h *host) excused() (end func()) {
	add := func(n int) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.excuses += n
	}
	add(1)
	return func() { add(-1) }
}

// kill ends the process as kill -9 does: what it writes to the disk from now on is not written, and
// its connections end.
func (h *host) kill() {
	h.mu.Lock()
	p := h.proc
	if p == nil {
		h.mu.Unlock()
		return
	}
	h.proc, h.listens = nil, nil
	gone := make(chan struct{})
	h.ending = gone
	h.mu.Unlock()
	p.offOnce.Do(func() { close(p.off) })
	_ = p.streams.Close()
	go func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		p.prop.Close(ctx)
		_ = p.node.Close()
		close(gone)
	}()
}

// awaitEnd waits until nothing of a killed process is left.
func (h *host) awaitEnd() {
	h.mu.Lock()
	ending := h.ending
	h.mu.Unlock()
	if ending != nil {
		<-ending
	}
}

// leads tells whether the process takes commands.
func (h *host) leads() bool {
	p := h.process()
	return p != nil && p.prop.IsLeader()
}

// Applied implements raftnode.Observer, as those below.
func (p *process) Applied(a raftnode.Applied) {
	if a.Restored {
		p.host.world.tape.restored()
		return
	}
	p.host.world.tape.applied(p.host.name, a)
	p.prop.Applied(proposer.Applied{Proposal: a.Proposal, Commands: a.Commands, Effects: a.Effects})
}

func (p *process) Leading(term uint64) {
	p.host.world.tape.leading(p.host.name, term)
	p.prop.Leading(term)
}

func (p *process) Following() { p.prop.Following() }

// ended tells whether the process has ended: nothing that it still says reaches anybody.
func (p *process) ended() bool {
	select {
	case <-p.off:
		return true
	default:
		return false
	}
}

// submit has one command carried out, or a marker if it is nil.
func (p *process) submit(command locktable.Command, limit time.Duration) (proposer.Response, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	b := proposer.Batch{}
	if command != nil {
		b.Commands = []locktable.Command{command}
		b.Session = sessionOf(command)
	}
	return p.prop.Submit(ctx, b)
}

// raftLog is the node as the proposer sees it, as in package serve.
type raftLog struct{ node *raftnode.Node }

func (l raftLog) Propose(e proposer.Entry) proposer.Future {
	return future{l.node.Propose(logcodec.Entry(e))}
}

func (l raftLog) View(f func(proposer.Table)) { l.node.View(func(t *locktable.Table) { f(t) }) }

func (l raftLog) Leader() (id, addr string) { return l.node.Leader() }

type future struct{ of *raftnode.Future }

func (f future) Err() error {
	err := f.of.Err()
	switch {
	case errors.Is(err, raftnode.ErrNotLeader):
		return proposer.ErrLogNotLeader
	case errors.Is(err, raftnode.ErrNotDone):
		return proposer.ErrLogNotDone
	}
	return err
}

// look waits until an index has been applied, and tells at which index it finds the table.
func (p *process) look(after uint64) (index uint64, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if err := p.node.WaitApplied(ctx, after); err != nil {
		return 0, err
	}
	p.node.View(func(t *locktable.Table) { index = t.Index() })
	return index, nil
}
