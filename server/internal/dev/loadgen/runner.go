package loadgen

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

const (
	leadTime       = 20 * time.Millisecond // between building the schedule and the first arrival
	drainTimeout   = 30 * time.Second      // wait for in-flight operations after the run
	backlogTimeout = 2 * time.Second       // wait for overdue arrivals to start after the run
	errorBackoff   = 10 * time.Millisecond // keeps workers from spinning while the cluster is down

	// An open-loop run that crosses either threshold is reported as saturated.
	maxStartDelay   = 5 * time.Millisecond // at the 99th percentile
	minRateFraction = 0.99                 // achieved rate divided by target rate
)

// worker performs one acquire and release at a time.
type worker struct {
	client  int
	checker *lockChecker
	acquire func(context.Context) (handle, error)
}

// runner drives workers in a closed or open loop until the measurement window ends.
type runner struct {
	config     Config
	window     *window
	rec        *recorder
	violations *violationLog
	newWorker  func(client, number int) *worker

	opCtx      context.Context // passed to acquires and releases
	abort      func()          // fails all in-flight operations
	aborted    atomic.Bool
	running    sync.WaitGroup
	arrivals   []*arrivalQueue // one per client; open loop only
	unfinished atomic.Int64
}

func newRunner(ctx context.Context, c Config, violations *violationLog, newWorker func(client, number int) *worker) *runner {
	begin := time.Now().Add(leadTime)
	w := &window{from: begin.Add(c.WarmUp)}
	w.until = w.from.Add(c.Duration)
	rn := &runner{config: c, window: w, rec: newRecorder(w, c.Clients), violations: violations, newWorker: newWorker}
	rn.opCtx, rn.abort = context.WithCancel(context.WithoutCancel(ctx))
	return rn
}

// run generates the load and returns a report without the scenario-specific fields.
func (rn *runner) run(ctx context.Context) *Report {
	r := newReport(rn.config)
	begin := rn.window.from.Add(-rn.config.WarmUp)
	stop := make(chan struct{})
	var scheduler sync.WaitGroup
	if rn.config.Rate > 0 {
		plan := newSchedule(begin, rn.config.Rate, rn.config.Clients, rn.config.WarmUp+rn.config.Duration)
		for i := range rn.config.Clients {
			rn.arrivals = append(rn.arrivals, newArrivalQueue(i, plan))
		}
		scheduler.Go(func() { rn.dispatch(plan, stop) })
	} else {
		scheduler.Go(func() { rn.rampUp(begin, stop) })
	}
	cpu := rn.sampleWindow(ctx, r)
	close(stop)
	scheduler.Wait()
	rn.drain(r)
	r.Generator.measure(cpu)
	r.setTotals(rn.rec.totals(), rn.window)
	if rn.rec.timeline != nil {
		r.Failover = rn.rec.timeline.report(rn.window.end())
	}
	r.Unfinished = rn.unfinished.Load()
	if rn.config.Rate > 0 {
		r.checkSaturation()
	}
	return r
}

// rampUp starts closed-loop workers gradually over the first half of the warm-up. Workers that
// start together stay synchronized and reach the server in bursts.
func (rn *runner) rampUp(begin time.Time, stop <-chan struct{}) {
	ticks := time.NewTicker(tick)
	defer ticks.Stop()
	total := rn.config.Clients * rn.config.Outstanding
	for started := 0; started < total; {
		select {
		case <-stop:
			return
		case <-ticks.C:
		}
		due := total
		if since, rampTime := time.Since(begin), rn.config.WarmUp/2; since < rampTime {
			due = int(float64(total) * max(0, since.Seconds()) / rampTime.Seconds())
		}
		for ; started < due; started++ {
			client, number := started%rn.config.Clients, started/rn.config.Clients
			rn.running.Go(func() { rn.runClosedLoop(rn.newWorker(client, number)) })
		}
	}
}

// runClosedLoop runs w back to back until the window ends.
func (rn *runner) runClosedLoop(w *worker) {
	for now := time.Now(); now.Before(rn.window.end()); {
		now = rn.acquireAndRelease(w, now)
	}
}

// runOpenLoop runs w once for each arrival that it takes from a.
func (rn *runner) runOpenLoop(w *worker, a *arrivalQueue) {
	for {
		intended, ok := a.next()
		if !ok {
			return
		}
		rn.rec.shardFor(w.client).recordStart(intended, time.Now())
		rn.acquireAndRelease(w, intended)
	}
}

