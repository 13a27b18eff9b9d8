package controls

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// maxSkipped is 100 years. SDKs convert cluster time to nanoseconds, which overflow after 292 years.
const maxSkipped lockcmd.Millis = 100 * 365 * 24 * 3_600_000

// clock advances cluster time by adding an offset to the stamps of the proposer's entries.
//
// Time moves from one deadline to the next, so that each expiry has the consequences that it would have in real
// time. Suppose that a lease ends in 10 s, and that the next waiter has a maximum hold of 20 s. An advance of 60 s
// then takes three entries: at +10 s the waiter is granted, at +30 s it loses the lock, and the last is at +60 s.
//
// Each of these entries also renews the connected sessions. They survive a step of any length, because an entry's
// renewals precede its expiries (HF-2.8).
type clock struct {
	connected func(lockcmd.SessionID) bool
	log       atomic.Pointer[skippingLog] // nil until the node has opened its log
	advancing sync.Mutex                  // serializes advances
}

func (c *clock) attach(log proposer.Log, node *raftnode.Node, p *proposer.Proposer) proposer.Log {
	l := &skippingLog{Log: log, node: node, proposer: p, connected: c.connected}
	c.log.Store(l)
	return l
}

// advance returns when the time has passed and everything that was due has been applied.
func (c *clock) advance(ctx context.Context, millis string) error {
	c.advancing.Lock()
	defer c.advancing.Unlock()
	l := c.log.Load()
	if l == nil {
		return errors.New("cannot advance time: the node is starting")
	}
	duration, err := strconv.ParseInt(millis, 10, 64)
	if err != nil || duration < 0 || duration > maxSkipped-l.skipped.Load() {
		return fmt.Errorf("cannot advance time by %.32s ms: it must be a whole number from 0, and at most 100 years in total", millis)
	}
	l.target.Store(l.skipped.Load() + duration)
	defer l.target.Store(0)
	for {
		// The entry that completes this barrier is proposed after the check, so it has been applied by the end.
		reached := l.skipped.Load() >= l.target.Load()
		if _, err := l.proposer.Submit(ctx, proposer.Batch{}); err != nil {
			return fmt.Errorf("cannot advance time: %w", err)
		}
		if reached && l.settled() {
			return nil
		}
	}
}

// skippingLog is a log whose cluster time is ahead of the proposer's.
type skippingLog struct {
	proposer.Log
	node      *raftnode.Node
	proposer  *proposer.Proposer
	connected func(lockcmd.SessionID) bool

	skipped atomic.Int64 // the offset in milliseconds; only Propose writes it
	target  atomic.Int64 // the offset that the current advance must reach; 0 if there is none
}

func (l *skippingLog) Propose(e proposer.Entry) proposer.Future {
	e.Stamp += l.skipped.Load()
	if remaining := l.target.Load() - l.skipped.Load(); remaining > 0 {
		l.node.View(func(t locktable.Table) {
			renewals, renewed := l.renewals(t)
			next := view.NextChange(t, func(id lockcmd.SessionID) bool { return renewed[id] })
			step := min(max(next-e.Stamp, 0), remaining)
			// The proposer finds its results by position, so further commands go last.
			e.Stamp, e.Commands = e.Stamp+step, slices.Concat(e.Commands, renewals)
			l.skipped.Add(step)
		})
	}
	return l.Log.Propose(e)
}

// renewals returns a renewal for each connected session. An implicit session has no client that keeps it alive.
func (l *skippingLog) renewals(t locktable.Table) (commands []lockcmd.Command, renewed map[lockcmd.SessionID]bool) {
	renewed = map[lockcmd.SessionID]bool{}
	live, _ := view.SessionsOf(t, "", policy.Wildcard, 0, math.MaxInt)
	for _, s := range live {
		if !s.Implicit && l.connected(s.ID) {
			commands = append(commands, &lockcmd.RenewSession{Principal: s.Principal, Session: s.ID})
			renewed[s.ID] = true
		}
	}
	return commands, renewed
}

// settled reports whether the table has no deferred work (HF-2.3a).
func (l *skippingLog) settled() (settled bool) {
	l.node.View(func(t locktable.Table) {
		settled = view.NextChange(t, func(lockcmd.SessionID) bool { return false }) > t.Time()
	})
	return settled
}

// View hides the offset from the proposer, which starts each term at the table's time.
func (l *skippingLog) View(f func(proposer.Table)) {
	l.Log.View(func(t proposer.Table) { f(offsetTable{t, l.skipped.Load()}) })
}

type offsetTable struct {
	proposer.Table
	offset lockcmd.Millis
}

func (t offsetTable) Time() lockcmd.Millis { return t.Table.Time() - t.offset }
