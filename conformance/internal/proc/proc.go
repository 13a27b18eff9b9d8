// Package proc manages the server and driver processes of a run. On Linux they are killed
// automatically if the runner exits.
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

// Process is a child process in its own process group.
type Process struct {
	Name   string
	Stdin  *os.File
	Stdout io.ReadCloser

	cmd    *exec.Cmd
	log    *tail
	exited chan struct{}
	err    error // result of Wait; valid once exited is closed
}

// Start launches a process with env added to the environment. If pipes is true, Stdin and Stdout
// are connected to it; otherwise its stdout is logged along with stderr.
func Start(name string, argv []string, env []string, pipes bool) (*Process, error) {
	p := &Process{Name: name, log: &tail{}, exited: make(chan struct{})}
	p.cmd = exec.Command(argv[0], argv[1:]...)
	p.cmd.Env = append(os.Environ(), env...)
	p.cmd.Stderr = p.log
	p.cmd.WaitDelay = 2 * time.Second // a grandchild may keep stderr open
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

// openPipes avoids exec.Cmd.StdoutPipe, which Wait closes even if unread output remains.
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

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Exited returns a channel that is closed when the process exits.
func (p *Process) Exited() <-chan struct{} { return p.exited }

// Err returns the exit error, or nil if the process is running or exited with status 0.
func (p *Process) Err() error {
	select {
	case <-p.exited:
		return p.err
	default:
		return nil
	}
}

// Signal sends a signal to the process group.
func (p *Process) Signal(s syscall.Signal) error {
	err := syscall.Kill(-p.cmd.Process.Pid, s)
	if errors.Is(err, syscall.ESRCH) {
		return nil // already exited
	}
	return err
}

// Pause sends SIGSTOP. On Linux it waits until the process has stopped, because threads can keep
// serving requests briefly after the signal is sent.
func (p *Process) Pause() error {
	err := p.Signal(syscall.SIGSTOP)
	if err == nil {
		awaitStop(p.PID())
	}
	return err
}

// Stop sends SIGTERM, followed by SIGKILL if the process does not exit within timeout.
func (p *Process) Stop(timeout time.Duration) {
	_ = p.Signal(syscall.SIGCONT) // a stopped process cannot handle SIGTERM
	_ = p.Signal(syscall.SIGTERM) // Kill is the fallback
	select {
	case <-p.exited:
	case <-time.After(timeout):
	}
	p.Kill()
}

// Kill sends SIGKILL and waits for the process to exit.
func (p *Process) Kill() {
	_ = p.Signal(syscall.SIGKILL)
	<-p.exited
}

// LogTail returns the last 16 KiB of logged output.
func (p *Process) LogTail() string { return p.log.String() }

// tail keeps the last 16 KiB written to it.
type tail struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

const maxTailBytes = 16 << 10

func (t *tail) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.buf.Write(b)
	if excess := t.buf.Len() - maxTailBytes; excess > 0 {
		t.buf.Next(excess)
	}
	return len(b), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.buf.String()
}
