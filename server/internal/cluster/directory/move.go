package directory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// A move of a namespace in generation 4 from east to west (HF-31.5):
//
//	directory                  east           west
//	east 4, draining           4 draining
//	                           4 sealed
//	west 5, activating                                       the point of no return
//	                                          5 serving
//	west 5, completed          5 away
//
// An abort gives generation 5 to east instead, which supersedes a seal that is still in flight.

const (
	phaseDraining   = v1.MovePhase_MOVE_PHASE_DRAINING
	phaseRevoking   = v1.MovePhase_MOVE_PHASE_REVOKING
	phaseActivating = v1.MovePhase_MOVE_PHASE_ACTIVATING
	phaseCompleted  = v1.MovePhase_MOVE_PHASE_COMPLETED
	phaseAborting   = v1.MovePhase_MOVE_PHASE_ABORTING
	phaseAborted    = v1.MovePhase_MOVE_PHASE_ABORTED

	// lapseDelay is how long after a drain's deadline the source waits for the directory's decision.
	lapseDelay = 2 * time.Second

	maxEntries = 4096
	// maxDirectoryBytes leaves room for the entries to grow, because a copy must fit in a request of 1 MiB.
	maxDirectoryBytes = 640 << 10
)

var errNotSharded = refusef("the cluster is not sharded; set --sharding-name on all of its nodes")

// isUndecided reports whether a move can still be committed or aborted.
func isUndecided(move *v1.NamespaceMove) bool {
	return move.GetPhase() == phaseDraining || move.GetPhase() == phaseRevoking
}

func inProgress(move *v1.NamespaceMove) bool {
	return move != nil && move.GetPhase() != phaseCompleted && move.GetPhase() != phaseAborted
}

// checkCoordinator fails unless this node can change the directory.
func (n *Node) checkCoordinator(s state) error {
	switch {
	case s.Name == "":
		return errNotSharded
	case s.IsDirectory:
		return n.checkSettings(s)
	}
	home := cmp.Or(s.locate(s.dir.GetName()), &v1.NamespaceHome{Endpoints: n.Directory})
	return apierror.Wrap(&v1.Error{
		Reason: apierror.WrongCluster, Home: home, Hint: "the request had no effect; send it to that cluster",
		Message: "the directory cluster is at " + strings.Join(home.GetEndpoints(), ", "),
	})
}

// loadSurveyed returns the state for a request that changes an entry.
func (n *Node) loadSurveyed(namespace string) (state, error) {
	s := n.load()
	if err := n.checkCoordinator(s); err != nil || s.surveyed() {
		return s, err
	}
	return s, unavailablef(namespace, "the directory has not surveyed all clusters yet")
}

func unavailablef(namespace, format string, args ...any) error {
	detail := apierror.New(apierror.NamespaceUnavailable, namespace, "")
	detail.Message = "cannot move namespace " + namespace + ": " + errorText(fmt.Errorf(format, args...))
	detail.Home = &v1.NamespaceHome{Namespace: namespace}
	return apierror.Wrap(detail)
}

func (n *Node) startMove(ctx context.Context, principal string, req *v1.MoveNamespaceRequest) (*v1.MoveNamespaceResponse, error) {
	namespace, target := req.GetNamespace(), req.GetCluster()
	s, err := n.loadSurveyed(namespace)
	if err != nil {
		return nil, err
	}
	seen := entryOf(s.dir, namespace)
	entry, listed := proto.CloneOf(seen), s.dir.GetEntries()[namespace] != nil
	switch move := seen.GetMove(); {
	case s.dir.GetClusters()[target] == nil:
		return nil, invalidf("cluster", "%s is not one of %s", target, strings.Join(sortedKeys(s.dir.GetClusters()), ", "))
	case inProgress(move) && move.GetTarget() != target:
		return nil, invalidf("namespace", "the move of %s to %s has not finished", namespace, move.GetTarget())
	case inProgress(move) || seen.GetHome() == target: // The update below confirms that s is current.
	case listed && req.GetCreate():
		return nil, invalidf("namespace", "%s already exists in cluster %s", namespace, seen.GetHome())
	default:
		if err := n.preflight(ctx, s, seen.GetHome(), req); err != nil {
			return nil, err
		}
		now := n.Now()
		entry.Move = &v1.NamespaceMove{
			Id: seen.GetGeneration() + 1, Source: seen.GetHome(), Target: target, Phase: phaseDraining, Revoke: req.GetRevoke(),
			StartTime: timestamppb.New(now), Deadline: timestamppb.New(now.Add(req.GetDrainTimeout().AsDuration())), StartedBy: principal,
		}
	}
	err = n.update(ctx, func(d *dirv1.Directory) error {
		if current := entryOf(d, namespace); !proto.Equal(current, seen) {
			return errConflict
		}
		d.Entries[namespace] = entry
		if !listed && (len(d.GetEntries()) > maxEntries || proto.Size(d) > maxDirectoryBytes) {
			return invalidf("namespace", "the directory is full; at most %d namespaces and %d bytes", maxEntries, maxDirectoryBytes)
		}
		return nil
	})
	if errors.Is(err, errConflict) {
		return n.startMove(ctx, principal, req)
	}
	resp := &v1.MoveNamespaceResponse{Entry: n.describeEntry(namespace, entry)}
	if !inProgress(entry.GetMove()) {
		resp.Entry.Move = nil
	}
	return resp, err
}

