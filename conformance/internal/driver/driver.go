// Package driver talks to the processes of the SDKs under test.
package driver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/proc"
	"github.com/holdfast-dev/holdfast/conformance/internal/wire"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// ErrGone is what a command ends with if the driver ended first.
var ErrGone = errors.New("the driver has ended")

// writeLimit is how long a driver may leave its stdin full.
var writeLimit = time.Minute

// Driver is one running driver.
type Driver struct {
	Info *pb.Driver

	process *proc.Process
	write   sync.Mutex

	mu      sync.Mutex
	next    uint64
	pending map[uint64]*Pending
	streams map[uint64]func(*pb.Event)
	handles map[string]func(*pb.Event)
	fault   error // what it did that a driver must not
	gone    bool
}

// Pending is a command that may not have been answered yet.
type Pending struct {
	ID    uint64
	Begun time.Time

	done   chan struct{}
	result *pb.Result
	at     time.Time
}

// Done is closed when the result is there, or never will be.
func (p *Pending) Done() <-chan struct{} { return p.done }

// Result is the answer, and when it came; nil if the driver ended first. Read it after Done.
func (p *Pending) Result() (*pb.Result, time.Time) { return p.result, p.at }

// Start starts a driver and asks it who it is.
func Start(ctx context.Context, name string, argv []string) (*Driver, error) {
	p, err := proc.Start(name, argv, nil, true)
	if err != nil {
		return nil, err
	}
	t := &Driver{process: p, pending: map[uint64]*Pending{}, streams: map[uint64]func(*pb.Event){},
		handles: map[string]func(*pb.Event){}}
	go t.read()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	r, err := t.Call(ctx, &pb.Command{Action: &pb.Command_Hello{Hello: &pb.Hello{}}})
	if err != nil {
		p.Kill()
		return nil, fmt.Errorf("%s does not say hello: %w\n%s", name, err, p.LogTail())
	}
	if t.Info = r.GetDriver(); len(t.Info.GetFlavors()) == 0 {
		p.Kill()
		return nil, fmt.Errorf("%s names no flavour", name)
	}
	return t, nil
}

// read takes reports until the driver ends.
func (t *Driver) read() {
	for {
		r := &pb.Report{}
		err := wire.Read(t.process.Stdout, r)
		if err != nil {
			t.end(err)
			return
		}
		if e := r.GetEvent(); e != nil {
			t.event(e)
			continue
		}
		t.answer(r.GetResult())
	}
}

func (t *Driver) answer(r *pb.Result) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.pending[r.GetCommand()]
	if p == nil {
		t.fault = fmt.Errorf("it answered command %d, which is not open", r.GetCommand())
		return
	}
	delete(t.pending, r.GetCommand())
	p.result, p.at = r, time.Now()
	close(p.done)
}

func (t *Driver) event(e *pb.Event) {
	t.mu.Lock()
	f := t.handles[e.GetHandle()]
	if e.GetCommand() != 0 {
		f = t.streams[e.GetCommand()]
	}
	t.mu.Unlock()
	if f != nil {
		f(e)
	}
}

func (t *Driver) end(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !errors.Is(err, io.EOF) && !t.gone {
		t.fault = err
	}
	t.gone = true
	for id, p := range t.pending {
		delete(t.pending, id)
		p.at = time.Now()
		close(p.done)
	}
}

// Send sends a command and does not wait for its result.
func (t *Driver) Send(c *pb.Command) *Pending { return t.SendWith(c, nil) }

// SendWith is Send with a function that gets the events of the command.
func (t *Driver) SendWith(c *pb.Command, events func(*pb.Event)) *Pending {
	t.write.Lock()
	defer t.write.Unlock()
	t.mu.Lock()
	t.next++
	c.Id = t.next
	p := &Pending{ID: c.GetId(), Begun: time.Now(), done: make(chan struct{})}
	if t.gone {
		close(p.done)
		t.mu.Unlock()
		return p
	}
	t.pending[p.ID] = p
	if events != nil {
		t.streams[p.ID] = events
	}
	t.mu.Unlock()
	_ = t.process.Stdin.SetWriteDeadline(time.Now().Add(writeLimit)) // a pipe can
	// Other errors mean that it has ended, which is noticed by its output.
	if err := wire.Write(t.process.Stdin, c); errors.Is(err, os.ErrDeadlineExceeded) {
		t.end(fmt.Errorf("it has not read its commands for %s", writeLimit))
		t.process.Kill()
	}
	return p
}

// OnHandle has a function called with the events of a handle.
func (t *Driver) OnHandle(name string, f func(*pb.Event)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.handles[name] = f
}

// Call sends a command and waits for its result.
func (t *Driver) Call(ctx context.Context, c *pb.Command) (*pb.Result, error) {
	p := t.Send(c)
	select {
	case <-p.Done():
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if p.result == nil {
		return nil, ErrGone
	}
	return p.result, nil
}

// Fault is what the driver did that no driver may do.
func (t *Driver) Fault() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.fault
}

// Gone says whether it has ended.
func (t *Driver) Gone() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.gone
}

// Pause stops the process as it stands; Resume lets it go on.
func (t *Driver) Pause() error { return t.process.Pause() }

// Resume lets a paused driver go on.
func (t *Driver) Resume() error { return t.process.Signal(syscall.SIGCONT) }

// Kill ends it at once.
func (t *Driver) Kill() {
	t.mu.Lock()
	t.gone = true
	t.mu.Unlock()
	t.process.Kill()
}

// Close ends its stdin and waits for a clean end.
func (t *Driver) Close(limit time.Duration) error {
	_ = t.Resume() // if it was paused
	_ = t.process.Stdin.Close()
	select {
	case <-t.process.Exited():
		if err := t.process.Err(); err != nil {
			return fmt.Errorf("it ended badly: %w\n%s", err, t.process.LogTail())
		}
		return nil
	case <-time.After(limit):
		t.process.Kill()
		return fmt.Errorf("it did not end within %s after its stdin had", limit)
	}
}

// LogTail is the end of what it wrote to stderr.
func (t *Driver) LogTail() string { return t.process.LogTail() }
