// Package proc starts and stops child processes and measures their CPU and memory usage.
package proc

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Command describes a process to start.
type Command struct {
	Name    string // used in error messages
	Path    string
	Args    []string
	Env     []string // added to the parent's environment
	LogFile string   // receives stderr, and stdout unless Pipes is set
	Pipes   bool     // connect Process.Stdin and Process.Stdout
}

// Process is a started child process.
type Process struct {
	Name   string
	Stdin  io.WriteCloser // nil unless Command.Pipes is set
	Stdout io.Reader      // nil unless Command.Pipes is set

	logFile string
	cmd     *exec.Cmd
	exited  chan struct{}
}

// spawner starts all children from one OS thread that never exits, because the parent-death signal
// is tied to the thread that started the child (see dieWithParent).
var spawner = sync.OnceValue(func() chan<- func() {
	work := make(chan func())
	go func() {
		runtime.LockOSThread()
		for fn := range work {
			fn()
		}
	}()
	return work
})

// Start starts a child process. On Linux, the child is killed if this process exits.
func Start(c Command) (*Process, error) {
	if err := os.MkdirAll(filepath.Dir(c.LogFile), 0o700); err != nil {
		return nil, err
	}
	log, err := os.OpenFile(c.LogFile, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }() // The child has its own descriptor.
	p := &Process{Name: c.Name, logFile: c.LogFile, cmd: exec.Command(c.Path, c.Args...), exited: make(chan struct{})}
	p.cmd.Env = append(os.Environ(), c.Env...)
	p.cmd.Stdout, p.cmd.Stderr = log, log
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Keep Ctrl-C from reaching the child.
	dieWithParent(p.cmd.SysProcAttr)
	var childEnds []io.Closer
	if c.Pipes {
		// Cmd.StdoutPipe is unsuitable because Wait closes it even if output is still unread.
		in, toIn, err1 := os.Pipe()
		fromOut, out, err2 := os.Pipe()
		if err := errors.Join(err1, err2); err != nil {
			return nil, err
		}
		p.cmd.Stdin, p.cmd.Stdout = in, out
		p.Stdin, p.Stdout = toIn, fromOut
		childEnds = []io.Closer{in, out}
	}
	done := make(chan error, 1)
	spawner() <- func() { done <- p.cmd.Start() }
	err = <-done
	for _, c := range childEnds {
		_ = c.Close()
	}
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", c.Name, err)
	}
	go func() {
		_ = p.cmd.Wait() // ExitSummary reports the status.
		close(p.exited)
	}()
	return p, nil
}

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Freeze suspends the process with SIGSTOP. Its connections stay open.
func (p *Process) Freeze() error { return p.cmd.Process.Signal(syscall.SIGSTOP) }

// Kill sends SIGKILL and waits for the process to exit.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill() // fails only if the process has already exited
	<-p.exited
}

// Stop sends SIGTERM and kills the process if it has not exited within timeout.
func (p *Process) Stop(timeout time.Duration) {
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-p.exited:
	case <-time.After(timeout):
		p.Kill()
	}
}

// ExitSummary waits for the process to exit and returns its status and log tail.
func (p *Process) ExitSummary() string {
	<-p.exited
	return fmt.Sprintf("%s exited (%s)\n%s", p.Name, p.cmd.ProcessState, p.LogTail())
}

// LogTail returns the last 20 lines of the log file, indented.
func (p *Process) LogTail() string {
	const lines = 20
	text, err := os.ReadFile(p.logFile)
	if err != nil {
		return err.Error()
	}
	all := strings.Split(strings.TrimSpace(string(text)), "\n")
	return "  " + strings.Join(all[max(0, len(all)-lines):], "\n  ")
}
