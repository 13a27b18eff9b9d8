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

	out sync.Mutex

	mu      sync.Mutex
	clients map[string]*holdfast.Client
	handles map[string]*held
	owners  map[[2]string]*holdfast.Owner // by client and name
	lines   map[string]*line
	stops   map[uint64]context.CancelFunc
	steps   map[uint64]chan struct{}
}

// namedHandle is a handle and the driver's state for it.
type held struct {
	*holdfast.Handle
	name     string
	election *holdfast.Election
	leave    func() // ends its Do block; nil if it has none
	released bool   // guarded by driver.mu
}

// worker is the goroutine for one value of Command.line. It runs its commands sequentially, and
// nests each acquire in its newest held handle.
type line struct {
	todo    chan func()
	handles []*held // guarded by driver.mu
}

func main() {
	t := &driver{clients: map[string]*holdfast.Client{}, handles: map[string]*held{}, owners: map[[2]string]*holdfast.Owner{},
		lines: map[string]*line{}, stops: map[uint64]context.CancelFunc{}, steps: map[uint64]chan struct{}{}}
	err := t.serve(bufio.NewReader(os.Stdin))
	t.closeAll()
	if err != nil {
		fmt.Fprintln(os.Stderr, "driver:", err)
		os.Exit(1)
	}
}

// serve executes commands until EOF.
func (t *driver) serve(in io.Reader) error {
	for {
		c := &pb.Command{}
		if err := wire.Read(in, c); err != nil {
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
		ctx, stop := context.WithCancel(context.Background())
		t.mu.Lock()
		t.stops[c.GetId()] = stop
		t.steps[c.GetId()] = make(chan struct{}, 1)
		t.mu.Unlock()
		do := func() {
			defer stop()
			r := t.answer(ctx, c)
			r.Command = c.GetId()
			t.say(&pb.Report{Report: &pb.Report_Result{Result: r}})
		}
		if c.GetLine() == "" {
			t.wg.Go(do)
			continue
		}
		t.lineOf(c.GetLine()).todo <- do
	}
}

// workerFor returns the named worker, starting it on first use.
func (t *driver) lineOf(name string) *line {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.lines[name]
	if l == nil {
		l = &line{todo: make(chan func(), 1024)}
		t.lines[name] = l
		t.wg.Go(func() {
			for do := range l.todo {
				do()
			}
		})
	}
	return l
}

// closeAll cancels all commands and closes all clients.
func (t *driver) closeAll() {
	ctx, stop := context.WithTimeout(context.Background(), 4*time.Second)
	defer stop()
	t.mu.Lock()
	for _, stop := range t.stops {
		stop()
	}
	for _, l := range t.lines {
		close(l.todo)
	}
	clients := t.clients
	t.clients = nil
	t.mu.Unlock()
	var wg sync.WaitGroup
	for _, c := range clients {
		wg.Go(func() { _ = c.Close(ctx) }) // on failure, the session expires with its TTL
	}
	wg.Wait()
}

func (t *driver) say(r *pb.Report) {
	t.out.Lock()
	defer t.out.Unlock()
	if err := wire.Write(os.Stdout, r); err != nil {
		os.Exit(1) // the runner has exited
	}
}

func (t *driver) push(e *pb.Event) {
	t.say(&pb.Report{Report: &pb.Report_Event{Event: e}})
}

// watchHandle reports when h becomes at risk, when it is lost, and when a loss cancels its context.
func (t *driver) follow(h *held) {
	risk := h.AtRisk()
	go func() {
		select {
		case <-risk:
			t.push(&pb.Event{Kind: pb.EventKind_EVENT_KIND_AT_RISK, Handle: h.name})
		case <-h.Lost():
		}
	}()
	go func() {
		<-h.Lost()
		t.push(&pb.Event{Kind: pb.EventKind_EVENT_KIND_LOST, Handle: h.name, Lost: string(h.LostReason())})
	}()
	context.AfterFunc(h.Context(), func() {
		var lost *holdfast.LostError
		if errors.As(context.Cause(h.Context()), &lost) {
			t.push(&pb.Event{Kind: pb.EventKind_EVENT_KIND_ENDED, Handle: h.name, Lost: string(lost.Reason)})
		}
	})
}

// acquireContext nests ctx in the parent handle if one is named, and otherwise in the worker's
// newest held handle, if any.
func (t *driver) within(ctx context.Context, name, parent string) (context.Context, context.CancelFunc) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if parent != "" {
		return t.handles[parent].Bind(ctx)
	}
	l := t.lines[name]
	if l == nil {
		return context.WithCancel(ctx)
	}
	for i := len(l.handles) - 1; i >= 0; i-- {
		if h := l.handles[i]; !h.released && h.Err() == nil {
			return h.Bind(ctx)
		}
	}
	return context.WithCancel(ctx)
}
