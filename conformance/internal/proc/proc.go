// Package proc runs the processes of a conformance run: servers and drivers. They end with the runner.
package proc

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"
)

// Process is one process.
type Process struct {
	Name   string
	Stdin  *os.File
	Stdout io.ReadCloser

	cmd    *exec.Cmd
	log    *tail
	exited chan struct{}
	err    error // how it ended; read after exited
}

// Start starts a process. With pipes it has a stdin and a stdout for the caller; without, all it says
// goes to its log.
func Start(name string, argv []string, env []string, pipes bool) (*Process, error) {
	p := &Process{Name: name, log: &tail{}, exited: make(chan struct{})}
	p.cmd = exec.Command(argv[0], argv[1:]...)
	p.cmd.Env = append(os.Environ(), env...)
	p.cmd.Stderr = p.log
	p.cmd.WaitDelay = 2 * time.Second // a child that outlives it may keep stderr open
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	dieWithParent(p.cmd.SysProcAttr)
	if pipes {
		if err := p.openPipes(); err != nil {
			return nil, err
		}
	} else {
		p.cmd.Stdout = p.log
	}
	if err := start(p.cmd); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	go func() {
		p.err = p.cmd.Wait()
		close(p.exited)
	}()
	return p, nil
}

// openPipes makes pipes of its own: those of exec are closed by Wait, also before all was read.
func (p *Process) openPipes() error {
	inRead, inWrite, err := os.Pipe()
	if err != nil {
		return err
	}
	outRead, outWrite, err := os.Pipe()
	if err != nil {
		return err
	}
	p.cmd.Stdin, p.cmd.Stdout = inRead, outWrite
	p.Stdin, p.Stdout = inWrite, outRead
	return nil
}

// PID is the id of the process.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Exited is closed when the process has ended.
func (p *Process) Exited() <-chan struct{} { return p.exited }

// Err is how it ended; nil while it runs, and if it ended well.
func (p *Process) Err() error {
	select {
	case <-p.exited:
		return p.err
	default:
		return nil
	}
}

// Signal sends a signal to the process and those it started.
func (p *Process) Signal(s syscall.Signal) error {
	err := syscall.Kill(-p.cmd.Process.Pid, s)
	if errors.Is(err, syscall.ESRCH) {
		return nil // it has ended
	}
	return err
}

// Pause stops the process as it stands. It returns when all of its threads do: some may answer calls for a while after
// the signal.
func (p *Process) Pause() error {
	err := p.Signal(syscall.SIGSTOP)
	if err == nil {
		awaitStop(p.PID())
	}
	return err
}

// Stop asks the process to end, and kills it if it does not within the limit.
func (p *Process) Stop(limit time.Duration) {
	_ = p.Signal(syscall.SIGCONT) // one that stands still could not end
	_ = p.Signal(syscall.SIGTERM) // kill comes next
	select {
	case <-p.exited:
	case <-time.After(limit):
	}
	p.Kill()
}

// Kill ends the process at once and waits for its end.
func (p *Process) Kill() {
	_ = p.Signal(syscall.SIGKILL) // it has ended if it cannot be killed
	<-p.exited
}

// LogTail is the end of what it wrote to stderr.
func (p *Process) LogTail() string { return p.log.String() }

// tail keeps the last 16 KiB written to it.
type tail struct {
	mu   sync.Mutex
	text bytes.Buffer
}

const tailMost = 16 << 10

func (t *tail) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text.Write(b)
	if over := t.text.Len() - tailMost; over > 0 {
		t.text.Next(over)
	}
	return len(b), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.String()
}
