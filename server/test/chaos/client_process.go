package chaos

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
)

// clientProcess is a client subprocess and the records received from it.
type clientProcess struct {
	name string
	cmd  *exec.Cmd
	in   io.WriteCloser
	done chan struct{} // closed after the process has exited and its output has been read

	mu       sync.Mutex
	calls    map[int]message
	events   []outcomeEvent
	uses     []registerUse
	lockUses []lockUse
}

func (r *round) startClient(name string, args ...string) error {
	c := &clientProcess{name: name, done: make(chan struct{}), calls: map[int]message{}}
	c.cmd = exec.Command(r.config.ClientBinary, "client", "--name", name, "--register", r.registers.url,
		"--endpoints", strings.Join(r.endpoints, ","))
	c.cmd.Args = append(c.cmd.Args, args...)
	c.cmd.Env = append(os.Environ(), r.clientEnv...)
	errs := &tailBuffer{}
	c.cmd.Stderr = errs
	var err error
	if c.in, err = c.cmd.StdinPipe(); err != nil {
		return err
	}
	out, err := c.cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := c.cmd.Start(); err != nil {
		return err
	}
	r.clients = append(r.clients, c)
	r.announceEpoch(c)
	go func() {
		defer close(c.done)
		for decoder := gob.NewDecoder(out); ; {
			var m message
			if err := decoder.Decode(&m); err != nil {
				break // the process exited
			}
			if m.Violation != "" {
				r.violationf("%s", m.Violation)
				continue
			}
			c.record(m)
		}
		if err := c.cmd.Wait(); err != nil && !strings.Contains(err.Error(), "killed") {
			r.violationf("client %s exited: %v: %s", name, err, errs)
		}
	}()
	return nil
}

func (c *clientProcess) record(m message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case m.Event != nil:
		c.events = append(c.events, *m.Event)
	case m.Use != nil:
		c.uses = append(c.uses, *m.Use)
	case m.LockUse != nil:
		c.lockUses = append(c.lockUses, *m.LockUse)
	default:
		c.calls[m.ID] = m
	}
}

func (c *clientProcess) sendCommand(format string, args ...any) {
	_, _ = fmt.Fprintf(c.in, format+"\n", args...)
}

// tailBuffer retains the last 2,000 bytes written to it.
type tailBuffer struct{ text []byte }

func (l *tailBuffer) Write(b []byte) (int, error) {
	l.text = append(l.text, b...)
	l.text = l.text[max(0, len(l.text)-2000):]
	return len(b), nil
}

func (l *tailBuffer) String() string { return string(l.text) }

// pickClient returns a random running client. These are the last numClients elements of r.clients.
func (r *round) pickClient() *clientProcess {
	return r.clients[len(r.clients)-1-r.rng.IntN(numClients)]
}

func (c *clientProcess) pause() error  { return c.cmd.Process.Signal(syscall.SIGSTOP) }
func (c *clientProcess) resume() error { return c.cmd.Process.Signal(syscall.SIGCONT) }

// replaceClient kills a client and starts a new one.
func (r *round) replaceClient(c *clientProcess) error {
	_ = c.cmd.Process.Kill()
	<-c.done
	r.hideClient(c)
	return r.startClient(fmt.Sprintf("c%d", len(r.clients)+1))
}

// replaceClients replaces all running clients.
func (r *round) replaceClients() (err error) {
	for _, c := range slices.Clone(r.clients[len(r.clients)-numClients:]) {
		err = errors.Join(err, r.replaceClient(c))
	}
	return err
}

// hideClient moves a client to the front, which keeps its history but hides it from pickClient.
func (r *round) hideClient(c *clientProcess) {
	for i, other := range r.clients {
		if other == c {
			r.clients = append(append([]*clientProcess{c}, r.clients[:i]...), r.clients[i+1:]...)
		}
	}
}
