package chaos

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/check"
	"github.com/holdfast-dev/holdfast/conformance/model"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/recovery"
)

// epoch is the part of a round between two recoveries or forks. Each has its own log and is verified separately.
type epoch struct {
	number uint32
	// from is before its first node started, and to is after its last node was killed, or check.Never.
	from, to time.Duration
	source   source // zero for the first epoch
	// forked is set if the epoch continues an earlier state without a recovery, which the model cannot follow.
	forked bool
	// healthy is when all nodes were voters, and firstGrant is when a client next held the register's lock.
	healthy, firstGrant time.Duration

	// The remaining fields are set when the epoch ends.
	log        []check.Entry
	firstIndex uint64
	sessionKey uint64
	recoveryID uint32
}

// source is the state from which an epoch was recovered.
type source struct {
	epoch *epoch
	index uint64        // as the CLI reported it
	log   []check.Entry // replaces epoch.log if the source may have entries that were never committed
}

func (r *round) epoch() *epoch { return r.epochs[len(r.epochs)-1] }

// beginEpoch must be called before the recovered cluster can serve a request.
func (r *round) beginEpoch(from source) {
	r.epochs = append(r.epochs, &epoch{from: now(), to: check.Never, source: from})
	r.archive, r.dataDestroyed = logArchive{}, false
}

// endEpoch kills all nodes and saves their log.
func (r *round) endEpoch() (err error) {
	for _, n := range r.cluster.Nodes {
		n.Pause() // so that the nodes fail together
	}
	for _, n := range r.cluster.Nodes {
		n.Kill()
	}
	e := r.epoch()
	e.to = now()
	if r.skipHistory {
		return nil
	}
	if err := r.readEpoch(); err != nil {
		return err
	}
	e.log, err = r.archive.entries(e.firstIndex, r.archive.lastIndex())
	return errors.Join(err, r.scanRaftFiles())
}

// readEpoch archives the stopped nodes' logs, and reads what the recovery chose for the current epoch.
func (r *round) readEpoch() error {
	for i := range r.cluster.Nodes {
		r.archiveLog(i)
	}
	e := r.epoch()
	if e.source.epoch == nil {
		return nil
	}
	state, err := raftnode.ReadState(context.Background(), r.node(0).Dir, r.key, 0)
	if err != nil {
		return err
	}
	e.firstIndex = slices.Min(slices.Collect(maps.Keys(r.archive)))
	// The key is in no log entry, and the table has no accessor for it because it is a secret.
	e.sessionKey = reflect.ValueOf(state.Table).Elem().FieldByName("state").Elem().FieldByName("Globals").FieldByName("SessionKey").Uint()
	_, err = fmt.Sscanf(state.Incarnation.RecoveryID, "%x", &e.recoveryID)
	return err
}

// base returns the batches that lead to the epoch's initial state.
func (e *epoch) base(grace time.Duration) []model.Batch {
	if e.source.epoch == nil {
		return nil
	}
	batches, log := e.source.epoch.base(grace), e.source.log
	if log == nil {
		log = e.source.epoch.log
	}
	for _, entry := range log {
		if entry.Index <= e.source.index {
			batches = append(batches, entry.Batch)
		}
	}
	return append(batches, model.Batch{Index: e.firstIndex - 1, Commands: []model.Command{
		{Kind: "Recover", Number: e.number, SessionKey: e.sessionKey, TokenOffset: recovery.TokenOffset(e.recoveryID), Wait: grace.Milliseconds()},
	}})
}

func (e *epoch) overlaps(a check.Attempt) bool { return a.Call <= e.to && a.Return >= e.from }

// clientHistoryOf returns the records of one epoch. A call that overlaps two is unknown in both.
func (r *round) clientHistoryOf(e *epoch) (attempts []check.Attempt, outcomes []check.OutcomeEvent) {
	all, outcomes := r.clientHistory()
	foreign := map[uint64]bool{} // sessions of other epochs
	for _, a := range all {
		if slices.ContainsFunc(r.epochs, func(other *epoch) bool { return other != e && other.overlaps(a) }) {
			if a.Command.Kind == "OpenSession" {
				foreign[a.Result.Session] = true
			}
			a.Status, a.Time, a.Result = check.Unknown, 0, model.Result{}
		}
		if e.overlaps(a) {
			attempts = append(attempts, a)
		}
	}
	return attempts, slices.DeleteFunc(outcomes, func(o check.OutcomeEvent) bool { return foreign[o.Session] })
}

