package supervise

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// The caller's process group keeps the terminal until the command needs it, so that a pager in the
// same pipeline works. When the command reads or configures the terminal, the kernel stops it with
// SIGTTIN or SIGTTOU, and the supervisor moves it to the foreground. From then on Ctrl-C and Ctrl-Z
// reach only the command, and the supervisor repeats them to the caller's group.

func (t *Tree) childStopped(pid int, sig syscall.Signal) {
	if group, _ := syscall.Getpgid(pid); group != t.group {
		return
	}
	switch {
	case sig != syscall.SIGTTIN && sig != syscall.SIGTTOU:
		if t.takeTerminal() {
			t.supervisor.signalCaller(syscall.SIGTSTP)
		}
	case t.giveTerminal():
		signalGroup(t.group, syscall.SIGCONT)
	default:
		// The caller is in the background too. Its shell, or an enclosing supervisor, sees it
		// stop and resumes it in the foreground. The wrapper then relays SIGCONT.
		t.supervisor.signalCaller(sig)
	}
}

// commandExited returns the terminal, so that Ctrl-C can reach the remaining workers through the wrapper.
func (t *Tree) commandExited() {
	sig := t.status.Signal()
	if t.takeTerminal() && sig != t.interrupt && (sig == syscall.SIGINT || sig == syscall.SIGQUIT) {
		t.keyboard = sig
		t.setInterrupt(sig)
	}
}

func (t *Tree) giveTerminal() bool {
	moved := moveTerminal(t.supervisor.callerGroup, t.pid)
	t.usesTerminal = t.usesTerminal || moved
	return moved
}

func (t *Tree) takeTerminal() bool {
	return t.usesTerminal && moveTerminal(t.pid, t.supervisor.callerGroup)
}

// moveTerminal makes process group to the terminal's foreground group and reports success. It does
// nothing unless the current foreground group is from or has no processes left.
func moveTerminal(from, to int) bool {
	tty, err := unix.Open("/dev/tty", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Close(tty) }()
	foreground, err := unix.IoctlGetInt(tty, unix.TIOCGPGRP)
	if err != nil || foreground != from && (foreground <= 1 || signalGroup(foreground, 0)) {
		return false
	}
	return unix.IoctlSetPointerInt(tty, unix.TIOCSPGRP, to) == nil
}
