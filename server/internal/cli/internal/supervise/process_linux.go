package supervise

import (
	"errors"
	"os"
	"runtime"
	"slices"
	"syscall"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// adoptOrphans makes this process a subreaper, so that no worker can leave its tree.
// User-mode emulators reject the call with EINVAL; only the command's group is tracked there.
func adoptOrphans() error {
	err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
	if errors.Is(err, unix.EINVAL) {
		return nil
	}
	return os.NewSyscallError("prctl(PR_SET_CHILD_SUBREAPER)", err)
}

// descendants lists the processes below this one, parents first, without the subtrees of except.
func descendants(except []process) []process {
	if self, err := procfs.Self(); err != nil || self.PID != os.Getpid() {
		return nil // /proc is missing or belongs to another PID namespace
	}
	all, _ := procfs.AllProcs()
	children := map[int][]process{}
	for _, p := range all {
		stat, err := p.Stat()
		if err == nil && !slices.ContainsFunc(except, func(e process) bool { return e.pid == p.PID }) {
			children[stat.PPID] = append(children[stat.PPID], process{pid: p.PID, parent: stat.PPID, group: stat.PGRP})
		}
	}
	found := []process{{pid: os.Getpid()}}
	for i := 0; i < len(found); i++ {
		found = append(found, children[found[i].pid]...)
		delete(children, found[i].pid) // the scan is not atomic, so PID reuse could form a cycle
	}
	return found[1:]
}

// commandAttr pins the calling goroutine to its thread, because Pdeathsig fires when that thread exits.
func commandAttr() *syscall.SysProcAttr {
	runtime.LockOSThread()
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// killGroupOnExit has the kernel kill a process group when this process exits, unless cancel is
// called first. It is a best-effort backstop for a SIGKILL that hits wrapper and supervisor together.
//
// Both ends of a pipe are set up for signal-driven I/O, with SIGKILL as the signal and the group as
// its recipient (fcntl(2)). Whichever end the kernel closes first triggers the other.
func killGroupOnExit(group int) (cancel func()) {
	var pipe [2]int
	if unix.Pipe2(pipe[:], unix.O_CLOEXEC) != nil {
		return func() {}
	}
	set := func(command, value int) {
		for _, fd := range pipe {
			_, _ = unix.FcntlInt(uintptr(fd), command, value)
		}
	}
	set(unix.F_SETOWN, -group)
	set(unix.F_SETSIG, int(unix.SIGKILL))
	set(unix.F_SETFL, unix.O_ASYNC)
	return func() {
		set(unix.F_SETFL, 0)
		_, _ = unix.Close(pipe[0]), unix.Close(pipe[1])
	}
}
