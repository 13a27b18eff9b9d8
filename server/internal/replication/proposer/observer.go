package proposer

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Applied delivers an entry's results to its callers. It runs on the apply goroutine for every
// entry, including those proposed by other nodes.
func (p *Proposer) Applied(a *journal.Entry) {
	p.mu.Lock()
	p.appliedTime = a.Effects.Time
	p.backlog = a.Effects.Backlog
	p.forceEntry = p.forceEntry || p.backlog
	e := p.findInFlight(a.Proposal)
	for i, c := range a.Commands {
		if set, ok := c.(*lockcmd.SetSemantics); ok && a.Effects.Results[i].Outcome == lockcmd.Done && set.Version > p.version {
			p.version = set.Version
			p.needsOpening = p.needsOpening || e == nil || e.opening == nil
		}
	}
	if e == nil {
		p.mu.Unlock()
		return
	}
	for p.inFlight[0] != e {
		// Entries commit in order, so this older entry will never be applied.
		p.failEntry(p.inFlight[0], ErrOutcomeUnknown)
		p.removeInFlight(p.inFlight[0])
	}
	p.removeInFlight(e)
	p.commitLatency = time.Since(e.proposedAt)
	if e.opening == p.opening {
		p.opening = nil
	}
	ready := e.parts[:0]
	for _, part := range e.parts {
		part.call.response.ProposedAt = e.proposedAt
		switch c := part.call; {
		case !c.addResults(part, a.Effects), p.requeueThrottled(part):
		case c.OnApplied != nil:
			ready = append(ready, part)
		case c.state != callDone:
			c.state = callDone
			ready = append(ready, part)
		}
	}
	p.signalIfDrained()
	p.mu.Unlock()
	p.wakeLoop()

	failpoint.Reach("before-responses")
	for _, part := range ready {
		p.respond(part.call)
	}
}

// respond wakes the caller of a fully applied call. It runs without p.mu, so that waking thousands
// of callers does not block Submit.
func (p *Proposer) respond(c *call) {
	if c.OnApplied == nil {
		close(c.done)
		return
	}
	c.OnApplied(c.response)
	p.mu.Lock()
	c.complete(nil)
	p.mu.Unlock()
}

// Leading starts a leader term. All entries committed in earlier terms have been applied by now, so
// it discards any that are still in flight.
func (p *Proposer) Leading(uint64) {
	p.mu.Lock()
	p.abandonInFlight()
	p.isLeader, p.termStarted, p.stalled = true, false, false
	p.mu.Unlock()
	p.wakeLoop()
}

// Following ends a leader term, or an election that never reached Leading. Queued calls fail
// immediately. In-flight calls wait for their entry to be applied or its future to fail.
func (p *Proposer) Following() {
	p.mu.Lock()
	p.isLeader, p.termStarted, p.stalled = false, false, false
	p.failQueued(p.notLeader())
	p.inFlight = slices.DeleteFunc(p.inFlight, func(e *entry) bool { return e.failed })
	p.signalIfDrained()
	p.mu.Unlock()
	p.wakeLoop()
}

// addResults copies c's results from an applied entry and reports whether c is now complete.
func (c *call) addResults(part entryPart, effects lockcmd.Effects) bool {
	c.inFlight--
	results := effects.Results[part.offset : part.offset+part.n]
	c.response.Results = append(c.response.Results, results...)
	if part.n < len(c.Commands) {
		c.response.spans = append(c.response.spans, span{len(c.response.Results), effects.Time})
	}
	c.applied += part.n
	c.response.Index, c.response.Time = effects.Index, effects.Time
	return c.applied == len(c.Commands)
}

// maxThrottleDelay is how long after its first entry a call's throttled commands are proposed again. It
// is shorter than a request's timeout, so that the caller learns which of them had no effect.
const maxThrottleDelay = time.Second