// checkRecoveryPoint checks that the source has every command that was acknowledged before from, and
// none that was sent after to.
func (r *round) checkRecoveryPoint(s source, from, to time.Duration) error {
	attempts, _ := r.clientHistoryOf(s.epoch)
	for _, a := range attempts {
		if kept := a.Result.At.Entry <= s.index; a.Status == check.Completed && (kept && a.Call > to || !kept && a.Return < from) {
			return fmt.Errorf("index %d is not the state between %v and %v, as this call shows:\n%v", s.index, from, to, &a)
		}
	}
	return nil
}

// dataLost counts the acknowledged commands that the latest recovery discarded, and returns the time from
// the first of them to the failure.
func (r *round) dataLost() (commands int, period time.Duration) {
	s, previous := r.epoch().source, r.epochs[len(r.epochs)-2]
	for _, e := range r.epochs[slices.Index(r.epochs, s.epoch) : len(r.epochs)-1] {
		attempts, _ := r.clientHistoryOf(e)
		for _, a := range attempts {
			if a.Status == check.Completed && (e != s.epoch || a.Result.At.Entry > s.index) {
				commands, period = commands+1, max(period, previous.to-a.Return)
			}
		}
	}
	return commands, period
}

// awaitIncrements waits until clients have used the registers n times under locks that they requested
// after the given time. It returns the earliest such use.
func (r *round) awaitIncrements(n int, after time.Duration) (first registerUse, err error) {
	if !waitFor(r.grace+recoveryTimeout, func() bool {
		count := 0
		for _, c := range r.clients {
			c.mu.Lock()
			for _, use := range c.uses {
				if use.Requested > after {
					count++
					if count == 1 || use.Granted < first.Granted {
						first = use
					}
				}
			}
			c.mu.Unlock()
		}
		return count >= n
	}) {
		err = fmt.Errorf("the clients made no progress for %v: %s", r.grace+recoveryTimeout, r.describeNodes())
	}
	return first, err
}

var errNotFenced = errors.New("the fenced register accepted a write from before the failure")

// withStaleHolder plays a holder that never hears of a failure. It reads the registers with the latest
// token, waits until resume has returned and a new holder has used them, and then writes (HF-6.2).
func (r *round) withStaleHolder(failed time.Duration, resume func() error) (first registerUse, err error) {
	fenced, unfenced := r.registers.state()
	if err := resume(); err != nil {
		return first, err
	}
	if first, err = r.awaitIncrements(1, failed); err != nil {
		return first, err
	}
	r.registers.mu.Lock()
	defer r.registers.mu.Unlock()
	r.registers.unfenced.access(fenced.maxToken, unfenced.value+1, true)
	if r.registers.fenced.access(fenced.maxToken, fenced.value+1, true) {
		return first, fmt.Errorf("%w: its token is %d, and the new holder's is %d", errNotFenced, fenced.maxToken, first.Token)
	}
	return first, nil
}

// recoveryBy returns the undo function of a fault that has ended an epoch. The runbook must call beginEpoch.
func (r *round) recoveryBy(runbook func() error) func() error {
	return func() error {
		first, err := r.withStaleHolder(r.epoch().to, func() error {
			if err := runbook(); err != nil {
				return err
			}
			err := r.awaitHealthy()
			r.epoch().healthy = now()
			return err
		})
		if err != nil {
			return err
		}
		e := r.epoch()
		e.firstGrant = first.Granted
		if e.firstGrant-e.from < r.grace {
			return fmt.Errorf("a lock was granted %v into a grace period of %v (HF-23.3)", e.firstGrant-e.from, r.grace)
		}
		for _, c := range r.clients {
			r.announceEpoch(c)
		}
		return nil
	}
}

// announceEpoch moves a client to the epoch's own simple locks; see simpleLocks.
func (r *round) announceEpoch(c *clientProcess) { c.sendCommand("epoch %d", r.epoch().number) }

func (r *round) awaitHealthy() error {
	if !waitFor(recoveryTimeout, r.healthy) {
		return fmt.Errorf("cluster is still unhealthy after %v: %s", recoveryTimeout, r.describeNodes())
	}
	return nil
}
