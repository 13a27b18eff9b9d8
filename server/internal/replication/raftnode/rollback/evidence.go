// Package rollback keeps a node that may have lost part of its own past from voting or granting (HF-10.11).
//
// Raft assumes that a disk never forgets. A reverted volume or a lost WAL block breaks that assumption, and
// the node cannot always tell by itself. Every process therefore has to prove that it is current. Either a
// leader brings it up to date, or it consults every source of evidence before it takes part in an election.
//
// See DESIGN.md.
package rollback

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// Kind says what follows from a piece of Evidence.
type Kind int

// The values of Kind.
const (
	// Committed states that the log of this incarnation was committed at least up to Evidence.Index. That is
	// no fault of a follower that lags. The node supports no candidate with a shorter log, and stops as for
	// Diverged if every voter or a confirmed leader lacks the index.
	Committed Kind = iota + 1
	// Diverged states that the node's data must never serve again. The node stops, and refuses to restart.
	Diverged
	// Mitigated states that the source has found a rollback and dealt with it. It is only reported.
	Mitigated
	// Applied states that this node has applied the entry at Evidence.Index, which its log lacked at startup. It
	// counts as Committed, unless the node lost the end of its log, for which it has the grace period. It is
	// then only reported. Detail must depend on nothing but the index, because later starts recognize it.
	Applied
)

// Evidence is what a source outside the node's log knows about its past. The zero value is no objection.
type Evidence struct {
	// Source is a constant such as "backup store".
	Source string
	// Detail is a clause for the operator, such as "the archive ends at index 57".
	Detail string
	Kind   Kind
	// Index is used only with Committed and Applied.
	Index uint64
}

// Self describes the node's log at startup.
type Self struct {
	Incarnation         datadir.Incarnation
	LastIndex, LastTerm uint64
}

// Witness is a source that is asked at every start, before the node votes or campaigns. Its answer is not
// needed, and the context of Ask is canceled, once a leader has brought the node up to date.
type Witness struct {
	// Name completes the sentence "waiting for ...".
	Name string
	// Required makes the node ask until it gets an answer. Otherwise it logs an error and continues.
	Required bool
	// Ask has 3s for each attempt.
	Ask func(ctx context.Context, self Self) (Evidence, error)
}

const (
	witnessTimeout       = 3 * time.Second
	witnessRetryInterval = 500 * time.Millisecond
	maxFindings          = 16
)

// consult asks a witness until it answers or the node no longer needs the answer.
func (g *Guard) consult(w Witness, self Self) {
	for {
		ctx, cancel := context.WithTimeout(g.unproven, witnessTimeout)
		evidence, err := w.Ask(ctx, self)
		cancel()
		if err == nil {
			g.Report(evidence)
		} else if !w.Required && g.unproven.Err() == nil {
			g.log.Warn("could not check whether this node's data is current", "source", w.Name, "error", err)
		}
		done := err == nil || !w.Required || g.unproven.Err() != nil
		g.update(func() {
			g.awaited[w.Name] = fmt.Errorf("waiting for %s: %w", w.Name, err)
			if done && g.lifetime.Err() == nil {
				delete(g.awaited, w.Name)
			}
		})
		if done {
			return
		}
		sleep(g.unproven, witnessRetryInterval)
	}
}

// Report acts on evidence. It may sync a file, so it must not be called while an entry is being applied.
func (g *Guard) Report(e Evidence) {
	g.update(func() {
		//exhaustive:enforce
		switch e.Kind {
		case Committed:
			g.raiseFloor(e)
		case Applied:
			g.weighApplied(e)
		case Diverged:
			g.stop(e.Source, e.Detail)
		case Mitigated:
			g.addFinding(Finding{Source: e.Source, Detail: e.Detail})
		}
	})
}

// raiseFloor requires the caller to hold mu.
func (g *Guard) raiseFloor(e Evidence) {
	if e.Index > g.floor.Index && g.lifetime.Err() == nil {
		g.floor = e
		g.tasks.Go(g.checkOwnLeadership)
	}
}

// weighApplied acts on evidence of the kind Applied. The log can stay shorter than a lost tail for several
// restarts, so the finding has to record which index that loss explains. The caller must hold mu.
func (g *Guard) weighApplied(e Evidence) {
	switch {
	case slices.ContainsFunc(g.verdict.Findings, func(f Finding) bool { return f.Source == e.Source && f.Detail == e.Detail }):
	case g.thisRun()[0].LostTail:
		g.recordFinding(Finding{Source: e.Source, Detail: e.Detail})
	default:
		g.raiseFloor(e)
	}
}

// Finding is the record of a rollback. It is reported until an operator clears it.
type Finding struct {
	Time   time.Time `json:"time"`
	Source string    `json:"source"`
	Detail string    `json:"detail"`
	// Run identifies the start that followed the rollback, if it is known. Several peers can report one.
	Run uint64 `json:"run,omitempty"`
	// Cleared findings are kept, so that the same evidence does not raise them again.
	Cleared bool `json:"cleared,omitempty"`
}

func (f Finding) String() string { return f.Source + ": " + f.Detail }

// addFinding records f unless it is known, or its source already has a finding. The caller must hold mu.
func (g *Guard) addFinding(f Finding) {
	if slices.ContainsFunc(g.verdict.Findings, func(old Finding) bool {
		return old.Source == f.Source && (!old.Cleared || old.Detail == f.Detail || f.Run != 0 && old.Run == f.Run)
	}) {
		return
	}
	g.recordFinding(f)
}

// recordFinding requires the caller to hold mu.
func (g *Guard) recordFinding(f Finding) {
	f.Time = time.Now().UTC().Truncate(time.Second)
	g.log.Error("rollback detected", "source", f.Source, "evidence", f.Detail)
	g.verdict.Findings = appendBounded(g.verdict.Findings, f, maxFindings)
	g.saveVerdict()
}

// Findings returns the findings that have not been cleared, oldest first.
func (g *Guard) Findings() []Finding {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(g.verdict.Findings), func(f Finding) bool { return f.Cleared })
}

// Clear ends the report of the current findings, and returns their number. It does not let a node vote that
// has yet to catch up.
func (g *Guard) Clear() (cleared int, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return 0, errClosed
	}
	next := g.verdict
	next.Findings = slices.Clone(next.Findings)
	for i := range next.Findings {
		if !next.Findings[i].Cleared {
			next.Findings[i].Cleared = true
			cleared++
		}
	}
	if cleared == 0 {
		return 0, nil
	}
	if err := next.write(g.config.Dir); err != nil {
		return 0, err
	}
	g.verdict = next
	return cleared, nil
}

var errClosed = errors.New("the node is stopping")

// stop makes the node stop for good. The caller must hold mu.
func (g *Guard) stop(source, detail string) {
	if g.verdict.Diverged != "" || g.closed {
		return
	}
	g.verdict.Diverged = source + ": " + detail
	g.saveVerdict()
	g.config.OnFatal(g.divergedError())
}

func (g *Guard) divergedError() error {
	return &datadir.StartError{Failure: datadir.RolledBack, Dir: g.config.Dir.Path(),
		Problem: "cannot be used after a rollback", Err: errors.New(g.verdict.Diverged)}
}

// appendBounded appends to a copy of list, and drops its oldest elements beyond limit.
func appendBounded[T any](list []T, element T, limit int) []T {
	return append(slices.Clone(list[max(0, len(list)+1-limit):]), element)
}
