package proposer

import (
	"errors"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// maxInFlight is the pipeline depth. It also bounds how far a stall can advance cluster time.
const inFlight = 2

// wakeLoop wakes run without blocking. Repeated calls are coalesced.
func (p *Proposer) poke() {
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
		p.begin()
		p.look()
		p.weigh()
		e, wait := p.next(time.Now())
		if e != nil {
			failpoint.Reach("before-log")
			future := p.log.Propose(e.Entry)
			go func() { p.finish(e, future.Err()) }()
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
func (p *Proposer) begin() {
	p.mu.Lock()
	due := p.leads && !p.begun
	p.mu.Unlock()
	if !due {
		return
	}
	now := p.glance()
	hold := time.Duration(0)
	if now.timed {
		hold = grace
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leads {
		p.begun, p.prompt, p.quiet = true, p.backlog, !now.timed
		p.proposed = time.Now() // the first tick is due one interval from now
		p.applied, p.version = now.t, now.version
		p.clock.win(p.cfg.Now(), now.t, hold)
	}
}

// tableState holds the table's values that the proposer depends on.
type state struct {
	t       locktable.Millis
	timed   bool
	version uint32
}

// readTable must be called without p.mu; see the lock order on Proposer.
func (p *Proposer) glance() (now state) {
	p.log.View(func(table Table) {
		now.t, now.version = table.Time(), table.SemanticsVersion()
		_, now.timed = table.NextDeadline()
	})
	return now
}

// checkIdle suspends ticks if one is due but the table has no deadlines and no backlog.
func (p *Proposer) look() {
	p.mu.Lock()
	due := p.tickIn(time.Now()) <= 0
	p.mu.Unlock()
	if !due {
		return
	}
	now := p.glance()
	p.mu.Lock()
	p.quiet = !now.timed && !p.backlog
	p.mu.Unlock()
}

// maxUndecided limits the calls that resolveUndecided checks, and the commands in each. A larger
// group justifies an entry of its own.
const doubtsMax = 16

// minLingerWaitLimit is the shortest wait limit for which Config.BlockedAcquireLinger is
// negligible.
const patientLimit = 100 // ms

// resolveUndecided changes each lingerIfBlocked call to linger if all its acquires would be queued,
// and to immediate otherwise. Lingering cannot delay a grant: only a log entry can free a lock, and
// that entry also carries the lingering calls.
//
// The check runs only with an empty pipeline, because an in-flight entry might free the lock.
func (p *Proposer) weigh() {
	p.mu.Lock()
	idle := p.begun && len(p.flight) == 0 && p.queue.waiting[atOnce] == 0
	var doubts []*call
	if idle && p.queue.waiting[unless] > 0 {
		doubts = slices.Clone(p.queue.doubts)
	}
	p.mu.Unlock()
	if doubts == nil {
		return
	}
	patient := make([]bool, len(doubts))
	p.log.View(func(table Table) {
		for i, c := range doubts {
			patient[i] = !slices.ContainsFunc(c.Commands, func(command locktable.Command) bool {
				return !table.MustWait(command.(*locktable.Acquire))
			})
		}
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	due := time.Now().Add(p.cfg.BlockedAcquireLinger)
	for i, c := range doubts {
		if patient[i] {
			p.queue.decide(c, inCompany, due)
		} else {
			p.queue.decide(c, atOnce, due)
		}
	}
}

const never = time.Hour

// untilTick returns the time until an entry is needed to advance cluster time. It requires p.mu.
func (p *Proposer) tickIn(now time.Time) time.Duration {
	if !p.begun || p.quiet || p.closed || len(p.flight) > 0 {
		return never
	}
	return tick - now.Sub(p.proposed)
}

// nextEntry builds the next entry and marks it as in flight. If no entry is due or the pipeline is
// full, it returns nil and the time to sleep.
//
// The stamp is taken last, so that it is later than the arrival of every command (HF-2.6).
func (p *Proposer) next(now time.Time) (*entry, time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.begun || p.stalled || !p.mayFly() {
		return nil, never
	}
	wait := p.tickIn(now)
	if p.queue.waiting[inCompany] > 0 {
		wait = min(wait, p.queue.due.Sub(now))
	}
	prompt := p.prompt && len(p.flight) == 0 && !p.closed
	hurry := p.queue.waiting[atOnce] > 0 || p.queue.waiting[unless] > 0
	if !hurry && !prompt && wait > 0 {
		return nil, wait
	}
	p.number++
	e := &entry{since: now, bytesMax: p.cfg.MaxEntryBytes, commandsMax: p.cfg.MaxEntryCommands}
	e.Proposal, e.Version = p.number, p.version
	e.Commands = make([]locktable.Command, 0, min(p.queue.commands, e.commandsMax))
	p.queue.fill(e)
	p.flight = append(p.flight, e)
	if len(p.flight) == 1 {
		p.watchStall(now)
	}
	p.prompt, p.quiet, p.proposed = false, false, now
	p.stats.Entries++
	p.stats.Commands += uint64(len(e.Commands))
	if len(e.parts) == 0 {
		p.stats.Ticks++
	}
	e.Stamp = p.clock.stamp(p.cfg.Now())
	return e, 0
}

// canPropose reports whether the pipeline accepts another entry. A second entry must be large:
// disks write entries sequentially, so a small one would barely commit sooner and still cost every
// node a sync. It requires p.mu.
func (p *Proposer) mayFly() bool {
	switch len(p.flight) {
	case 0:
		return true
	case inFlight - 1:
		return p.queue.commands >= p.cfg.MinPipelineCommands || p.queue.bytes >= p.cfg.MaxEntryBytes
	}
	return false
}

// removeInFlight frees e's pipeline slot. It requires p.mu.
func (p *Proposer) land(e *entry) {
	i := slices.Index(p.flight, e)
	p.flight = slices.Delete(p.flight, i, i+1)
	if i == 0 {
		p.stalled = false
		p.watchStall(time.Now())
	}
}

// onFutureDone fails the calls of e, unless Applied has already completed them.
//
// An entry with an unknown outcome keeps its pipeline slot, because it may still be applied in this
// term. Otherwise a stalled leader could keep stamping new entries, and cluster time would jump
// when they commit.
func (p *Proposer) finish(e *entry, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Contains(p.flight, e) {
		return
	}
	refused := errors.Is(err, ErrLogNotDone) || errors.Is(err, ErrLogNotLeader)
	if refused || !p.leads {
		p.land(e)
	}
	if refused {
		p.refused()
	}
	p.tell(e, p.verdict(err))
	p.settle()
	p.poke()
}

// failEntry fails the calls in e and dequeues their remaining commands. It requires p.mu.
func (p *Proposer) tell(e *entry, err error) {
	if e.told {
		return
	}
	e.told = true
	for _, part := range e.parts {
		part.call.flying--
		p.queue.remove(part.call)
		part.call.end(part.call.failure(err))
	}
}
