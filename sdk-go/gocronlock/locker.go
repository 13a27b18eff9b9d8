// Package gocronlock provides a [gocron.Locker] and a [gocron.Elector], so that several schedulers run
// each job once. Both use a minimum hold (HF-28.1) to absorb the skew between the schedulers' clocks.
//
// gocron skips a run after any error, without logging it. This package therefore logs every error but
// contention to [slog.Default], because the run may then be skipped by all schedulers.
package gocronlock

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/go-co-op/gocron/v2"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// Locker takes a lock for each run of a job. It is safe for concurrent use.
type Locker struct {
	client *holdfast.Client
	prefix string
	opts   []holdfast.AcquireOption

	mu sync.Mutex
	// running has an entry for each job from Lock until Unlock, which is nil during the acquire. It
	// excludes a second run even after a loss, so that Handle never gives one run the lock of another.
	running map[string]*holdfast.Handle
}

var _ gocron.Locker = (*Locker)(nil)

// NewLocker returns a Locker whose locks are named prefix + "/" + [holdfast.EscapeSegment](job name).
//
// A lock stays taken until minHold after it was granted, even if the job ends sooner. Choose about half
// the job's interval: a scheduler that is later than that repeats the run, and runs that are due sooner are
// skipped on every scheduler. The options apply to each acquire, as in [holdfast.WithMaxHold].
// Wait limits are ignored.
func NewLocker(client *holdfast.Client, prefix string, minHold time.Duration, opts ...holdfast.AcquireOption) *Locker {
	return &Locker{client: client, prefix: prefix, opts: acquireOptions(minHold, opts), running: map[string]*holdfast.Handle{}}
}

// Lock acquires the job's lock without waiting. It returns [holdfast.ErrHeld] if the job is running, or
// has started within the minimum hold. Any other error, such as [holdfast.ErrSuspended] during a freeze,
// does not mean that another scheduler runs the job.
func (l *Locker) Lock(ctx context.Context, job string) (gocron.Lock, error) {
	name := l.prefix + "/" + holdfast.EscapeSegment(job)
	if !l.reserve(job) {
		return nil, &holdfast.Error{Reason: holdfast.ErrHeld, Message: name + ": the previous run has not ended"}
	}
	h, err := l.client.Lock(name).Acquire(ctx, l.opts...)
	if err == nil && h.Check() != nil { // lost on arrival
		err = errors.Join(h.Err(), h.Release(ctx))
	}
	if err != nil {
		l.forget(job)
		logSkip(ctx, name, err)
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running[job] = h
	return &jobLock{locker: l, job: job, handle: h}, nil
}

// Handle returns the lock of a job that is running, or nil. The job calls it to get its fencing token and to
// learn of a loss, which gocron does not notice. The job must not release the handle.
func (l *Locker) Handle(job string) *holdfast.Handle {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.running[job]
}

func (l *Locker) reserve(job string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, taken := l.running[job]; taken {
		return false
	}
	l.running[job] = nil
	return true
}

func (l *Locker) forget(job string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.running, job)
}

type jobLock struct {
	locker *Locker
	job    string
	handle *holdfast.Handle
	once   sync.Once
}

// Unlock releases the lock, and returns a [*holdfast.LostError] if it was lost while the job ran.
func (j *jobLock) Unlock(ctx context.Context) (err error) {
	j.once.Do(func() {
		lost := j.handle.Check()
		j.locker.forget(j.job)
		err = errors.Join(lost, j.handle.Release(ctx))
		if err != nil {
			slog.WarnContext(ctx, "the lock of a scheduled job did not end cleanly", "lock", j.handle.Name(), "error", err)
		}
	})
	return err
}

// acquireOptions never waits, because a waiter would repeat the job when the minimum hold ends.
func acquireOptions(minHold time.Duration, opts []holdfast.AcquireOption) []holdfast.AcquireOption {
	return slices.Concat(opts, []holdfast.AcquireOption{
		holdfast.WithMinHold(minHold), holdfast.WithWaitLimit(0), holdfast.InBackground(),
	})
}

// logSkip logs err, unless it is nil or was caused by contention or by the scheduler's shutdown.
func logSkip(ctx context.Context, name string, err error) {
	if err != nil && !errors.Is(err, holdfast.ErrHeld) && !errors.Is(ctx.Err(), context.Canceled) {
		slog.WarnContext(ctx, "skipped a scheduled job", "lock", name, "error", err)
	}
}