// requeueThrottled queues the last commands of a fully applied call again if their entry had no steps left
// for them (HF-12.1), and reports whether it did. It requires p.mu.
func (p *Proposer) requeueThrottled(part entryPart) bool {
	c := part.call
	results, done := c.response.Results, len(c.Commands)
	for done > len(c.Commands)-part.n && results[done-1].Rejection == lockcmd.Throttled {
		done--
	}
	if done == len(c.Commands) || c.state == callDone || !p.isLeader || p.closed {
		return false
	}
	if c.throttledAt.IsZero() {
		c.throttledAt = time.Now()
	} else if time.Since(c.throttledAt) >= maxThrottleDelay {
		return false
	}
	spans := slices.DeleteFunc(c.response.spans, func(s span) bool { return s.end > done })
	c.response.Results, c.response.spans = results[:done], append(spans, span{done, c.response.Time})
	c.proposed, c.applied, c.size, c.policy = done, done, 0, immediate
	for _, command := range c.Commands[done:] {
		c.size += command.Size()
	}
	if done == 0 {
		c.state = callQueued
	}
	p.queue.push(c, time.Time{})
	return true
}

// findInFlight returns the in-flight entry with the given ID, or nil. It requires p.mu.
func (p *Proposer) findInFlight(proposal uint64) *entry {
	for _, e := range p.inFlight {
		if e.Proposal == proposal {
			return e
		}
	}
	return nil
}

// rewindClock discards the stamps of rejected entries, so that repeated rejections do not advance
// cluster time. It requires p.mu.
func (p *Proposer) rewindClock() {
	t := p.appliedTime
	for _, e := range p.inFlight {
		t = max(t, e.Stamp)
	}
	p.clock.rewind(p.cfg.Now(), t)
}

// translateLogError maps an error from a Future to an error for Submit. It requires p.mu.
func (p *Proposer) translateLogError(err error) error {
	switch {
	case errors.Is(err, ErrLogNotLeader):
		return p.notLeader()
	case errors.Is(err, ErrLogNotDone) && p.closed:
		return ErrShuttingDown
	case errors.Is(err, ErrLogNotDone):
		return fmt.Errorf("%w: %w", ErrNoQuorum, err)
	case err == nil:
		return ErrOutcomeUnknown
	}
	return fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
}

// errorFor returns c's error when one of its entries has failed. The outcome of a split batch is
// unknown if another of its entries is applied or in flight.
func (c *call) errorFor(entryErr error) error {
	if c.applied > 0 || c.inFlight > 0 {
		return ErrOutcomeUnknown
	}
	return entryErr
}

// failQueued fails all queued calls with err, or with ErrOutcomeUnknown if they were partly
// proposed. It requires p.mu.
func (p *Proposer) failQueued(err error) {
	p.queue.drain(func(c *call) {
		if c.state == callProposed {
			c.complete(ErrOutcomeUnknown)
		} else {
			c.complete(err)
		}
	})
}

// abandonInFlight empties the pipeline and fails its calls. It requires p.mu.
func (p *Proposer) abandonInFlight() {
	for _, e := range p.inFlight {
		p.failEntry(e, ErrOutcomeUnknown)
	}
	p.inFlight = nil
}

// resetStallTimer schedules checkStall for the oldest in-flight entry. It requires p.mu.
func (p *Proposer) resetStallTimer(now time.Time) {
	if p.stallTimer == nil {
		p.stallTimer = time.AfterFunc(never, p.checkStall)
	}
	if len(p.inFlight) == 0 {
		p.stallTimer.Stop()
		return
	}
	p.stallTimer.Reset(p.cfg.StallTimeout - now.Sub(p.inFlight[0].proposedAt))
}

// checkStall fails all calls if the oldest entry has been in flight for StallTimeout. Submit then
// rejects new batches until the log makes progress (HF-10.2). The entries stay in flight, because
// they may still be applied.
func (p *Proposer) checkStall() {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if len(p.inFlight) == 0 || now.Sub(p.inFlight[0].proposedAt) < p.cfg.StallTimeout {
		return
	}
	p.stalled = true
	p.stats.Stalls++
	for _, e := range p.inFlight {
		p.failEntry(e, ErrOutcomeUnknown)
	}
	p.failQueued(ErrNoQuorum)
}

// signalIfDrained unblocks Close once the queue and the pipeline are empty. It requires p.mu.
func (p *Proposer) signalIfDrained() {
	if !p.closed || !p.queue.empty() || len(p.inFlight) > 0 {
		return
	}
	select {
	case <-p.drained:
	default:
		close(p.drained)
	}
}
