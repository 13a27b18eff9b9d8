package directory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// The ways back from a move (HF-31.6).
//
// An undecided move has one expiry, at which the directory aborts it. That is at first the deadline of the
// drain. It becomes later when both clusters pass the check, and earlier while they cannot be checked. A wrong
// clock can end a move early or late, but one that is known to be wrong neither starts a move nor revokes a grant.

const (
	// responseTimeout is how long a move waits for a cluster that it needs for its next step. It covers an election.
	responseTimeout = 5 * time.Second
	// handoverTimeout is the time from the check until the commit.
	handoverTimeout = 30 * time.Second
	// lapseDelay is how long after the expiry the source waits for the directory's decision.
	lapseDelay = 2 * time.Second
)

// abortDetail explains an abort. It is not stored, because the size of the directory is limited.
type abortDetail struct {
	move uint64
	text string
}

func (n *Node) noteAbort(namespace string, seen *dirv1.Entry, reason error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.aborts[namespace] = abortDetail{seen.GetMove().GetId(), errorText(reason)}
}

// abortFor aborts an undecided move, unless its entry has changed. reason may be nil.
func (n *Node) abortFor(ctx context.Context, namespace string, seen *dirv1.Entry, cause dirv1.AbortCause, reason error) error {
	return n.decide(ctx, "namespace.abort", namespace, ifUnchanged(namespace, seen, func(entry *dirv1.Entry) {
		n.noteAbort(namespace, seen, reason)
		abort(entry, cause)
	}))
}

// awaitBriefly handles a failed check. The namespace grants nothing meanwhile, so the move does not wait for the
// rest of a long drain timeout.
func (r *round) awaitBriefly(ctx context.Context, namespace string, seen *dirv1.Entry, failure error) error {
	if isRefusal(failure) {
		return failure
	}
	r.failures[namespace] = failure
	limit := r.node.Now().Add(responseTimeout)
	if !seen.GetExpiry().AsTime().After(limit) {
		return nil
	}
	return r.node.update(ctx, ifUnchanged(namespace, seen, func(entry *dirv1.Entry) { entry.Expiry = timestamppb.New(limit) }))
}

func (n *Node) abortExpiredMoves(ctx context.Context, s state) error {
	var expired []string
	for namespace, entry := range s.dir.GetEntries() {
		if isUndecided(entry.GetMove()) && !n.Now().Before(entry.GetExpiry().AsTime()) {
			expired = append(expired, namespace)
		}
	}
	slices.Sort(expired)
	for _, namespace := range expired {
		seen := s.dir.GetEntries()[namespace]
		last, cause := n.lastPoll(seen.GetHome()), dirv1.AbortCause_ABORT_CAUSE_TIMEOUT
		if !seen.GetChecked() && proto.Equal(seen.GetExpiry(), seen.GetMove().GetDeadline()) {
			cause = dirv1.AbortCause_ABORT_CAUSE_DEADLINE
		}
		if err := n.abortFor(ctx, namespace, seen, cause, cmp.Or(last.failures[namespace], last.err)); err != nil && !errors.Is(err, errConflict) {
			return err
		}
	}
	return nil
}

// lapseMoves lets a member grant locks again if the directory has not ended a move in time. This is safe at any
// moment, because it has no effect after a seal, a seal is refused while a grant exists, and tombstones protect
// the holders that have been revoked.
func (n *Node) lapseMoves(ctx context.Context, s state) error {
	var drains []lockcmd.Placement
	n.Local.View(func(t locktable.Table) { drains = t.DrainingPlacements() })
	for _, p := range drains {
		n.mu.Lock()
		due := n.lastContact // The directory may fail between sending its decision and the placement.
		n.mu.Unlock()
		if entry := entryOf(s.dir, p.Namespace); isUndecided(entry.GetMove()) && entry.GetGeneration() == p.Generation {
			due = entry.GetExpiry().AsTime()
		}
		if n.Now().Sub(due) < lapseDelay {
			continue
		}
		p.State = lockcmd.Lapsed
		if err := n.submit(ctx, &lockcmd.SetPlacement{Guard: s.guard(), Placement: p}); err != nil {
			return err
		}
		n.Logger.Warn("stopped draining a namespace, because the directory did not act on the deadline", "namespace", p.Namespace)
	}
	return nil
}

// reassignDeclined handles a home that is away in the entry's own generation. It could not import the settings
// after the commit, and can never serve that generation. The next one goes back to the source. If the record
// is from an old backup instead, or the source has been declared lost, the home gets another attempt.
func (r *round) reassignDeclined(ctx context.Context, namespace string, seen *dirv1.Entry) error {
	if r.report.GetGraceMs() > 0 { // An earlier incarnation may have served the namespace.
		return refusef("waiting for the grace period of cluster %s", r.name)
	}
	return r.node.decide(ctx, "namespace.reassign", namespace, func(d *dirv1.Directory) error {
		entry := entryOf(d, namespace)
		if !proto.Equal(entry, seen) || !same(d.GetClusters()[r.name].GetPinned(), r.report.GetCluster()) {
			return errConflict
		}
		d.TokenFloor = max(d.GetTokenFloor(), r.report.GetTokenCounter())
		switch move := entry.GetMove(); {
		case move.GetPhase() == phaseActivating && d.GetClusters()[move.GetSource()].GetPinned() != nil:
			r.node.noteAbort(namespace, seen, fmt.Errorf("cluster %s could not import the settings", r.name))
			entry.Home = move.GetSource()
			abort(entry, dirv1.AbortCause_ABORT_CAUSE_REFUSED)
		case isUndecided(move):
			abort(entry, dirv1.AbortCause_ABORT_CAUSE_REFUSED)
		default:
			entry.Generation, entry.Move = entry.GetGeneration()+1, nil
		}
		return nil
	})
}