// preflight avoids draining a namespace for a move that cannot succeed.
func (n *Node) preflight(ctx context.Context, s state, source string, req *v1.MoveNamespaceRequest) error {
	namespace := req.GetNamespace()
	export, err := n.inspectReady(ctx, s, &dirv1.InspectRequest{Name: source, Namespace: namespace})
	if err != nil {
		return unavailablef(namespace, "cluster %s: %v", source, err)
	}
	if req.GetCreate() && findPlacement(export, namespace).GetGrants() > 0 {
		return invalidf("namespace", "%s has locks in cluster %s; move it instead", namespace, source)
	}
	target, err := n.inspectReady(ctx, s, &dirv1.InspectRequest{Name: req.GetCluster(), Namespace: namespace, CheckSettings: export.GetSettings()})
	if isRefusal(err) {
		return invalidf("cluster", "%s: %v", req.GetCluster(), err)
	} else if err != nil {
		return unavailablef(namespace, "cluster %s: %v", req.GetCluster(), err)
	}
	if export.GetAuthenticates() && !target.GetAuthenticates() {
		return invalidf("cluster", "%s does not authenticate its clients, so the move would open %s to everyone", req.GetCluster(), namespace)
	}
	return nil
}

// inspectReady fails unless the cluster is the pinned incarnation, and reconciled.
func (n *Node) inspectReady(ctx context.Context, s state, req *dirv1.InspectRequest) (*dirv1.InspectResponse, error) {
	report, err := n.inspectCluster(ctx, s, req)
	if err == nil && (!report.GetReconciled() || !same(report.GetCluster(), req.GetPinned())) {
		err = errors.New("it is not reconciled")
	}
	return report, err
}

// advanceMove takes the next step of a move, given that the home's record agrees with the entry.
func (r *round) advanceMove(ctx context.Context, entry *dirv1.Entry, have *dirv1.Placement) error {
	switch move := entry.GetMove(); {
	case !inProgress(move):
		return nil
	case !isUndecided(move):
		return r.node.finishMove(ctx, have.GetNamespace(), entry)
	case have.GetState() == sealed:
		return r.node.commitMove(ctx, r.state, have.GetNamespace(), entry)
	case r.report.GetGraceMs() > 0:
		return refusef("waiting for the grace period of cluster %s", r.name)
	case have.GetGrants() > 0:
		r.wait = min(r.wait, busyInterval)
		return nil
	}
	return r.place(ctx, entry, have, &dirv1.Placement{
		Namespace: have.GetNamespace(), Generation: entry.GetGeneration(), State: sealed, Home: entry.GetMove().GetTarget(),
	})
}

// commitMove makes the target the home of a namespace that the pinned incarnation of the source has sealed.
func (n *Node) commitMove(ctx context.Context, s state, namespace string, seen *dirv1.Entry) error {
	source, target := seen.GetHome(), seen.GetMove().GetTarget()
	export, err := n.inspectReady(ctx, s, &dirv1.InspectRequest{Name: source, Namespace: namespace})
	if err != nil {
		return err
	}
	if p := findPlacement(export, namespace); p.GetState() != sealed || p.GetGeneration() != seen.GetGeneration() {
		return errConflict // A deposed leader responded, or the move has ended.
	}
	// Safety does not depend on this check. It keeps the move abortable while the target is down.
	if _, err := n.inspectReady(ctx, s, &dirv1.InspectRequest{Name: target, Namespace: namespace, CheckSettings: export.GetSettings()}); err != nil {
		return refusef("cluster %s: %v", target, err)
	}
	return n.decide(ctx, "namespace.commit", namespace+" to "+target, func(d *dirv1.Directory) error {
		entry := entryOf(d, namespace)
		if entry.GetGeneration() != seen.GetGeneration() {
			return errConflict
		}
		if !same(d.GetClusters()[source].GetPinned(), export.GetCluster()) {
			return errConflict
		}
		entry.Generation++
		entry.Home, entry.Arrival, entry.Move.Phase = target, entry.GetGeneration(), phaseActivating
		d.TokenFloor = max(d.GetTokenFloor(), export.GetTokenCounter())
		return nil
	}, catalog.DirectoryRecord{Key: settingsPrefix + namespace, Value: export.GetSettings()})
}

