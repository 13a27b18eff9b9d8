package proposer

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// Applied delivers an entry's results to its callers. It runs on the apply goroutine for every
// entry, including those proposed by other nodes.
func (p *Proposer) Applied(a Applied) {
	p.mu.Lock()
	p.applied = a.Effects.Time
	p.backlog = a.Effects.Backlog
	p.prompt = p.prompt || p.backlog
	for i, c := range a.Commands {
		if set, ok := c.(*locktable.SetSemantics); ok && a.Effects.Results[i].Outcome == locktable.Done {
			p.version = set.Version
		}
	}
	e := p.flying(a.Proposal)
	if e == nil {
		p.mu.Unlock()
		return
	}
	for p.flight[0] != e {
		// Entries commit in order, so this older entry will never be applied.
		p.tell(p.flight[0], ErrOutcomeUnknown)
		p.land(p.flight[0])
	}
	p.land(e)
	ready := e.parts[:0]
	for _, part := range e.parts {
		switch c := part.call; {
		case !c.arrive(part, a.Effects):
		case c.OnApplied != nil:
			ready = append(ready, part)
		case c.state != callDone:
			c.state = callDone
			ready = append(ready, part)
		}
	}
	p.settle()
	p.mu.Unlock()
	p.poke()

	failpoint.Reach("before-answers")
	for i, part := range ready {
		p.answer(part.call)
		if i%answersAtOnce == answersAtOnce-1 {
			runtime.Gosched()
		}
	}
}

// wakeupsPerYield is the number of callers that Applied wakes before it yields the CPU. Waking
// thousands in one burst would put all other goroutines, including Raft's, behind them in the run
// queue. See also admission.ThrottledListener.
const answersAtOnce = 64

// respond wakes the caller of a fully applied call. It runs without p.mu, so that waking thousands
// of callers does not block Submit.
func (p *Proposer) answer(c *call) {
	if c.OnApplied == nil {
		close(c.done)
		return
	}
	c.OnApplied(c.answer)
	p.mu.Lock()
	c.end(nil)
	p.mu.Unlock()
}

// Leading starts a leader term. All entries committed in earlier terms have been applied by now, so
// it discards any that are still in flight.
func (p *Proposer) Leading(uint64) {
	p.mu.Lock()
	p.clearFlight()
	p.leads, p.begun, p.stalled = true, false, false
	p.mu.Unlock()
	p.poke()
}

// Following ends a leader term, or an election that never reached Leading. Queued calls fail
// immediately. In-flight calls wait for their entry to be applied or its future to fail.
func (p *Proposer) Following() {
	p.mu.Lock()
	p.leads, p.begun, p.stalled = false, false, false
	p.failWaiting(p.notLeader())
	p.flight = slices.DeleteFunc(p.flight, func(e *entry) bool { return e.told })
	p.settle()
	p.mu.Unlock()
	p.poke()
}

// addResults copies c's results from an applied entry and reports whether c is now complete.
func (c *call) arrive(part piece, effects locktable.Effects) bool {
	c.flying--
	results := effects.Results[part.from : part.from+part.n]
	c.answer.Results = append(c.answer.Results, results...)
	if part.n < len(c.Commands) {
		c.answer.split = append(c.answer.split, span{len(c.answer.Results), effects.Time})
	}
	c.landed += part.n
	c.answer.Index, c.answer.Time = effects.Index, effects.Time
	return c.landed == len(c.Commands)
}

// findInFlight returns the in-flight entry with the given ID, or nil. It requires p.mu.
func (p *Proposer) flying(proposal uint64) *entry {
	for _, e := range p.flight {
		if e.Proposal == proposal {
			return e
		}
	}
	return nil
}

// rewindClock discards the stamps of rejected entries, so that repeated rejections do not advance
// cluster time. It requires p.mu.
func (p *Proposer) refused() {
	t := p.applied
	for _, e := range p.flight {
		t = max(t, e.Stamp)
	}
	p.clock.back(p.cfg.Now(), t)
}

// translateLogError maps an error from a Future to an error for Submit. It requires p.mu.
func (p *Proposer) verdict(err error) error {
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
func (c *call) failure(verdict error) error {
	if c.landed > 0 || c.flying > 0 {
		return ErrOutcomeUnknown
	}
	return verdict
}

// failQueued fails all queued calls with err, or with ErrOutcomeUnknown if they were partly
// proposed. It requires p.mu.
func (p *Proposer) failWaiting(err error) {
	p.queue.drain(func(c *call) {
		if c.state == callProposed {
			c.end(ErrOutcomeUnknown)
		} else {
			c.end(err)
		}
	})
}

// abandonInFlight empties the pipeline and fails its calls. It requires p.mu.
func (p *Proposer) clearFlight() {
	for _, e := range p.flight {
		p.tell(e, ErrOutcomeUnknown)
	}
	p.flight = nil
}

// resetStallTimer schedules checkStall for the oldest in-flight entry. It requires p.mu.
func (p *Proposer) watchStall(now time.Time) {
	if p.stall == nil {
		p.stall = time.AfterFunc(never, p.checkStall)
	}
	if len(p.flight) == 0 {
		p.stall.Stop()
		return
	}
	p.stall.Reset(p.cfg.StallTimeout - now.Sub(p.flight[0].since))
}

// checkStall fails all calls if the oldest entry has been in flight for StallTimeout. Submit then
// rejects new batches until the log makes progress (HF-10.2). The entries stay in flight, because
// they may still be applied.
func (p *Proposer) checkStall() {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if len(p.flight) == 0 || now.Sub(p.flight[0].since) < p.cfg.StallTimeout {
		return
	}
	p.stalled = true
	p.stats.Stalls++
	for _, e := range p.flight {
		p.tell(e, ErrOutcomeUnknown)
	}
	p.failWaiting(ErrNoQuorum)
}

// signalIfDrained unblocks Close once the queue and the pipeline are empty. It requires p.mu.
func (p *Proposer) settle() {
	if !p.closed || !p.queue.empty() || len(p.flight) > 0 {
		return
	}
	select {
	case <-p.drained:
	default:
		close(p.drained)
	}
}
