package loadgen

import (
	"context"
	"errors"
	"sync"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

const (
	watchBegin = 10 * time.Second // for the first word of a stream
	catchUp    = 5 * time.Second  // for what is still under way at the end
)

// eventCheck judges the events of a name, and of those below it.
type eventCheck interface {
	event(holdfast.LockEvent)
	missed()     // some events
	told() int64 // so many grants
}

// watcher feeds the events of some names to their checks.
type watcher struct {
	cancel context.CancelFunc
	done   sync.WaitGroup

	mu     sync.Mutex
	checks map[string]eventCheck // by name
	gaps   int                   // times at which events were missed
}

// watch begins to watch the names; when it returns nothing that happens to them is missed.
func watch(ctx context.Context, client *holdfast.Client, checks map[string]eventCheck) (*watcher, error) {
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	w := &watcher{cancel: cancel, checks: checks}
	begun := make(chan struct{}, len(checks))
	for name := range checks {
		w.done.Go(func() { w.read(running, client, name, begun) })
	}
	late := time.NewTimer(watchBegin)
	defer late.Stop()
	for range checks {
		select {
		case <-begun:
		case <-ctx.Done():
			w.stop()
			return nil, ctx.Err()
		case <-late.C:
			w.stop()
			return nil, &holdfast.Error{Reason: holdfast.ReasonUnavailable, Message: "no events of locks came in time"}
		}
	}
	return w, nil
}

func (w *watcher) read(ctx context.Context, client *holdfast.Client, name string, begun chan<- struct{}) {
	check, first := w.checks[name], true
	for e, err := range client.WatchLocks(ctx, name) {
		if ctx.Err() != nil {
			return
		}
		if first && err == nil {
			first = false
			begun <- struct{}{}
		}
		w.mu.Lock()
		switch {
		case errors.Is(err, holdfast.ErrCompacted):
			w.gaps++
			check.missed()
		case err != nil:
			w.gaps++
		default:
			check.event(e)
		}
		w.mu.Unlock()
	}
}

// told is how many grants the events have told of.
func (w *watcher) told() (grants int64, gaps int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, check := range w.checks {
		grants += check.told()
	}
	return grants, w.gaps
}

// settle waits until the events tell of as many grants as holders had, since they come a little
// later, and says whether they did.
func (w *watcher) settle(holders int64) bool {
	for deadline := time.Now().Add(catchUp); ; time.Sleep(5 * time.Millisecond) {
		if grants, gaps := w.told(); grants >= holders || gaps > 0 {
			return true
		}
		if time.Now().After(deadline) {
			return false
		}
	}
}

// conclude compares the grants that the events tell of with those that holders have had, and gives their number.
func (w *watcher) conclude(r *Report, holders int64, bad *violations) (grants int64) {
	settled := w.settle(holders)
	grants, r.Checks.FIFOGaps = w.told()
	switch {
	case settled:
	case r.clean():
		bad.add("the events told of %d grants, and there were %d holders", grants, holders)
	default: // a service that fails may not tell in time
		r.Checks.FIFOGaps++
	}
	return grants
}

func (w *watcher) stop() {
	w.cancel()
	w.done.Wait()
}