// ifUnchanged returns an edit that applies change to an entry that still equals seen.
func ifUnchanged(namespace string, seen *dirv1.Entry, change func(*dirv1.Entry)) func(*dirv1.Directory) error {
	return func(d *dirv1.Directory) error {
		entry := d.GetEntries()[namespace]
		if !proto.Equal(entry, seen) {
			return errConflict
		}
		change(entry)
		return nil
	}
}

func (n *Node) finishMove(ctx context.Context, namespace string, seen *dirv1.Entry) error {
	phase, result := phaseCompleted, resultCompleted
	if seen.GetMove().GetPhase() == phaseAborting {
		phase, result = phaseAborted, resultAborted
	}
	err := n.update(ctx, ifUnchanged(namespace, seen, func(entry *dirv1.Entry) { entry.Move.Phase = phase }))
	if err == nil {
		n.moves.WithLabelValues(result).Inc()
		n.Logger.Info("finished a move", "namespace", namespace, "result", result, "home", seen.GetHome())
	}
	return err
}

func abort(entry *dirv1.Entry, cause dirv1.AbortCause) {
	entry.Generation++
	entry.Move.Phase, entry.AbortCause = phaseAborting, cause
}

func (n *Node) abortMove(ctx context.Context, req *v1.AbortMoveRequest) (*v1.AbortMoveResponse, error) {
	namespace, resp := req.GetNamespace(), &v1.AbortMoveResponse{}
	if _, err := n.loadSurveyed(namespace); err != nil {
		return nil, err
	}
	return resp, n.update(ctx, func(d *dirv1.Directory) error {
		entry := entryOf(d, namespace)
		switch move := entry.GetMove(); {
		case move == nil:
			return invalidf("namespace", "%s is not moving", namespace)
		case isUndecided(move):
			abort(entry, dirv1.AbortCause_ABORT_CAUSE_OPERATOR)
		case move.GetPhase() == phaseActivating || move.GetPhase() == phaseCompleted:
			return invalidf("namespace", "the move of %s to %s is already committed", namespace, move.GetTarget())
		}
		resp.Entry = n.describeEntry(namespace, entry)
		return nil
	})
}

// enforceDeadlines ends the drains that have timed out (HF-31.6). A wrong clock affects only when they end.
func (n *Node) enforceDeadlines(ctx context.Context, s state) error {
	var due []string
	for namespace, entry := range s.dir.GetEntries() {
		if move := entry.GetMove(); move.GetPhase() == phaseDraining && !n.Now().Before(move.GetDeadline().AsTime()) {
			due = append(due, namespace)
		}
	}
	slices.Sort(due)
	for _, namespace := range due {
		seen := s.dir.GetEntries()[namespace]
		action, change := "namespace.abort", func(entry *dirv1.Entry) { abort(entry, dirv1.AbortCause_ABORT_CAUSE_DEADLINE) }
		if seen.GetMove().GetRevoke() {
			action, change = "namespace.revoke", func(entry *dirv1.Entry) { entry.Move.Phase = phaseRevoking }
		}
		if err := n.decide(ctx, action, namespace, ifUnchanged(namespace, seen, change)); err != nil && !errors.Is(err, errConflict) {
			return err
		}
	}
	return nil
}

// lapseDrains lets a member grant locks again if the directory has not ended a drain in time (HF-31.6). This
// is safe at any moment, because it has no effect after a seal, and a seal is refused while a grant exists.
func (n *Node) lapseDrains(ctx context.Context, s state) error {
	var due []locktable.Placement
	n.Local.View(func(t *locktable.Table) {
		for namespace, entry := range s.dir.GetEntries() {
			if move := entry.GetMove(); inProgress(move) && n.Now().Sub(move.GetDeadline().AsTime()) >= lapseDelay {
				if p := t.Placement(namespace); p.State == locktable.Draining && p.Generation+1 == move.GetId() {
					due = append(due, p)
				}
			}
		}
	})
	slices.SortFunc(due, func(a, b locktable.Placement) int { return cmp.Compare(a.Namespace, b.Namespace) })
	for _, p := range due {
		p.State = locktable.Lapsed
		if err := n.submit(ctx, &locktable.SetPlacement{Guard: s.guard(), Placement: p}); err != nil {
			return err
		}
		n.Logger.Warn("stopped draining a namespace, because the directory did not act on the deadline", "namespace", p.Namespace)
	}
	return nil
}
