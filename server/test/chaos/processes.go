package chaos

import (
	"encoding/gob"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"syscall"
)

// process is a client process and what it has told.
type process struct {
	name string
	cmd  *exec.Cmd
	in   io.WriteCloser
	done chan struct{} // closed when all has been read

	mu    sync.Mutex
	calls map[int]message
	heard []heard
}

func (r *round) startClient(name string) error {
	c := &process{name: name, done: make(chan struct{}), calls: map[int]message{}}
	c.cmd = exec.Command(r.config.Self, "client", "--name", name, "--register", r.store.url,
		"--endpoints", strings.Join(r.cluster.Endpoints(), ","))
	errs := &lastLines{}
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
	go func() {
		defer close(c.done)
		for decoder := gob.NewDecoder(out); ; {
			var m message
			if err := decoder.Decode(&m); err != nil {
				break // it has ended
			}
			if m.Trouble != "" {
				r.trouble("%s", m.Trouble)
				continue
			}
			c.take(m)
		}
		if err := c.cmd.Wait(); err != nil && !strings.Contains(err.Error(), "killed") {
			r.trouble("client %s ended: %v: %s", name, err, errs)
		}
	}()
	return nil
}

func (c *process) take(m message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if m.Heard != nil {
		c.heard = append(c.heard, *m.Heard)
		return
	}
	c.calls[m.ID] = m
}

func (c *process) say(format string, args ...any) { _, _ = fmt.Fprintf(c.in, format+"\n", args...) }

// lastLines keeps the end of what is written.
type lastLines struct{ text []byte }

func (l *lastLines) Write(b []byte) (int, error) {
	l.text = append(l.text, b...)
	l.text = l.text[max(0, len(l.text)-2000):]
	return len(b), nil
}

func (l *lastLines) String() string { return string(l.text) }

// pickClient is one whose process runs.
func (r *round) pickClient() *process { return r.clients[len(r.clients)-1-r.chance.IntN(clientsPer)] }

func (c *process) pause() error  { return c.cmd.Process.Signal(syscall.SIGSTOP) }
func (c *process) resume() error { return c.cmd.Process.Signal(syscall.SIGCONT) }

// replaceClient ends a client without warning, and starts another one.
func (r *round) replaceClient(c *process) error {
	_ = c.cmd.Process.Kill()
	<-c.done
	for i, other := range r.clients { // it stays among those whose history counts, but is picked no more
		if other == c {
			r.clients = append(append([]*process{c}, r.clients[:i]...), r.clients[i+1:]...)
		}
	}
	return r.startClient(fmt.Sprintf("c%d", len(r.clients)+1))
}
