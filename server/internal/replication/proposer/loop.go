package proposer

import (
	"errors"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// maxInFlight is the pipeline depth. It also bounds how far a stall can advance cluster time.
const maxInFlight = 2

// wakeLoop wakes run without blocking. Repeated calls are coalesced.
func (p *Proposer) wakeLoop() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// run is the only goroutine that proposes, so entries enter the log in the order of their stamps.
func (p *Proposer) run() {
	defer close(p.done)
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		p.startTerm()
		p.openTerm()
		p.checkIdle()
		p.resolveUndecided()
		e, wait := p.nextEntry(time.Now())
		if e != nil {
			failpoint.Reach("before-log")
			future := p.log.Propose(e.Entry)
			go func() { p.onFutureDone(e, future.Err()) }()
			continue
		}
		timer.Reset(wait)
		select {
		case <-p.wake:
		case <-timer.C:
		case <-p.stop:
			return
		}
	}
}

// startTerm initializes the clock if this node has just become the leader. The grace period gives
// clients time to find the new leader, so it is skipped if the table has no deadlines.
func (p *Proposer) startTerm() {
	p.mu.Lock()
	newTerm := p.isLeader && !p.termStarted
	p.mu.Unlock()
	if !newTerm {
		return
	}
	current := p.readTable()
	grace := time.Duration(0)
	if current.hasDeadline {
		grace = failoverGrace
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isLeader {
		p.termStarted, p.forceEntry, p.idle = true, p.backlog, !current.hasDeadline
		p.lastProposedAt = time.Now() // the first tick is due one interval from now
		p.appliedTime, p.version = current.time, current.version
		p.clock.reset(p.cfg.Now(), current.time, grace)
		p.needsOpening = true
	}
}

// openTerm obtains the commands that must precede all others.
func (p *Proposer) openTerm() {
	p.mu.Lock()
	needed, version := p.termStarted && p.needsOpening, p.version
	p.needsOpening = p.needsOpening && !needed
	p.mu.Unlock()
	if !needed {
		return
	}
	opening := Batch{Commands: p.cfg.OpenTerm(version)}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.opening = nil
	if len(opening.Commands) > 0 {
		p.opening, p.forceEntry = &opening, true
	}
}

// tableState holds the table's values that the proposer depends on.
type tableState struct {
	time        lockcmd.Millis
	hasDeadline bool
	version     uint32
}

// readTable must be called without p.mu; see the lock order on Proposer.
func (p *Proposer) readTable() (current tableState) {
	p.log.View(func(table Table) {
		current.time, current.version = table.Time(), table.SemanticsVersion()
		_, current.hasDeadline = table.NextDeadline()
	})
	return current
}

// checkIdle suspends ticks if one is due but the table has no deadlines and no backlog.
func (p *Proposer) checkIdle() {
	p.mu.Lock()
	due := p.untilTick(time.Now()) <= 0
	p.mu.Unlock()
	if !due {
		return
	}
	current := p.readTable()
	p.mu.Lock()
	p.idle = !current.hasDeadline && !p.backlog && p.opening == nil
	p.mu.Unlock()
}

// maxUndecided limits the calls that resolveUndecided checks, and the commands in each. A larger
// group justifies an entry of its own.
const maxUndecided = 16

// minLingerWaitLimit is the shortest wait limit for which Config.BlockedAcquireLinger is
// negligible.
const minLingerWaitLimit = 100 // ms

// resolveUndecided changes each lingerIfBlocked call to linger if all its acquires would be queued,
// and to immediate otherwise. Lingering cannot delay a grant: only a log entry can free a lock, and
// that entry also carries the lingering calls.
//
// The check runs only with an empty pipeline, because an in-flight entry might free the lock.
func (p *Proposer) resolveUndecided() {
	p.mu.Lock()
	idle := p.termStarted && len(p.inFlight) == 0 && p.queue.byPolicy[immediate] == 0
	var undecided []*call
	if idle && p.queue.byPolicy[lingerIfBlocked] > 0 {
		undecided = slices.Clone(p.queue.undecided)
	}
	p.mu.Unlock()
	if undecided == nil {
		return
	}
	blocked := make([]bool, len(undecided))
	p.log.View(func(table Table) {
		for i, c := range undecided {
			blocked[i] = !slices.ContainsFunc(c.Commands, func(command lockcmd.Command) bool {
				return !table.MustWait(command.(*lockcmd.Acquire))
			})
		}
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	deadline := time.Now().Add(p.cfg.BlockedAcquireLinger)
	for i, c := range undecided {
		if blocked[i] {
			p.queue.setPolicy(c, linger, deadline)
		} else {
			p.queue.setPolicy(c, immediate, deadline)
		}
	}
}

const never = time.Hour

// untilTick returns the time until an entry is needed to advance cluster time. It requires p.mu.
func (p *Proposer) untilTick(now time.Time) time.Duration {
	if !p.termStarted || p.idle || p.closed || len(p.inFlight) > 0 {
		return never
	}
	return tickInterval - now.Sub(p.lastProposedAt)
}

// nextEntry builds the next entry and marks it as in flight. If no entry is due or the pipeline is
// full, it returns nil and the time to sleep.
//
// The stamp is taken last, so that it is later than the arrival of every command (HF-2.6).
func (p *Proposer) nextEntry(now time.Time) (*entry, time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.termStarted || p.needsOpening || p.stalled || !p.canPropose() {
		return nil, never
	}
	wait := p.untilTick(now)
	if p.queue.byPolicy[linger] > 0 {
		wait = min(wait, p.queue.lingerDeadline.Sub(now))
	}
	forced := p.forceEntry && len(p.inFlight) == 0 && !p.closed
	urgent := p.queue.byPolicy[immediate] > 0 || p.queue.byPolicy[lingerIfBlocked] > 0
	if !urgent && !forced && wait > 0 {
		return nil, wait
	}
	if delay := p.tokens.delay(now); delay > 0 {
		return nil, delay
	}
	p.lastProposalID++
	e := &entry{proposedAt: now, maxBytes: p.cfg.MaxEntryBytes, maxCommands: p.cfg.MaxEntryCommands}
	e.Proposal, e.Version = p.lastProposalID, p.version
	e.Commands = make([]lockcmd.Command, 0, min(p.queue.commands, e.maxCommands))
	e.addOpening(p.opening)
	p.queue.fill(e)
	p.tokens.charge(now, e.Commands)
	p.inFlight = append(p.inFlight, e)
	if len(p.inFlight) == 1 {
		p.resetStallTimer(now)
	}
	p.forceEntry, p.idle, p.lastProposedAt = false, false, now
	p.stats.Entries++
	p.stats.Commands += uint64(len(e.Commands))
	if len(e.parts) == 0 && e.opening == nil {
		p.stats.Ticks++
	}
	e.Stamp = p.clock.stamp(p.cfg.Now())
	return e, 0
}

// canPropose reports whether the pipeline accepts another entry. A second entry must be large:
// disks write entries sequentially, so a small one would barely commit sooner and still cost every
// node a sync. It requires p.mu.
func (p *Proposer) canPropose() bool {
	switch len(p.inFlight) {
	case 0:
		return true
	case maxInFlight - 1:
		return p.queue.commands >= p.cfg.MinPipelineCommands || p.queue.bytes >= p.cfg.MaxEntryBytes
	}
	return false
}

// removeInFlight frees e's pipeline slot. It requires p.mu.
func (p *Proposer) removeInFlight(e *entry) {
	i := slices.Index(p.inFlight, e)
	p.inFlight = slices.Delete(p.inFlight, i, i+1)
	if i == 0 {
		p.stalled = false
		p.resetStallTimer(time.Now())
	}
}

// onFutureDone fails the calls of e, unless Applied has already completed them.
//
// An entry with an unknown outcome keeps its pipeline slot, because it may still be applied in this
// term. Otherwise a stalled leader could keep stamping new entries, and cluster time would jump
// when they commit.
func (p *Proposer) onFutureDone(e *entry, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Contains(p.inFlight, e) {
		return
	}
	rejected := errors.Is(err, ErrLogNotDone) || errors.Is(err, ErrLogNotLeader)
	if rejected || !p.isLeader {
		p.removeInFlight(e)
	}
	if rejected {
		p.rewindClock()
	}
	p.failEntry(e, p.translateLogError(err))
	p.signalIfDrained()
	p.wakeLoop()
}

// failEntry fails the calls in e and dequeues their remaining commands. It requires p.mu.
func (p *Proposer) failEntry(e *entry, err error) {
	if e.failed {
		return
	}
	e.failed = true
	for _, part := range e.parts {
		part.call.inFlight--
		p.queue.remove(part.call)
		part.call.complete(part.call.errorFor(err))
	}
}
