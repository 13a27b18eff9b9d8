// Command go is the conformance driver for the Go SDK. It reads commands from the runner on stdin,
// executes them through the SDK's public API, and reports on stdout. See conformance/PROTOCOL.md.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/wire"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/fence"
)

// driver holds the objects that the runner has created, keyed by the runner's names and command
// IDs.
type driver struct {
	guard fence.Guard
	wg    sync.WaitGroup

	output  func(*pb.Report)  // safe for concurrent use
	options []holdfast.Option // of every client

	mu      sync.Mutex
	clients map[string]*holdfast.Client
	handles map[string]*namedHandle
	owners  map[[2]string]*holdfast.Owner        // by client and name
	jobs    map[[2]string]context.Context        // declarations, by client and name
	pools   map[[2]string]*holdfast.Pool[string] // by client and name
	works   map[uint64]*work
	workers map[string]*worker
	cancels map[uint64]context.CancelFunc
	steps   map[uint64]chan struct{}

	callTimeouts map[string]time.Duration // by client; 0 if unset
}

// namedHandle is a handle and the driver's state for it.
type namedHandle struct {
	*holdfast.Handle
	name     string
	item     string // from a pool
	election *holdfast.Election
	released bool // guarded by driver.mu
}

// worker is the goroutine for one value of Command.line. It runs its commands sequentially, and
// makes each acquire in the block of its newest held handle.
type worker struct {
	queue   chan func()
	handles []*namedHandle // guarded by driver.mu
}

func main() {
	if slices.Contains(os.Args[1:], "--scripted") {
		serveScript()
	}
	if path := os.Getenv("CONFORMANCE_HOSTS_FILE"); path != "" {
		resolveFrom(path)
	}
	d := newDriver(reportToStdout)
	err := d.serve(bufio.NewReader(os.Stdin))
	d.closeAll()
	exit(err)
}

func exit(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "driver:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

func newDriver(output func(*pb.Report), options ...holdfast.Option) *driver {
	return &driver{output: output, options: options,
		clients: map[string]*holdfast.Client{}, handles: map[string]*namedHandle{}, owners: map[[2]string]*holdfast.Owner{},
		workers: map[string]*worker{}, cancels: map[uint64]context.CancelFunc{}, steps: map[uint64]chan struct{}{},
		jobs: map[[2]string]context.Context{}, callTimeouts: map[string]time.Duration{},
		pools: map[[2]string]*holdfast.Pool[string]{}, works: map[uint64]*work{}}
}

// serve executes commands until EOF.
func (d *driver) serve(in io.Reader) error {
	for {
		c := &pb.Command{}
		if err := wire.Read(in, c); err != nil {
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
		d.start(c)
	}
}

// start executes a command in the background.
func (d *driver) start(c *pb.Command) {
	ctx, stop := context.WithCancel(context.Background())
	d.mu.Lock()
	d.cancels[c.GetId()] = stop
	d.steps[c.GetId()] = make(chan struct{}, 1)
	if w := c.GetWork(); w != nil { // before the next command can refer to it
		d.works[c.GetId()] = newWork(d.clients[w.GetClient()], w)
	}
	d.mu.Unlock()
	do := func() {
		defer stop()
		r := d.execute(ctx, c)
		r.Command = c.GetId()
		d.output(&pb.Report{Report: &pb.Report_Result{Result: r}})
	}
	if c.GetLine() == "" {
		d.wg.Go(do)
		return
	}
	d.workerFor(c.GetLine()).queue <- do
}

// workerFor returns the named worker, starting it on first use.
func (d *driver) workerFor(name string) *worker {
	d.mu.Lock()
	defer d.mu.Unlock()
	w := d.workers[name]
	if w == nil {
		w = &worker{queue: make(chan func(), 1024)}
		d.workers[name] = w
		d.wg.Go(func() {
			for do := range w.queue {
				do()
			}
		})
	}
	return w
}

// closeAll cancels all commands and closes all clients.
func (d *driver) closeAll() {
	ctx, stop := context.WithTimeout(context.Background(), 4*time.Second)
	defer stop()
	d.mu.Lock()
	for _, stop := range d.cancels {
		stop()
	}
	for _, w := range d.workers {
		close(w.queue)
	}
	clients := d.clients
	d.clients = nil
	d.mu.Unlock()
	var wg sync.WaitGroup
	for _, c := range clients {
		wg.Go(func() { _ = c.Close(ctx, holdfast.ReleaseLocks()) }) // on failure, the session expires with its TTL
	}
	wg.Wait()
}

var stdoutMu sync.Mutex

func reportToStdout(r *pb.Report) {
	stdoutMu.Lock()
	defer stdoutMu.Unlock()
	if err := wire.Write(os.Stdout, r); err != nil {
		os.Exit(1) // the runner has exited
	}
}

func (d *driver) emit(e *pb.Event) {
	d.output(&pb.Report{Report: &pb.Report_Event{Event: e}})
}

// watchHandle forwards the notifications of h to the runner.
func (d *driver) watchHandle(h *namedHandle) {
	risk := h.AtRisk()
	go func() {
		select {
		case <-risk:
			d.emit(&pb.Event{Kind: pb.EventKind_EVENT_KIND_AT_RISK, Handle: h.name})
		case <-h.Lost():
		}
	}()
	go func() {
		select {
		case <-h.ReleaseRequested():
			d.emit(&pb.Event{Kind: pb.EventKind_EVENT_KIND_RELEASE_REQUESTED, Handle: h.name})
		case <-h.Context().Done():
		}
	}()
	go func() {
		<-h.Lost()
		d.emit(&pb.Event{Kind: pb.EventKind_EVENT_KIND_LOST, Handle: h.name, Lost: string(h.LostReason())})
	}()
	context.AfterFunc(h.Context(), func() {
		var lost *holdfast.LostError
		if errors.As(context.Cause(h.Context()), &lost) {
			d.emit(&pb.Event{Kind: pb.EventKind_EVENT_KIND_ENDED, Handle: h.name, Lost: string(lost.Reason)})
		}
	})
}

// jobContext returns a context that ends with ctx and has the declaration of the acquire's job, if any.
func (d *driver) jobContext(ctx context.Context, c *holdfast.Client, a *pb.Acquire) context.Context {
	if a.GetJob() == "" {
		return ctx
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	key := [2]string{a.GetClient(), a.GetJob()}
	if d.jobs[key] == nil {
		d.jobs[key] = c.Declare(context.Background(), lockOf(c, a.GetDeclared(), false)) //nolint:fatcontext // Derived from Background, so it does not nest.
	}
	job, cancel := context.WithCancel(d.jobs[key])
	context.AfterFunc(ctx, cancel)
	return job
}

// acquireContext returns ctx in the block of the handle that the acquire names, and otherwise in that
// of the worker's newest held handle, if any.
func (d *driver) acquireContext(ctx context.Context, line string, a *pb.Acquire) (context.Context, context.CancelFunc) {
	d.mu.Lock()
	defer d.mu.Unlock()
	block := d.handles[a.GetInside()]
	if w := d.workers[line]; block == nil && w != nil {
		for _, h := range w.handles {
			if !h.released && h.Err() == nil {
				block = h
			}
		}
	}
	if block == nil {
		return context.WithCancel(ctx)
	}
	inner, unbind := block.Bind(ctx)
	if !a.GetBackground() {
		return inner, unbind
	}
	defer unbind()
	background, cancel := context.WithCancel(context.WithoutCancel(inner)) // it must outlast the block
	context.AfterFunc(ctx, cancel)
	return background, cancel
}
