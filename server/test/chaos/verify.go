package chaos

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/blackbox"
	"github.com/holdfast-dev/holdfast/conformance/check"
	"github.com/holdfast-dev/holdfast/conformance/model"
)

// roundResult summarizes the verified history of a round.
type roundResult struct {
	summary        check.Summary
	simpleOps      int // operations checked by Porcupine
	lockUses, hits int
	leaderChanges  int
	auditRecords   int
	attempts       []check.Attempt
}

// finish stops all processes and records what the final checks find. It reports whether the round got
// as far as the verification of its history.
func (r *round) finish() (v roundResult, ok bool) {
	defer r.checkFencing()
	defer func() { v.lockUses, v.hits = r.checkLockUses() }()
	committed := r.quiesce()
	if r.failed() {
		return v, false
	}
	r.stop()
	r.logSchedule("verification started")
	v, err := r.verify(committed)
	r.logSchedule("verification finished")
	if err != nil {
		r.violationf("%v", err)
	}
	return v, true
}

func (r *round) checkLockUses() (checked, reused int) {
	uses := r.lockUses()
	reused, err := checkUses(uses)
	if err != nil {
		r.violationf("%v", err)
	}
	return len(uses), reused
}

func (r *round) checkFencing() {
	if err := checkTokensRise(issuedTokens(r.clientHistory())); err != nil {
		r.violationf("%v", err)
	}
	if fenced, _ := r.registers.state(); fenced.lost > 0 || fenced.stale > 0 {
		r.violationf("fenced register lost %d updates and accepted %d stale writes", fenced.lost, fenced.stale)
	}
}

// verify checks the client history against the log of each epoch. All nodes must be stopped.
func (r *round) verify(committed uint64) (v roundResult, err error) {
	if err := r.readEpoch(); err != nil {
		return v, err
	}
	if r.epoch().log, v.leaderChanges, err = r.committedLog(committed); err != nil {
		return v, err
	}
	v.attempts, _ = r.clientHistory()
	v.auditRecords, err = r.verifyAudit()
	for _, e := range r.epochs {
		if e.forked {
			continue
		}
		h := check.History{Tuning: check.DefaultTuning, ServerRetries: true, Log: e.log, Base: e.base(r.grace), TokenFloor: v.summary.MaxToken}
		h.Attempts, h.OutcomeEvents = r.clientHistoryOf(e)
		boundApplyTimes(h)
		attributeCommands(&h, !r.config.Insecure)
		summary, simpleOps, historyErr := checkHistory(h, r.config)
		addSummary(&v.summary, summary)
		v.simpleOps += simpleOps
		if historyErr != nil {
			return v, errors.Join(fmt.Errorf("epoch %d: %w", e.number, historyErr), err)
		}
	}
	return v, errors.Join(err, r.scanRaftFiles())
}

// checkHistory runs the log replay check and Porcupine. On failure it saves the history to
// history.json, because client records and archived log entries exist only in memory.
func checkHistory(history check.History, config Config) (summary check.Summary, simpleOps int, err error) {
	if summary, err = check.Verify(history); err == nil {
		simpleOps, err = blackbox.Check(simpleLockHistory(history), config.VisualizationDir)
	}
	if err != nil {
		text, marshalErr := json.Marshal(history)
		err = errors.Join(err, marshalErr, os.WriteFile(filepath.Join(config.Dir, "history.json"), text, 0o600))
	}
	return summary, simpleOps, err
}

// clientHistory returns the records of all clients, including killed ones.
func (r *round) clientHistory() (attempts []check.Attempt, outcomes []check.OutcomeEvent) {
	end := now()
	for _, c := range r.clients {
		c.mu.Lock()
		for _, id := range slices.Sorted(maps.Keys(c.calls)) {
			for _, a := range c.calls[id].Attempts {
				if a.Return == 0 {
					a.Return = end // the call never returned
				}
				attempts = append(attempts, a)
			}
		}
		for _, h := range c.events {
			outcomes = append(outcomes, check.OutcomeEvent{Client: c.name, Session: h.Session, Request: h.Request, Return: h.At,
				Result: h.Attempt.Result})
		}
		c.mu.Unlock()
	}
	return attempts, outcomes
}

// boundApplyTimes sets an upper bound on each entry's apply time: the earliest response from that
// entry or a later one.
func boundApplyTimes(h check.History) {
	first := map[uint64]time.Duration{}
	for _, a := range h.Attempts {
		if a.Status == check.Completed {
			t, ok := first[a.Result.At.Entry]
			if !ok || a.Return < t {
				first[a.Result.At.Entry] = a.Return
			}
		}
	}
	latest := time.Duration(math.MaxInt64)
	for i, e := range slices.Backward(h.Log) {
		if t, ok := first[e.Index]; ok {
			latest = min(latest, t)
		}
		h.Log[i].Applied = latest
	}
}

// simpleLockHistory extracts the operations that the Porcupine model supports. Outcome events and
// grants returned by a Cancel are converted to responses to the original acquire.
func simpleLockHistory(h check.History) check.History {
	filtered, names := check.History{}, simpleLocks(0)
	if len(h.Base) > 0 {
		names = simpleLocks(h.Base[len(h.Base)-1].Commands[0].Number)
	}
	isSimpleLock := func(c model.Command) bool { return len(c.Claims) == 1 && slices.Contains(names, c.Claims[0].Name) }
	commands, grants := map[[2]uint64]model.Command{}, map[int64]bool{}
	for _, a := range h.Attempts {
		c := a.Command
		if c.Kind == "Acquire" && isSimpleLock(c) {
			commands[[2]uint64{c.Session, c.Request}] = c
			grants[a.Result.Grant.ID] = true
		}
	}
	addResponse := func(session, request uint64, response check.Attempt) {
		if c, ok := commands[[2]uint64{session, request}]; ok {
			grants[response.Result.Grant.ID] = true
			response.Command, response.Status = c, check.Completed
			filtered.Attempts = append(filtered.Attempts, response)
		}
	}
	for _, event := range h.OutcomeEvents {
		addResponse(event.Session, event.Request, check.Attempt{Client: event.Client, Call: event.Return, Return: event.Return,
			Result: event.Result})
	}
	for _, a := range h.Attempts {
		if a.Command.Kind == "Cancel" && a.Result.Grant.ID != 0 {
			addResponse(a.Command.Session, a.Command.Request, a)
		}
	}
	for _, a := range h.Attempts {
		switch c := a.Command; c.Kind {
		case "Acquire":
			if !isSimpleLock(c) {
				continue
			}
		case "Release":
			if c.Grant == 0 || !grants[c.Grant] {
				continue
			}
		case "OpenSession", "RenewSession", "CloseSession":
		default:
			continue
		}
		filtered.Attempts = append(filtered.Attempts, a)
	}
	return filtered
}

// simpleLocks returns the names that Porcupine checks in an epoch. Its model has no grace period, so
// clients move to new names once that has ended.
func simpleLocks(epoch uint32) []string {
	if epoch == 0 {
		return []string{"p", "q"}
	}
	return []string{fmt.Sprint("p", epoch), fmt.Sprint("q", epoch)}
}
