package supervise

import (
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"syscall"
)

// Supervisor is the supervisor process's connection to its wrapper. The zero value has no wrapper.
type Supervisor struct {
	// Signals delivers the signals meant for the command. SIGKILL means that the wrapper has died.
	Signals <-chan os.Signal

	socket      *os.File
	callerGroup int
}

// IsSupervisor reports whether Wrap started this process.
func IsSupervisor() bool {
	_, set := os.LookupEnv(socketEnv)
	return set
}

// Attach connects a process that Wrap started to its wrapper.
func Attach() (*Supervisor, error) {
	fd, err := strconv.Atoi(os.Getenv(socketEnv))
	if err != nil {
		return nil, fmt.Errorf("%s is internal and must not be set: %w", socketEnv, err)
	}
	syscall.CloseOnExec(fd)
	if err := os.Unsetenv(socketEnv); err != nil {
		return nil, err
	}
	signals := make(chan os.Signal, 16)
	notifyForwarded(signals)
	discard(syscall.SIGPIPE)       // a closed stderr must not end the lock holder
	signal.Ignore(syscall.SIGTTOU) // the supervisor uses the terminal from a background group
	s := &Supervisor{Signals: signals, socket: os.NewFile(uintptr(fd), "wrapper")}
	s.callerGroup, _ = syscall.Getpgid(os.Getppid()) // fails only if the wrapper has died
	go func() {
		for m := range receive(s.socket) {
			signals <- m.Signal
		}
		signals <- syscall.SIGKILL
	}()
	return s, nil
}

// Done notifies the wrapper that it need not kill the workers when this process exits. Do not defer
// it, because the workers must be killed after a panic.
func (s *Supervisor) Done() { send(s.socket, message{Done: true}) }

// signalCaller sends sig to the caller's process group, which includes the wrapper.
func (s *Supervisor) signalCaller(sig syscall.Signal) { send(s.socket, message{Signal: sig}) }
