package supervise

import (
	"errors"
	"os"
	"os/signal"
	"syscall"
)

const signalExitBase = 128

type process struct{ pid, parent, group int }

// ExitCode returns a wait status as a shell reports it: the exit code, or 128 plus the signal.
func ExitCode(status syscall.WaitStatus) int {
	if status.Signaled() {
		return signalExitBase + int(status.Signal())
	}
	return status.ExitStatus()
}

// Terminates reports whether sig asks a process to exit.
func Terminates(sig os.Signal) bool {
	return sig == syscall.SIGINT || sig == syscall.SIGTERM || sig == syscall.SIGQUIT || sig == syscall.SIGHUP
}

// ended reports whether the process has terminated. It avoids WaitStatus.Stopped, which is false
// for SIGSTOP on macOS.
func ended(status syscall.WaitStatus) bool { return status.Exited() || status.Signaled() }

// notifyForwarded subscribes to the signals that are forwarded to the command. If the caller
// ignores HUP (nohup) or INT (a script's background job), the command inherits that.
func notifyForwarded(c chan<- os.Signal) {
	for _, sig := range []os.Signal{
		syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM,
		syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGALRM, syscall.SIGWINCH,
	} {
		if !signal.Ignored(sig) {
			signal.Notify(c, sig)
		}
	}
}

// discard catches sig and drops it. Unlike signal.Ignore, children do not inherit this.
func discard(sig os.Signal) { signal.Notify(make(chan os.Signal, 1), sig) }

// signalGroup signals a process group and reports whether it exists.
func signalGroup(group int, sig syscall.Signal) bool {
	// kill(2) reads 0 as the sender's group and -1 as every process.
	return group > 1 && !errors.Is(syscall.Kill(-group, sig), syscall.ESRCH)
}

// reap calls changed for each child that has exited or stopped, and reports whether children remain.
func reap(changed func(pid int, status syscall.WaitStatus)) bool {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG|syscall.WUNTRACED, nil)
		if pid <= 0 {
			return !errors.Is(err, syscall.ECHILD)
		}
		changed(pid, status)
	}
}

// killDescendants sends SIGKILL to all descendants outside the subtrees of except, and reports
// whether it found any. Call it repeatedly to catch processes forked during the scan.
func killDescendants(except []process) bool {
	found := descendants(except)
	for _, p := range found {
		_ = syscall.Kill(p.pid, syscall.SIGKILL)
	}
	return len(found) > 0
}
