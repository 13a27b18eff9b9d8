package supervise

import (
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"
)

// PollInterval is the max time between calls to Poll once the command has exited or is being
// stopped. The kernel reports neither the adoption of an orphan nor the end of a process group.
const PollInterval = 100 * time.Millisecond

// Tree is a command and its workers. It is not safe for concurrent use.
type Tree struct {
	changed    chan os.Signal
	supervisor *Supervisor
	cancelKill func()
	pid        int // the command's PID, which is also its process group ID
	group      int // pid, or 0 once the group is empty and its ID may be reused
	exited     bool
	status     syscall.WaitStatus

	interrupt syscall.Signal // the last signal that asked the tree to exit; 0 if none
	notified  map[int]bool   // process groups that have received interrupt
	stopping  bool           // Terminate was called
	killed    bool

	usesTerminal bool           // the command has been in the foreground at least once
	keyboard     syscall.Signal // the signal from the terminal that ended the command; 0 if none
}

// Start starts cmd in a new process group. Its streams must be files or nil. Do not call cmd.Wait.
func (s *Supervisor) Start(cmd *exec.Cmd) (*Tree, error) {
	if err := adoptOrphans(); err != nil {
		return nil, err
	}
	t := &Tree{supervisor: s, changed: make(chan os.Signal, 1)}
	signal.Notify(t.changed, syscall.SIGCHLD)
	cmd.SysProcAttr = commandAttr()
	if signal.Ignored(syscall.SIGTTOU) { // the command must not inherit that
		discard(syscall.SIGTTOU)
		defer signal.Ignore(syscall.SIGTTOU)
	}
	if err := cmd.Start(); err != nil {
		signal.Stop(t.changed)
		return nil, err
	}
	t.pid, t.group = cmd.Process.Pid, cmd.Process.Pid
	t.cancelKill = killGroupOnExit(t.group)
	send(s.socket, message{Group: t.group})
	return t, nil
}

// Changed receives a value when Poll should be called.
func (t *Tree) Changed() <-chan os.Signal { return t.changed }

// Poll reaps children, delivers pending signals, and reports whether any process of the tree remains.
func (t *Tree) Poll() bool {
	children := reap(func(pid int, status syscall.WaitStatus) {
		if !ended(status) {
			t.childStopped(pid, status.StopSignal())
		} else if pid == t.pid && !t.exited {
			t.exited, t.status = true, status
			t.commandExited()
		}
	})
	if !signalGroup(t.group, 0) {
		t.group = 0
	}
	switch {
	case !children && t.group == 0:
		return false
	case t.killed:
		t.Kill()
	case t.stopping || t.exited && t.interrupt != 0:
		t.interruptOrphans()
	}
	return true
}

// Status returns the wait status of the command, and whether it has exited.
func (t *Tree) Status() (status syscall.WaitStatus, exited bool) { return t.status, t.exited }

// Interrupted reports whether a signal has asked the tree to exit.
func (t *Tree) Interrupted() bool { return t.interrupt != 0 }

// Signal forwards sig to the command's process group. If sig asks for an exit, Poll also delivers
// it to the workers outside that group once the command has exited.
func (t *Tree) Signal(sig syscall.Signal) {
	if sig == syscall.SIGCONT && t.usesTerminal && !t.exited {
		t.giveTerminal()
	}
	signalGroup(t.group, sig)
	if Terminates(sig) {
		t.setInterrupt(sig)
		signalGroup(t.group, syscall.SIGCONT) // a stopped process cannot handle it
	}
}

func (t *Tree) setInterrupt(sig syscall.Signal) {
	t.interrupt, t.notified = sig, map[int]bool{t.pid: true}
}

// Terminate sends SIGTERM to the command's group and to orphaned workers, unless already sent.
func (t *Tree) Terminate() {
	if t.interrupt != syscall.SIGTERM {
		t.Signal(syscall.SIGTERM)
	}
	t.stopping = true
}

// interruptOrphans signals the group of each adopted worker once. Deeper groups are left to their
// parents: a nested wrapper forwards the signal itself, and many programs abort their cleanup on a second one.
func (t *Tree) interruptOrphans() {
	for _, p := range descendants(nil) {
		if p.parent == os.Getpid() && p.group != t.supervisor.callerGroup && !t.notified[p.group] {
			t.notified[p.group] = true
			signalGroup(p.group, t.interrupt)
			signalGroup(p.group, syscall.SIGCONT)
		}
	}
}

// Kill sends SIGKILL to every process of the tree. Poll repeats it until none remains.
func (t *Tree) Kill() {
	t.killed = true
	signalGroup(t.group, syscall.SIGKILL)
	killDescendants(nil)
}

// Close ends the supervision. Workers that remain keep running.
func (t *Tree) Close() {
	signal.Stop(t.changed)
	t.cancelKill()
	t.takeTerminal()
	if t.keyboard != 0 {
		t.supervisor.signalCaller(t.keyboard)
	}
}
