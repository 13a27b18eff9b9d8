// Package driver implements the runner's side of the driver protocol (see PROTOCOL.md).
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

// ErrExited is returned if the driver exits before responding to a command.
var ErrExited = errors.New("driver exited")

// writeTimeout is how long a write to the driver's stdin may block before the driver is killed.
var writeTimeout = time.Minute

// Driver is a running driver process. It is safe for concurrent use. Lock order: writeMu, then mu.
type Driver struct {
	Info *pb.Driver

	process *proc.Process
	writeMu sync.Mutex

	mu          sync.Mutex
	lastID      uint64
	pending     map[uint64]*Pending
	streams     map[uint64]func(*pb.Event)
	handles     map[string]func(*pb.Event)
	protocolErr error // latest protocol violation
	exited      bool
}

// Pending is a command that has been sent to the driver.
type Pending struct {
	ID     uint64
	SentAt time.Time

	done   chan struct{}
	result *pb.Result
	at     time.Time
}

// Done returns a channel that is closed when the result arrives or the driver exits.
func (p *Pending) Done() <-chan struct{} { return p.done }

// Result returns the result and its arrival time once Done is closed. The result is nil if the
// driver exited first.
func (p *Pending) Result() (*pb.Result, time.Time) { return p.result, p.at }

// Start launches a driver and waits up to a minute for its response to Hello.
func Start(ctx context.Context, name string, argv []string) (*Driver, error) {
	p, err := proc.Start(name, argv, nil, true)
	if err != nil {
		return nil, err
	}
	d := &Driver{process: p, pending: map[uint64]*Pending{}, streams: map[uint64]func(*pb.Event){},
		handles: map[string]func(*pb.Event){}}
	go d.readLoop()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	r, err := d.Call(ctx, &pb.Command{Action: &pb.Command_Hello{Hello: &pb.Hello{}}})
	if err != nil {
		p.Kill()
		return nil, fmt.Errorf("driver %s did not respond to Hello: %w\n%s", name, err, p.LogTail())
	}
	d.Info = r.GetDriver()
	if len(d.Info.GetFlavors()) == 0 {
		p.Kill()
		return nil, fmt.Errorf("driver %s declared no flavors in its response to Hello", name)
	}
	return d, nil
}

// readLoop dispatches reports until the driver's stdout closes or a frame is invalid.
func (d *Driver) readLoop() {
	for {
		r := &pb.Report{}
		err := wire.Read(d.process.Stdout, r)
		if err != nil {
			d.failPending(err)
			return
		}
		if e := r.GetEvent(); e != nil {
			d.handleEvent(e)
			continue
		}
		d.handleResult(r.GetResult())
	}
}

func (d *Driver) handleResult(r *pb.Result) {
	d.mu.Lock()
	defer d.mu.Unlock()
	p := d.pending[r.GetCommand()]
	if p == nil {
		d.protocolErr = fmt.Errorf("result for unknown or already completed command %d", r.GetCommand())
		return
	}
	delete(d.pending, r.GetCommand())
	p.result, p.at = r, time.Now()
	close(p.done)
}

func (d *Driver) handleEvent(e *pb.Event) {
	d.mu.Lock()
	f := d.handles[e.GetHandle()]
	if e.GetCommand() != 0 {
		f = d.streams[e.GetCommand()]
	}
	d.mu.Unlock()
	if f != nil {
		f(e)
	}
}

func (d *Driver) failPending(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !errors.Is(err, io.EOF) && !d.exited {
		d.protocolErr = err
	}
	d.exited = true
	for id, p := range d.pending {
		delete(d.pending, id)
		p.at = time.Now()
		close(p.done)
	}
}

// Send sends a command and does not wait for its result.
func (d *Driver) Send(c *pb.Command) *Pending { return d.SendWith(c, nil) }

// SendWith is like Send, and passes the command's events to a callback, which must not block.
func (d *Driver) SendWith(c *pb.Command, events func(*pb.Event)) *Pending {
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	d.mu.Lock()
	d.lastID++
	c.Id = d.lastID
	p := &Pending{ID: c.GetId(), SentAt: time.Now(), done: make(chan struct{})}
	if d.exited {
		close(p.done)
		d.mu.Unlock()
		return p
	}
	d.pending[p.ID] = p
	if events != nil {
		d.streams[p.ID] = events
	}
	d.mu.Unlock()
	_ = d.process.Stdin.SetWriteDeadline(time.Now().Add(writeTimeout)) // pipes support deadlines
	// Any other error means that the driver exited, which readLoop detects.
	if err := wire.Write(d.process.Stdin, c); errors.Is(err, os.ErrDeadlineExceeded) {
		d.failPending(fmt.Errorf("driver did not read from stdin for %s", writeTimeout))
		d.process.Kill()
	}
	return p
}

// OnHandle registers a callback for the events of a handle. The callback must not block.
func (d *Driver) OnHandle(name string, f func(*pb.Event)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.handles[name] = f
}

// Call sends a command and waits for its result.
func (d *Driver) Call(ctx context.Context, c *pb.Command) (*pb.Result, error) {
	p := d.Send(c)
	select {
	case <-p.Done():
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if p.result == nil {
		return nil, ErrExited
	}
	return p.result, nil
}

// ProtocolError returns the driver's latest protocol violation, or nil.
func (d *Driver) ProtocolError() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.protocolErr
}

// Exited reports whether the driver has exited or was killed.
func (d *Driver) Exited() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.exited
}

// Pause suspends the process with SIGSTOP.
func (d *Driver) Pause() error { return d.process.Pause() }

// Resume continues a paused process.
func (d *Driver) Resume() error { return d.process.Signal(syscall.SIGCONT) }

// Kill sends SIGKILL and waits for the process to exit.
func (d *Driver) Kill() {
	d.mu.Lock()
	d.exited = true
	d.mu.Unlock()
	d.process.Kill()
}

// Close closes stdin and returns an error unless the driver exits with status 0 within timeout.
func (d *Driver) Close(timeout time.Duration) error {
	_ = d.Resume() // a paused process cannot exit
	_ = d.process.Stdin.Close()
	select {
	case <-d.process.Exited():
		if err := d.process.Err(); err != nil {
			return fmt.Errorf("exited with an error: %w\n%s", err, d.process.LogTail())
		}
		return nil
	case <-time.After(timeout):
		d.process.Kill()
		return fmt.Errorf("did not exit within %s after stdin was closed", timeout)
	}
}

// LogTail returns the last 16 KiB of the driver's stderr.
func (d *Driver) LogTail() string { return d.process.LogTail() }
