package loadgen

import (
	"context"
	"errors"
	"sync"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

const (
	watchStartTimeout = 10 * time.Second // wait for a stream's first message
	catchUpTimeout    = 5 * time.Second  // wait for trailing events and releases after the run
)

// watcher streams lock events to their checkers.
type watcher struct {
	cancel context.CancelFunc
	done   sync.WaitGroup

	mu       sync.Mutex
	checkers map[string]*fifoChecker // keyed by lock name
	gaps     int                     // number of times events were missed
}

// startWatcher opens one stream per checker and returns once all streams are established.
func startWatcher(ctx context.Context, client *holdfast.Client, checkers map[string]*fifoChecker) (*watcher, error) {
	watchCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	w := &watcher{cancel: cancel, checkers: checkers}
	established := make(chan struct{}, len(checkers))
	for name := range checkers {
		w.done.Go(func() { w.read(watchCtx, client, name, established) })
	}
	timeout := time.After(watchStartTimeout)
	for range checkers {
		select {
		case <-established:
		case <-ctx.Done():
			w.stop()
			return nil, ctx.Err()
		case <-timeout:
			w.stop()
			return nil, &holdfast.Error{Reason: holdfast.ErrUnavailable, Message: "timed out starting the lock watch"}
		}
	}
	return w, nil
}

func (w *watcher) read(ctx context.Context, client *holdfast.Client, name string, established chan<- struct{}) {
	checker, first := w.checkers[name], true
	for e, err := range client.WatchLocks(ctx, name) {
		if ctx.Err() != nil {
			return
		}
		if first && err == nil {
			first = false
			established <- struct{}{}
		}
		w.mu.Lock()
		switch {
		case errors.Is(err, holdfast.ErrCompacted):
			w.gaps++
			checker.handleGap()
		case err != nil:
			w.gaps++
		default:
			checker.observe(e)
		}
		w.mu.Unlock()
	}
}

// counts returns the number of grant events and stream gaps so far.
func (w *watcher) counts() (grants int64, gaps int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, checker := range w.checkers {
		grants += checker.grants
	}
	return grants, w.gaps
}

// catchUp waits until the streams have delivered an event for each of the acquired grants. It
// returns false on timeout. After a gap the counts cannot match, so it returns true.
func (w *watcher) catchUp(acquired int64) bool {
	for deadline := time.Now().Add(catchUpTimeout); ; time.Sleep(5 * time.Millisecond) {
		if grants, gaps := w.counts(); grants >= acquired || gaps > 0 {
			return true
		}
		if time.Now().After(deadline) {
			return false
		}
	}
}

// verifyGrantCount checks that every acquired grant produced an event, and returns the event count.
func (w *watcher) verifyGrantCount(r *Report, acquired int64, violations *violationLog) (grants int64) {
	caughtUp := w.catchUp(acquired)
	grants, r.Checks.FIFOGaps = w.counts()
	switch {
	case caughtUp:
	case r.errorFree():
		violations.add("observed %d grant events for %d successful acquires", grants, acquired)
	default: // a failing cluster may deliver events late
		r.Checks.FIFOGaps++
	}
	return grants
}

func (w *watcher) stop() {
	w.cancel()
	w.done.Wait()
}
