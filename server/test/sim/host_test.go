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

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftlog"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore/wal"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/overload"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/ratelimit"
)

// host is a simulated machine with a disk, a clock, a network address and at most one process.
type host struct {
	sim   *simulation
	net   *network
	name  string
	addr  string
	path  string // real data directory; the Raft log is stored in disk instead
	disk  *disk
	clock *clock

	// Serializes start. It is a channel because waiting on a mutex would block virtual time.
	starting chan struct{}
	disabled atomic.Bool // makes start a no-op

	mu          sync.Mutex
	listener    *streams // peer port of the running or starting process
	proc        *process
	nodeID      string
	exitAllowed int           // number of active faults that allow the process to exit
	stopped     chan struct{} // closed when the previous process has shut down
	logs        []*os.File    // files opened by logger

	faked atomic.Bool // a fakeCandidate plays the host, like a version without exchanges
}

// process is a running Raft node and its proposer.
type process struct {
	journal.NopConsumer

	host     *host
	node     *raftnode.Node
	prop     *proposer.Proposer
	load     *overload.Controller
	limits   *ratelimit.Limiter
	streams  *streams
	exited   chan struct{} // closed when the process exits or is killed
	exitOnce sync.Once
}

func newHost(sim *simulation, number int) *host {
	name := fmt.Sprint("n", number)
	return &host{
		sim: sim, net: sim.net, name: name, addr: name + ":1", path: filepath.Join(sim.dir, name),
		disk: newDisk(sim.rng), clock: newClock(), starting: make(chan struct{}, 1),
	}
}

func (h *host) id() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.nodeID
}

// process returns the running process, or nil.
func (h *host) process() *process {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.proc
}

// port returns the peer port, or nil if no process is listening.
func (h *host) port() *streams {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.listener
}

// start waits for the previous process to shut down and starts a new one. It does nothing if a
// process is running or the host is disabled.
func (h *host) start(bootstrap bool) error {
	h.starting <- struct{}{}
	defer func() { <-h.starting }()
	if h.process() != nil || h.disabled.Load() {
		return nil
	}
	h.awaitExit()
	dir, err := datadir.Open(h.path)
	if err != nil {
		return err
	}
	if !bootstrap && dir.ClusterID() == "" {
		if err := dir.Join(h.sim.clusterID); err != nil {
			return errors.Join(err, dir.Close())
		}
	}
	p := &process{host: h, streams: newStreams(h), exited: make(chan struct{})}
	p.prop = proposer.New(proposer.Config{
		NodeID: dir.NodeID(), Now: h.clock.now, MinPipelineCommands: h.sim.minPipeline, MaxEntryCommands: h.sim.maxEntryCommands,
	})
	h.mu.Lock()
	h.listener, h.nodeID = p.streams, dir.NodeID()
	h.mu.Unlock()
	config := h.sim.config
	config.Dir, config.Streams, config.Bootstrap, config.Observer, config.Consumer = dir, p.streams, bootstrap, p, p
	config.Logger, config.OnFatal = h.logger(), func(error) {}
	config.OpenStore = func(dir string) (wal.Store, error) { return h.disk.open(dir, p.exited) }
	p.node, err = raftnode.Open(config)
	h.mu.Lock()
	defer h.mu.Unlock()
	if err != nil {
		h.listener = nil
		return err
	}
	p.load, p.limits = overload.New(p.prop.Backlog), ratelimit.New(p.policy, p.node.View)
	p.prop.Start(raftlog.New(p.node))
	h.proc = p
	go h.watch(p)
	return nil
}

// logger returns a logger that appends to the host's file under -logs, or discards output if unset.
func (h *host) logger() *slog.Logger {
	if *logsFlag == "" {
		return slog.New(slog.NewTextHandler(io.Discard, nil))
	}
	path := filepath.Join(*logsFlag, fmt.Sprintf("%d-%s.log", h.sim.seed, h.name))
	file, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		panic(err) // invalid -logs directory
	}
	h.logs = append(h.logs, file)
	return slog.New(slog.NewTextHandler(file, &slog.HandlerOptions{Level: slog.LevelDebug,
		ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey && a.Value.Kind() == slog.KindTime {
				return slog.Duration("at", a.Value.Time().Sub(h.sim.recorder.start)) // match the fault schedule
			}
			return a
		}}))
}

