// Package overload decides which work a node defers or refuses while requests wait too long for its CPU or
// its log (HF-10.10).
//
// The only input is the current queueing delay. As it grows, the node does the following, in order:
//
//  1. It asks clients to pause before their next acquire. This costs nothing, because the request to
//     pause is part of a response.
//  2. It refuses new sessions, which would add renewals that cannot be refused. It also does so while the
//     pauses are long, because the renewals and heartbeats of more clients would leave no time for work.
//  3. It refuses acquires and reads.
//
// Pauses end one after another, at the rate at which the node has been completing work. For example, 1,800
// clients that never pause share a node that completes 600 acquires a second. About 60 of them are active
// at a time, and the others pause for 2.9 s. Each one that returns lengthens the queue, so that another is
// told to pause.
//
// A principal experiences the delay in proportion to its load. One that sends a tenth as much as the
// busiest is affected only at ten times the delay.
package overload

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// Queueing delays at which each measure starts.
const (
	PauseDelay   = 50 * time.Millisecond
	SessionDelay = 150 * time.Millisecond
	workDelay    = 300 * time.Millisecond
)

const (
	// maxPause keeps a paused client from needing a renewal at the default TTL: with the SDKs' jitter of
	// 25%, the pause ends within the shortest renewal interval of 9s.
	maxPause = 7 * time.Second
	// fullPause is the length of a principal's pauses from which it gets no further sessions.
	fullPause = 4 * time.Second
	// maxSessionRetry is longer, because a client without a session has nothing to lose.
	maxSessionRetry = 40 * time.Second
	minRetry        = 100 * time.Millisecond
	// minRate, in calls per second, spaces the pauses of a principal that has completed almost nothing.
	minRate = 200
	// sessionTurns spaces the return of refused sessions. A new client costs as much as several acquires.
	sessionTurns = 4

	// callCost is the cost of receiving a call, in operations.
	callCost = 16
	// All averages decay exponentially, in steps of tick, with the time constant window.
	window = time.Second
	tick   = 100 * time.Millisecond
	// reportWindow is the time constant of the figures in Status.
	reportWindow = 15 * time.Second

	// maxPrincipals bounds the work of a tick. Further principals share the entry of the anonymous one.
	maxPrincipals = 4096
)

// Controller tracks the load on one node. It is safe for concurrent use.
type Controller struct {
	delay func() time.Duration

	mu         sync.Mutex
	lastTick   time.Time
	peakDelay  time.Duration // since lastTick
	meanDelay  float64       // of the peaks, in nanoseconds
	limited    bool          // a call was paused or refused since lastTick
	overloaded float64       // the share of recent ticks in which that happened
	ownPeak    time.Duration // like peakDelay, without the delays of other nodes
	ownDelay   float64       // the mean of ownPeak over reportWindow, in nanoseconds
	principals map[string]*principal
	maxLoad    float64 // of any principal
	counts     Counts
}

type principal struct {
	load     float64 // cost of its calls per second, admitted or not
	reported float64 // the same over reportWindow
	rate     float64 // admitted calls with new work, per second
	// The times at which the last client that was told to wait will return.
	work, sessions time.Time
}

// Counts are the totals of a Controller's decisions, in calls.
type Counts struct{ Paused, RefusedSessions, RefusedAcquires, RefusedReads uint64 }

// New returns a Controller. delay returns the time that requests currently spend in the node's queues. It
// is called for each request, without any mutex held.
func New(delay func() time.Duration) *Controller {
	return &Controller{delay: delay, lastTick: time.Now(), principals: map[string]*principal{}}
}

// Delay returns the node's current queueing delay, and records it for Status. A node that only forwards
// calls never begins one.
func (c *Controller) Delay() time.Duration {
	delay, now := c.delay(), time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance(now)
	c.ownPeak = max(c.ownPeak, delay)
	return delay
}

// Call is the Controller's view of one call. It is not safe for concurrent use.
type Call struct {
	controller *Controller
	principal  *principal
	delay      time.Duration // as the principal experiences it
	full       bool          // the principal's pauses have reached fullPause
	refusal    *v1.Error
}

// Begin counts a call with the given number of operations against its principal. upstream is the queueing
// delay of the node that forwarded the call, or 0.
func (c *Controller) Begin(name string, operations int, upstream time.Duration) *Call {
	own, now := c.delay(), time.Now()
	delay := max(own, upstream)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance(now)
	c.ownPeak = max(c.ownPeak, own)
	p := c.principals[name]
	if p == nil && len(c.principals) >= maxPrincipals {
		name, p = "", c.principals[""]
	}
	if p == nil {
		p = &principal{}
		c.principals[name] = p
	}
	cost := float64(callCost + operations)
	p.load += cost / window.Seconds()
	p.reported += cost / reportWindow.Seconds()
	c.maxLoad, c.peakDelay = max(c.maxLoad, p.load), max(c.peakDelay, delay)
	// The mean keeps a single burst or a pause of the process from counting as overload.
	standing := min(float64(delay), 2*c.meanDelay)
	full := p.work.Sub(now) >= fullPause
	return &Call{controller: c, principal: p, full: full, delay: time.Duration(standing * p.load / c.maxLoad)}
}

// Count adds work that costs as much as n small calls, which is at least 1, to the load of a principal.
func (c *Controller) Count(name string, n int) { c.Begin(name, (n-1)*callCost, 0) }

