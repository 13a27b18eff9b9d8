package proc

import (
	"os/exec"
	"runtime"
	"sync"
)

// starter launches all processes from one goroutine that is locked to its OS thread. Pdeathsig
// fires when the parent thread exits, so that thread must live as long as the runner.
var starter struct {
	once     sync.Once
	requests chan request
}

type request struct {
	cmd  *exec.Cmd
	done chan error
}

func start(cmd *exec.Cmd) error {
	starter.once.Do(func() {
		starter.requests = make(chan request)
		go func() {
			runtime.LockOSThread()
			for r := range starter.requests {
				err := r.cmd.Start()
				closeChildPipes(r.cmd)
				r.done <- err
			}
		}()
	})
	r := request{cmd: cmd, done: make(chan error)}
	starter.requests <- r
	return <-r.done
}

// closeChildPipes closes the parent's copies of the pipe ends that the child inherited.
func closeChildPipes(cmd *exec.Cmd) {
	for _, end := range []any{cmd.Stdin, cmd.Stdout} {
		if f, ok := end.(interface{ Close() error }); ok {
			_ = f.Close()
		}
	}
}