// watch cleans up after a node that stops itself, and fails the run unless a fault allowed the
// exit.
func (h *host) watch(p *process) {
	select {
	case <-p.exited:
		return
	case <-p.node.Done():
	}
	h.mu.Lock()
	exitAllowed := h.exitAllowed
	h.mu.Unlock()
	if err := p.node.Err(); err != nil && exitAllowed == 0 {
		h.sim.recorder.fail("%s exited unexpectedly: %v", h.name, err)
	}
	h.kill()
}

// allowExit tolerates a fatal node error until the returned function is called.
func (h *host) allowExit() (end func()) {
	add := func(n int) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.exitAllowed += n
	}
	add(1)
	return func() { add(-1) }
}

// kill simulates SIGKILL: it fails the process's disk writes and closes its connections. The
// goroutines shut down in the background; see awaitExit.
func (h *host) kill() {
	h.mu.Lock()
	p := h.proc
	if p == nil {
		h.mu.Unlock()
		return
	}
	h.proc, h.listener = nil, nil
	stopped := make(chan struct{})
	h.stopped = stopped
	h.mu.Unlock()
	p.exitOnce.Do(func() { close(p.exited) })
	_ = p.streams.Close()
	go func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		p.prop.Close(ctx)
		_ = p.node.Close()
		close(stopped)
	}()
}

// awaitExit waits until a killed process has shut down.
func (h *host) awaitExit() {
	h.mu.Lock()
	stopped := h.stopped
	h.mu.Unlock()
	if stopped != nil {
		<-stopped
	}
}

// isLeader reports whether the host's proposer accepts commands.
func (h *host) isLeader() bool {
	p := h.process()
	return p != nil && p.prop.IsLeader()
}

// Applied implements journal.Consumer.
func (p *process) Applied(e *journal.Entry) {
	p.host.sim.recorder.recordApplied(p.host.name, e)
	p.prop.Applied(e)
}

func (p *process) Restored(journal.Snapshot) { p.host.sim.recorder.recordRestore() }

func (p *process) Leading(term uint64) {
	p.host.sim.recorder.recordLeader(p.host.name, term)
	p.prop.Leading(term)
}

func (p *process) Following() { p.prop.Following() }

// hasExited reports whether the process has exited, in which case its responses must be dropped.
func (p *process) hasExited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

func (p *process) policy() (current *policy.Policy) {
	p.node.View(func(t locktable.Table) { current = t.AdmissionState().Policy })
	return current
}

var errRefused = errors.New("refused by admission control")

// serve submits a client's command if the leader admits it, like the router (HF-10.10).
func (p *process) serve(command lockcmd.Command, timeout time.Duration) (proposer.Response, error) {
	if !p.prop.IsLeader() {
		return p.submit(command, timeout)
	}
	principal, _ := command.Sender()
	ticket := p.limits.Admit([]lockcmd.Command{command}, p.load.Begin(principal, 1, 0))
	if len(ticket.Admitted) == 0 {
		return proposer.Response{}, errRefused
	}
	resp, err := p.submit(command, timeout)
	p.limits.Finish(ticket, resp.Results)
	return resp, err
}

// submit proposes a command and waits for its result. A nil command submits a read barrier.
func (p *process) submit(command lockcmd.Command, timeout time.Duration) (proposer.Response, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	b := proposer.Batch{}
	if command != nil {
		b.Commands = []lockcmd.Command{command}
		b.Session = sessionOf(command)
	}
	return p.prop.Submit(ctx, b)
}

// readAfter waits until the given index is applied and returns the index that a read then observes.
func (p *process) readAfter(after uint64) (index uint64, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if err := p.node.WaitApplied(ctx, after); err != nil {
		return 0, err
	}
	p.node.View(func(t locktable.Table) { index = t.Index() })
	return index, nil
}
