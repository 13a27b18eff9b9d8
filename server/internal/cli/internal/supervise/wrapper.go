// Package supervise runs a command so that neither it nor its descendants (its workers) outlive
// the lock that protects them. There are three process groups:
//
//	wrapper            started by the caller, in the caller's group; relays signals (Wrap)
//	└─ supervisor      holds the lock and adopts orphaned workers (Attach)
//	   └─ command      and its workers (Tree)
//
// If the wrapper or the supervisor dies, the other one kills the workers. Both reap every child
// of their process, so a program that uses this package cannot wait for children of its own.
package supervise

import (
	"encoding/json"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"
)

// socketEnv marks a process as the supervisor and names the descriptor of its socket to the wrapper.
const socketEnv = "HOLDFAST_SUPERVISOR_FD"

// message is the unit of the protocol between wrapper and supervisor. One field is set.
type message struct {
	Signal syscall.Signal // from the wrapper: a signal it received; to the wrapper: a signal for the caller's group
	Group  int            // the command has started in this process group
	Done   bool           // the supervisor is exiting normally
}

// send ignores errors: the reading side of the socket reports the death of the peer.
func send(socket *os.File, m message) { _ = json.NewEncoder(socket).Encode(m) }

// receive returns the peer's messages. The channel is closed when the peer has exited.
func receive(socket *os.File) <-chan message {
	messages := make(chan message)
	go func() {
		defer close(messages)
		for decoder := json.NewDecoder(socket); ; {
			var m message
			if decoder.Decode(&m) != nil {
				return
			}
			messages <- m
		}
	}()
	return messages
}

// Wrap runs this program again, with the same arguments, as the supervisor, and returns its exit
// code. It returns an error if the supervisor could not start, or died and its workers were killed.
//
// If an INT, TERM or HUP sent to this process ended the command, Wrap does not return but dies of
// that signal. Bash leaves a loop on Ctrl-C only if its child does so.
func Wrap() (int, error) {
	if err := adoptOrphans(); err != nil {
		return 0, err
	}
	signals := make(chan os.Signal, 16)
	notifyForwarded(signals)
	signal.Notify(signals, syscall.SIGTSTP, syscall.SIGCONT)
	w := &wrapper{received: map[syscall.Signal]bool{}}
	if reap(func(int, syscall.WaitStatus) {}) {
		w.unrelated = descendants(nil)
	}
	if err := w.startSupervisor(); err != nil {
		return 0, fmt.Errorf("start the supervisor process: %w", err)
	}
	code := ExitCode(w.relay(signals))
	if !w.done {
		w.killWorkers()
		return 0, fmt.Errorf("the supervisor process died with status %d, so the command was killed", code)
	}
	// The Go runtime restores the default action only for INT, TERM and HUP.
	if sig := syscall.Signal(code - signalExitBase); w.received[sig] && Terminates(sig) && sig != syscall.SIGQUIT {
		signal.Reset(sig)
		_ = syscall.Kill(os.Getpid(), sig)
		time.Sleep(time.Second) // another thread may handle the signal
	}
	return code, nil
}

type wrapper struct {
	supervisor int // PID
	socket     *os.File
	group      int       // the command's process group; 0 until it has started
	unrelated  []process // children inherited across exec, as in `logger & exec holdfast lock ...`
	received   map[syscall.Signal]bool
	done       bool
}

func (w *wrapper) startSupervisor() error {
	executable, err := os.Executable()
	if err != nil {
		return err
	}
	// The socket is inherited under its own number. Moving it to 3 would overwrite a descriptor
	// that the caller may have opened for the command.
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return err
	}
	defer func() { _ = syscall.Close(fds[1]) }()
	syscall.CloseOnExec(fds[0])
	w.socket = os.NewFile(uintptr(fds[0]), "supervisor")
	w.supervisor, err = syscall.ForkExec(executable, os.Args, &syscall.ProcAttr{
		Env:   append(os.Environ(), socketEnv+"="+strconv.Itoa(fds[1])),
		Files: []uintptr{0, 1, 2},
		Sys:   &syscall.SysProcAttr{Setpgid: true},
	})
	return err
}

// relay passes signals in both directions until the supervisor has exited.
func (w *wrapper) relay(signals <-chan os.Signal) syscall.WaitStatus {
	exited := make(chan syscall.WaitStatus, 1)
	go func() { exited <- w.wait() }()
	for messages := receive(w.socket); ; {
		select {
		case s := <-signals:
			sig := s.(syscall.Signal)
			w.received[sig] = true
			send(w.socket, message{Signal: sig})
			if sig == syscall.SIGTSTP {
				_ = syscall.Kill(os.Getpid(), syscall.SIGSTOP)
			}
		case m, open := <-messages:
			switch {
			case !open:
				return <-exited
			case m.Done:
				w.done = true
			case m.Group != 0:
				w.group = m.Group
			default:
				w.received[m.Signal] = true
				_ = syscall.Kill(0, m.Signal)
			}
		}
	}
}

// wait waits for the supervisor to exit. It resumes a stopped supervisor, which would otherwise
// let the lock expire while the command runs.
func (w *wrapper) wait() syscall.WaitStatus {
	for {
		var status syscall.WaitStatus
		if pid, _ := syscall.Wait4(-1, &status, syscall.WUNTRACED, nil); pid != w.supervisor {
			continue // interrupted, or an unrelated child
		}
		if ended(status) {
			return status
		}
		_ = syscall.Kill(w.supervisor, syscall.SIGCONT)
	}
}

// killWorkers kills the processes that a dead supervisor left behind and waits until they are gone.
func (w *wrapper) killWorkers() {
	signalGroup(w.group, syscall.SIGKILL)
	for killDescendants(w.unrelated) {
		time.Sleep(10 * time.Millisecond)
		reap(func(int, syscall.WaitStatus) {})
	}
	signal.Ignore(syscall.SIGTTOU)
	moveTerminal(w.group, syscall.Getpgrp())
}
