package dial

import "runtime"

// Suspend keeps the process's dials queued until the returned function is called.
func Suspend() (resume func()) {
	for { // the previous round may still be ending
		processPacer.mu.Lock()
		running := processPacer.running
		processPacer.running = true
		processPacer.mu.Unlock()
		if !running {
			return func() { processPacer.run(runtime.Gosched) }
		}
	}
}

// Waiting returns the number of queued dials.
func Waiting() int {
	processPacer.mu.Lock()
	defer processPacer.mu.Unlock()
	return len(processPacer.waiters)
}
