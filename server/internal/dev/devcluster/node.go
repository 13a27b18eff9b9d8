package devcluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Node is one cluster member. Its data directory and ports stay the same across process restarts.
// Its methods are safe for concurrent use.
type Node struct {
	Name      string // n1, n2, ..., or c1/n1, ... in a Group of several clusters
	Dir       string // data directory
	LogFile   string // receives the server's stdout and stderr
	ClientURL string
	PeerAddr  string
	AdminURL  string
	TLSDir    string // certificate, key and CA bundle; empty unless Config.Secure is set

	addresses []string // of all three ports
	client    *http.Client

	args     []string
	prefixed bool // args begins with Config.Prefix
	env      []string
	echo     io.Writer // receives a copy of the log; may be nil

	mu       sync.Mutex // guards the fields below
	joinArgs []string   // --bootstrap or --join; ignored by a node that has data
	process  *process
}

// process is one run of a node's server.
type process struct {
	cmd     *exec.Cmd
	log     *os.File
	started time.Time
	exited  chan struct{} // closed after the log is closed and state is set
	state   *os.ProcessState
}

// Start starts the server process unless it is already running.
func (n *Node) Start() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.process != nil && n.process.running() {
		return nil
	}
	log, err := os.OpenFile(n.LogFile, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return fmt.Errorf("open log of %s: %w", n.Name, err)
	}
	args := slices.Concat(n.args[1:], n.joinArgs)
	p := &process{cmd: exec.Command(n.args[0], args...), log: log, started: time.Now(), exited: make(chan struct{})}
	// Test binaries choose the program to run from argv[0].
	if !n.prefixed {
		p.cmd.Args[0] = "holdfast"
	}
	p.cmd.Env = n.env
	// A variable, unlike a flag, is ignored by an older binary, and the caller's settings override it.
	p.cmd.Env = append([]string{"HOLDFAST_GRACE_PERIOD=0s"}, p.cmd.Environ()...)
	p.cmd.Stdout, p.cmd.Stderr = log, log
	if n.echo != nil {
		p.cmd.Stdout = io.MultiWriter(log, &prefixWriter{w: n.echo, prefix: n.Name + " | "})
		p.cmd.Stderr = p.cmd.Stdout
	}
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // keep Ctrl-C from reaching the server directly
	DieWithParent(p.cmd.SysProcAttr)
	if err := spawn(p.cmd); err != nil {
		_ = log.Close()
		return fmt.Errorf("start %s: %w", n.Name, err)
	}
	n.process = p
	go p.reap()
	return nil
}

func (p *process) reap() {
	_ = p.cmd.Wait() // the exit status is read from ProcessState
	_ = p.log.Close()
	p.state = p.cmd.ProcessState
	close(p.exited)
}

func (p *process) running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// spawner starts all processes from one thread that never exits, as DieWithParent requires.
var spawner = sync.OnceValue(func() chan<- func() {
	work := make(chan func())
	go func() {
		runtime.LockOSThread()
		for do := range work {
			do()
		}
	}()
	return work
})

func spawn(cmd *exec.Cmd) error {
	done := make(chan error, 1)
	spawner() <- func() { done <- cmd.Start() }
	return <-done
}

func (n *Node) current() *process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.process
}

// JoinAt sets the peer address that the node joins if it is later started without data.
func (n *Node) JoinAt(peer string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.joinArgs = []string{"--join", peer}
}

// PID returns the process ID, or 0 if the node is not running.
func (n *Node) PID() int {
	p := n.current()
	if p == nil || !p.running() {
		return 0
	}
	return p.cmd.Process.Pid
}

// Exited returns a channel that is closed when the current process has exited.
func (n *Node) Exited() <-chan struct{} {
	if p := n.current(); p != nil {
		return p.exited
	}
	closed := make(chan struct{})
	close(closed)
	return closed
}

// Kill sends SIGKILL and waits for the process to exit.
func (n *Node) Kill() {
	if p := n.current(); p != nil {
		_ = p.cmd.Process.Kill()
		<-p.exited
	}
}

// Stop sends SIGTERM and waits for the process to exit. It kills the process when ctx is done.
func (n *Node) Stop(ctx context.Context) {
	p := n.current()
	if p == nil {
		return
	}
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-p.exited:
	case <-ctx.Done():
		n.Kill()
	}
}

// Pause suspends the process with SIGSTOP.
func (n *Node) Pause() { n.signal(syscall.SIGSTOP) }

// Resume continues a paused process.
func (n *Node) Resume() { n.signal(syscall.SIGCONT) }

func (n *Node) signal(sig os.Signal) {
	if p := n.current(); p != nil {
		_ = p.cmd.Process.Signal(sig)
	}
}

// WaitReady waits until /readyz succeeds, which means that the node has a leader and has caught up.
func (n *Node) WaitReady(ctx context.Context) error {
	exited := n.Exited()
	for !n.ready(ctx) {
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s did not become ready (%w); last log lines:\n%s", n.Name, ctx.Err(), n.LogTail())
		case <-exited:
			return fmt.Errorf("%s exited (%s); last log lines:\n%s", n.Name, n.exitStatus(), n.LogTail())
		case <-time.After(20 * time.Millisecond):
		}
	}
	return nil
}

func (n *Node) ready(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, n.AdminURL+"/readyz", nil)
	if err != nil {
		return false
	}
	response, err := n.client.Do(request)
	if err != nil {
		return false
	}
	_ = response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// exitStatus describes how the last process exited, such as "exit status 1" or "signal: killed".
func (n *Node) exitStatus() string {
	p := n.current()
	if p == nil || p.running() {
		return "running"
	}
	return p.state.String()
}

// LogTail returns the last 12 lines of the node's log, indented for use in error messages.
func (n *Node) LogTail() string {
	const maxLines, maxBytes = 12, 8 << 10
	f, err := os.Open(n.LogFile)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = f.Close() }()
	if end, err := f.Seek(0, io.SeekEnd); err == nil {
		_, _ = f.Seek(max(0, end-maxBytes), io.SeekStart)
	}
	text, err := io.ReadAll(f)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimRight(string(text), "\n"), "\n")
	return "  " + strings.Join(lines[max(0, len(lines)-maxLines):], "\n  ")
}

// rotateLog renames the previous run's log to LogFile + ".old".
func (n *Node) rotateLog() error {
	if err := os.MkdirAll(filepath.Dir(n.LogFile), 0o700); err != nil {
		return err
	}
	err := os.Rename(n.LogFile, n.LogFile+".old")
	if err == nil || errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// hasData reports whether dir exists and is not empty.
func hasData(dir string) bool {
	entries, err := os.ReadDir(dir)
	return err == nil && len(entries) > 0
}

// prefixWriter prepends a prefix to each line. It buffers incomplete lines.
type prefixWriter struct {
	w       io.Writer
	prefix  string
	pending []byte
}

func (p *prefixWriter) Write(b []byte) (int, error) {
	p.pending = append(p.pending, b...)
	for {
		i := bytes.IndexByte(p.pending, '\n')
		if i < 0 {
			return len(b), nil
		}
		if _, err := fmt.Fprintf(p.w, "%s%s", p.prefix, p.pending[:i+1]); err != nil {
			return 0, err
		}
		p.pending = p.pending[i+1:]
	}
}