// advance decays the averages. It requires c.mu.
func (c *Controller) advance(now time.Time) {
	elapsed := now.Sub(c.lastTick)
	if elapsed < tick {
		return
	}
	decay := math.Exp(-elapsed.Seconds() / window.Seconds())
	slowDecay := math.Exp(-elapsed.Seconds() / reportWindow.Seconds())
	// What was observed counts for at most two ticks. The node was idle or paused for the rest, during
	// which the observation has decayed too.
	observed := min(elapsed, 2*tick).Seconds()
	observed *= math.Exp((observed - elapsed.Seconds()) / window.Seconds())
	c.meanDelay = c.meanDelay*decay + float64(c.peakDelay)*observed/window.Seconds()
	c.ownDelay, c.ownPeak = c.ownDelay*slowDecay+float64(c.ownPeak)*observed/reportWindow.Seconds(), 0
	c.overloaded *= slowDecay
	if c.limited {
		c.overloaded += observed / reportWindow.Seconds()
	}
	c.lastTick, c.peakDelay, c.limited, c.maxLoad = now, 0, false, c.maxLoad*decay
	maps.DeleteFunc(c.principals, func(_ string, p *principal) bool {
		p.load, p.rate, p.reported = p.load*decay, p.rate*decay, p.reported*slowDecay
		return p.reported < 1
	})
}

// Refuses reports whether any Refuse method may return an error for this call.
func (c *Call) Refuses() bool { return c.delay >= SessionDelay || c.full }

// RefuseSession returns RATE_LIMITED if the call may not open a session, and otherwise nil.
func (c *Call) RefuseSession() *v1.Error {
	return c.refuse(c.Refuses(), &c.principal.sessions, sessionTurns, maxSessionRetry, &c.controller.counts.RefusedSessions)
}

// RefuseWork returns RATE_LIMITED if the call may contain only renewals and releases, and otherwise nil.
func (c *Call) RefuseWork() *v1.Error {
	return c.refuse(c.delay >= workDelay, &c.principal.work, 1, maxPause, &c.controller.counts.RefusedAcquires)
}

// RefuseRead returns RATE_LIMITED if the call may not read, and otherwise nil.
func (c *Call) RefuseRead() *v1.Error {
	return c.refuse(c.delay >= workDelay, &c.principal.work, 1, maxPause, &c.controller.counts.RefusedReads)
}

func (c *Call) refuse(refused bool, last *time.Time, turns int, limit time.Duration, count *uint64) *v1.Error {
	if refused && c.refusal == nil {
		cause := fmt.Sprint("requests are queued for ", c.delay.Round(10*time.Millisecond))
		if c.delay < SessionDelay {
			cause = "the clients that have a session are already waiting"
		}
		c.refusal = &v1.Error{
			Reason:     apierror.RateLimited,
			Message:    "server overloaded: " + cause,
			Hint:       "this attempt had no effect; retry later",
			RetryAfter: durationpb.New(max(c.schedule(last, turns, limit, count), min(c.delay, limit), minRetry)),
		}
	}
	return c.refusal
}

// Started reports that the call contained new work, which was admitted.
func (c *Call) Started() {
	c.controller.mu.Lock()
	defer c.controller.mu.Unlock()
	c.principal.rate += 1 / window.Seconds()
}

// Pause returns how long the client should wait before its next acquire, or 0. Call it at most once.
func (c *Call) Pause() time.Duration {
	if c.refusal != nil || c.delay < PauseDelay {
		return c.refusal.GetRetryAfter().AsDuration()
	}
	return c.schedule(&c.principal.work, 1, maxPause, &c.controller.counts.Paused)
}

// schedule gives the client the next turns after last, and returns the time until then.
func (c *Call) schedule(last *time.Time, turns int, limit time.Duration, count *uint64) time.Duration {
	now := time.Now()
	c.controller.mu.Lock()
	defer c.controller.mu.Unlock()
	c.controller.limited = true
	*count++
	interval := time.Duration(float64(turns) * float64(time.Second) / max(c.principal.rate, minRate))
	wait := min(max(last.Sub(now), 0)+interval, limit)
	*last = now.Add(wait)
	return wait
}

// Status describes a node's recent load.
type Status struct {
	Counts
	// Delay is the node's own queueing delay, averaged over the last 15s or so.
	Delay time.Duration
	// Overloaded is the share of that time in which clients were told to wait, from 0 to 1.
	Overloaded float64
	// Principals are the sources of most of the load in that time, the busiest first.
	Principals []Share
}

// Share is a principal's part of the load, from 0 to 1.
type Share struct {
	Principal string
	Share     float64
	// Quota is the name of the principal's quota in the policy, if any. A Controller leaves it empty.
	Quota string
}

// minReportedShare limits Status.Principals to 10 elements.
const minReportedShare = 0.1

// Status returns the current figures.
func (c *Controller) Status() Status {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance(time.Now())
	status := Status{Counts: c.counts, Delay: time.Duration(c.ownDelay), Overloaded: min(c.overloaded, 1)}
	total := 0.0
	for _, p := range c.principals {
		total += p.reported
	}
	for name, p := range c.principals {
		if p.reported >= minReportedShare*total {
			status.Principals = append(status.Principals, Share{Principal: name, Share: p.reported / total})
		}
	}
	slices.SortFunc(status.Principals, func(a, b Share) int { return cmp.Compare(b.Share, a.Share) })
	return status
}