// acquireAndRelease performs one iteration and returns its end time. Acquire latency is measured
// from the intended start, and release latency from the grant.
func (rn *runner) acquireAndRelease(w *worker, intended time.Time) (ended time.Time) {
	s := rn.rec.shardFor(w.client)
	h, err := w.acquire(rn.opCtx)
	if err != nil {
		rn.handleError(s, err)
		return time.Now()
	}
	grantedAt := time.Now()
	w.checker.granted(h)
	s.recordSuccess(opAcquire, w.client, intended, grantedAt)
	if err := h.Check(); err != nil {
		s.recordLost()
		s.recordError(err)
	}
	w.checker.releasing(h)
	if err := h.Release(rn.opCtx); err != nil {
		rn.handleError(s, err)
		return time.Now()
	}
	ended = time.Now()
	s.recordSuccess(opRelease, w.client, grantedAt, ended)
	return ended
}

// handleError records a failure and backs off. Operations aborted by drain count as unfinished
// instead.
func (rn *runner) handleError(s *shard, err error) {
	if rn.aborted.Load() {
		rn.unfinished.Add(1)
		return
	}
	s.recordError(err)
	time.Sleep(errorBackoff)
}

// dispatch offers arrivals to idle workers as they become due, and starts more workers when needed,
// until stop is closed.
func (rn *runner) dispatch(plan schedule, stop <-chan struct{}) {
	ticks := time.NewTicker(tick)
	defer ticks.Stop()
	number := make([]int, rn.config.Clients) // index of each client's next worker
	for offered := int64(0); ; {
		select {
		case <-stop:
			return
		case <-ticks.C:
		}
		due := min(plan.dueAt(time.Now()), plan.total)
		for i := max(offered, due-int64(rn.config.Clients)); i < due; i++ {
			client := int(i % int64(rn.config.Clients))
			a := rn.arrivals[client]
			for range a.offer(due, rn.config.Outstanding) {
				w := rn.newWorker(client, number[client])
				number[client]++
				rn.running.Go(func() { rn.runOpenLoop(w, a) })
			}
		}
		offered = due
	}
}

// sampleWindow appends to r.Series every second until the window ends or ctx is done. It returns
// the CPU time that this process used during the window.
func (rn *runner) sampleWindow(ctx context.Context, r *Report) (cpu time.Duration) {
	if !sleepUntil(ctx, rn.window.from) {
		rn.window.truncate(time.Now())
		return 0
	}
	before := cpuTime()
	for number := 1; ; number++ {
		next := rn.window.from.Add(time.Duration(number) * time.Second)
		last := !next.Before(rn.window.until)
		if last {
			next = rn.window.until
		}
		if !sleepUntil(ctx, next) {
			rn.window.truncate(time.Now())
			last = true
		}
		s := rn.rec.takeSample().report(number)
		r.Series = append(r.Series, s)
		if rn.config.Progress != nil {
			rn.config.Progress(s)
		}
		if last {
			return cpuTime() - before
		}
	}
}

// drain waits for the workers to finish. It drops overdue arrivals after backlogTimeout, and aborts
// in-flight operations after a further drainTimeout.
func (rn *runner) drain(r *Report) {
	for _, a := range rn.arrivals {
		a.finish(false)
	}
	ended := make(chan struct{})
	go func() {
		rn.running.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(backlogTimeout):
		for _, a := range rn.arrivals {
			r.NotStarted += a.finish(true)
		}
	}
	select {
	case <-ended:
	case <-time.After(drainTimeout):
		rn.aborted.Store(true)
		rn.abort()
		<-ended
	}
	for _, a := range rn.arrivals {
		r.MaxBacklog += a.maxBacklog
	}
}

// checkSaturation marks an open-loop run as saturated if it did not sustain the target rate.
func (r *Report) checkSaturation() {
	if r.PerSecond < minRateFraction*r.TargetRate {
		r.SaturationReasons = append(r.SaturationReasons,
			fmt.Sprintf("%.0f of %.0f operations/s were completed", r.PerSecond, r.TargetRate))
	}
	if r.NotStarted > 0 {
		r.SaturationReasons = append(r.SaturationReasons,
			fmt.Sprintf("%d scheduled operations never started and are excluded from the percentiles", r.NotStarted))
	}
	if p99 := time.Duration(r.StartDelay.P99) * time.Microsecond; p99 > maxStartDelay {
		r.SaturationReasons = append(r.SaturationReasons,
			fmt.Sprintf("p99 start delay is %v: the load generator is short of CPU or workers", p99))
	}
	r.Saturated = len(r.SaturationReasons) > 0
}

// sleepUntil sleeps until at. It returns false if ctx is done first.
func sleepUntil(ctx context.Context, at time.Time) bool {
	select {
	case <-time.After(time.Until(at)):
		return true
	case <-ctx.Done():
		return false
	}
}
