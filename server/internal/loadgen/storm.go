package loadgen

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// storm is a load in which owners wait while they hold, so that there are deadlocks.
type storm struct {
	cs     *clients
	ns     *names
	window *window
	rec    *recorder
	ops    context.Context

	holders atomic.Int64 // so far
}

// runStorm has owners at work until the time is up. Wait returns when all have done, and adds to the report what only they know.
// If there is a check of events, it gets those of all names.
func runStorm(
	ctx context.Context, c Config, events func(*names) eventCheck, start func(*storm) (wait func(*Report)),
) (*Report, error) {
	cs, err := openClients(ctx, c)
	if err != nil {
		return nil, err
	}
	defer cs.close()
	ns, checks := newNames(c, &violations{}), map[string]eventCheck{}
	if events != nil {
		checks[ns.root] = events(ns)
	}
	watcher, err := watch(ctx, cs.observer, checks)
	if err != nil {
		return nil, err
	}
	defer watcher.stop()
	c.tell(Ready{Event: "open", Sessions: c.Clients, OpenSeconds: round3(cs.took.Seconds())})
	w := &window{from: time.Now().Add(lead + c.WarmUp)}
	w.until = w.from.Add(c.Duration)
	ops, giveUp := context.WithTimeout(context.WithoutCancel(ctx), lead+c.WarmUp+c.Duration+drainMost)
	defer giveUp()
	s := &storm{cs: cs, ns: ns, window: w, rec: newRecorder(w, c.Clients), ops: ops}
	wait := start(s)
	r := newReport(c)
	cpu := (&load{c: c, window: w, rec: s.rec}).watchTime(ctx, r)
	wait(r)
	r.Generator.measure(cpu)
	r.fill(s.rec.totals(), w)
	if events != nil {
		watcher.conclude(r, s.holders.Load(), ns.bad)
	}
	s.ns.leftHeld(r, cs.observer)
	r.judged(s.ns.bad)
	return r, nil
}

func (s *storm) goesOn() bool { return time.Now().Before(s.window.end()) }

// perSecond is the rate of what was counted in the window, which has passed.
func (s *storm) perSecond(n int64) float64 {
	return perSecond(n, s.window.end().Sub(s.window.from).Seconds())
}

// acquire acquires a name and counts that. To be the victim is no failure here.
func (s *storm) acquire(ctx context.Context, client int, name string, mode holdfast.Mode,
	opts ...holdfast.AcquireOption) (*holdfast.Handle, error) {
	began := time.Now()
	h, err := s.cs.all[client].Lock(name).Mode(mode).Acquire(ctx, opts...)
	switch {
	case err == nil:
		s.holders.Add(1)
		s.rec.of(client).done(acquire, client, began, time.Now())
	case !errors.Is(err, holdfast.ErrDeadlockVictim):
		s.rec.of(client).failed(err)
	}
	return h, err
}

func (s *storm) release(client int, h *holdfast.Handle) error {
	began := time.Now()
	if err := h.Release(s.ops); err != nil {
		s.rec.of(client).failed(err)
		return err
	}
	s.rec.of(client).done(release, client, began, time.Now())
	return nil
}
