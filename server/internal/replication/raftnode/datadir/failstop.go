package datadir

import (
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
)

// FailStop stops the node at the first unrecoverable error (HF-10.4). hashicorp/raft would carry
// on: a leader that cannot write can be reelected, and a follower loses track of what it truncated.
// A FailStop is safe for concurrent use.
type FailStop struct {
	dir     *Dir
	log     *slog.Logger
	onFatal func(error)

	armed   atomic.Bool // see Arm
	closing atomic.Bool // see BeginClose
	once    sync.Once
	err     atomic.Pointer[error]
	failed  chan struct{} // closed at the first failure
}

// NewFailStop returns an unarmed FailStop. onFatal is called at most once.
func NewFailStop(dir *Dir, log *slog.Logger, onFatal func(error)) *FailStop {
	return &FailStop{dir: dir, log: log, onFatal: onFatal, failed: make(chan struct{})}
}

// Arm ends the startup phase, in which Check and Report only return their argument.
func (f *FailStop) Arm() { f.armed.Store(true) }

// Armed reports whether Arm has been called.
func (f *FailStop) Armed() bool { return f.armed.Load() }

// BeginClose makes Check and Report stop recording errors, which are expected while files close.
func (f *FailStop) BeginClose() { f.closing.Store(true) }

// Failed returns a channel that is closed at the first fatal error.
func (f *FailStop) Failed() <-chan struct{} { return f.failed }

// Err returns the first fatal error, or nil.
func (f *FailStop) Err() error {
	if e := f.err.Load(); e != nil {
		return *e
	}
	return nil
}

// Fatal stops the node, and marks the directory if IsCorruption(err). After other errors, such as a
// full disk, the node can restart once the cause is fixed.
func (f *FailStop) Fatal(err error) {
	f.once.Do(func() {
		f.err.Store(&err)
		if IsCorruption(err) {
			if merr := f.dir.markCorrupt(err); merr != nil {
				f.log.Error("failed to mark the data directory as corrupt", "error", merr)
			}
		}
		f.log.Error("stopping after a fatal error", "reason", err)
		close(f.failed)
		f.onFatal(err)
	})
}

// Check returns err if it is nil or f is not armed. Otherwise it stops the node and terminates the
// calling goroutine with runtime.Goexit, so that Raft cannot continue after the error.
func (f *FailStop) Check(err error) error {
	if err == nil || !f.armed.Load() {
		return err
	}
	_ = f.Report(err)
	runtime.Goexit()
	return err
}

// Report is like Check, but always returns. Use it where the caller aborts on the error.
func (f *FailStop) Report(err error) error {
	if err != nil && f.armed.Load() && !f.closing.Load() {
		f.Fatal(err)
	}
	return err
}
