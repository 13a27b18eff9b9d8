package directory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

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
//	east 4, checked                                          both clusters could finish the move
//	                           4 sealed                      or first revoking, if grants remain
//	west 5, activating                                       the point of no return
//	                                          5 serving
//	west 5, completed          5 away
//
// An abort gives generation 5 to east instead, which supersedes a seal that is still in flight. deadline.go has
// the ways in which a move ends early.

const (
	phaseDraining   = v1.MovePhase_MOVE_PHASE_DRAINING
	phaseRevoking   = v1.MovePhase_MOVE_PHASE_REVOKING
	phaseActivating = v1.MovePhase_MOVE_PHASE_ACTIVATING
	phaseCompleted  = v1.MovePhase_MOVE_PHASE_COMPLETED
	phaseAborting   = v1.MovePhase_MOVE_PHASE_ABORTING
	phaseAborted    = v1.MovePhase_MOVE_PHASE_ABORTED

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
		return nil, invalidf("namespace", "the move of %s to %s has not finished; wait for it, or run: holdfast namespace move %s --abort", namespace, move.GetTarget(), namespace)
	case inProgress(move) || seen.GetHome() == target: // The update below confirms that s is current.
	case listed && req.GetCreate():
		return nil, invalidf("namespace", "%s already exists in cluster %s; move it instead", namespace, seen.GetHome())
	default:
		if err := n.CheckClock(); err != nil {
			return nil, unavailablef(namespace, "its deadline cannot be dated, because %v", err)
		}
		if err := n.preflight(ctx, s, seen.GetHome(), req); err != nil {
			return nil, err
		}
		now := n.Now()
		deadline := now.Add(req.GetDrainTimeout().AsDuration())
		entry.Move = &v1.NamespaceMove{
			Id: seen.GetGeneration() + 1, Source: seen.GetHome(), Target: target, Phase: phaseDraining, Revoke: req.GetRevoke(),
			StartTime: timestamppb.New(now), Deadline: timestamppb.New(deadline), StartedBy: principal,
		}
		if req.GetRevoke() {
			deadline = deadline.Add(responseTimeout)
		}
		entry.Expiry, entry.Checked = timestamppb.New(deadline), false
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
	departure, err := n.checkSource(ctx, s, source, namespace, req.GetRevoke())
	if err == nil && req.GetCreate() && findPlacement(departure, namespace).GetGrants() > 0 {
		return invalidf("namespace", "%s has locks in cluster %s; move it instead", namespace, source)
	}
	field := "namespace"
	if err == nil {
		field, err = "cluster", n.checkTarget(ctx, s, req.GetCluster(), namespace, departure)
	}
	switch {
	case isRefusal(err):
		return invalidf(field, "%v", err)
	case err != nil:
		return unavailablef(namespace, "%v", err)
	}
	return nil
}

// checkSource fails unless a cluster could hand over a namespace now. It returns the input of checkTarget.
func (n *Node) checkSource(ctx context.Context, s state, source, namespace string, revoke bool) (*dirv1.InspectResponse, error) {
	report, err := n.inspectReady(ctx, s, &dirv1.InspectRequest{
		Name: source, Namespace: namespace, Query: &dirv1.InspectRequest_Departure{Departure: &dirv1.Departure{Revoke: revoke}},
	})
	return report, describeObstacle(source, report, err)
}

// checkTarget fails unless a cluster could take over a namespace now, and grant its locks at once.
func (n *Node) checkTarget(ctx context.Context, s state, target, namespace string, departure *dirv1.InspectResponse) error {
	report, err := n.inspectReady(ctx, s, &dirv1.InspectRequest{
		Name: target, Namespace: namespace, Query: &dirv1.InspectRequest_Arrival{Arrival: departure.GetArrival()},
	})
	if err == nil && departure.GetAuthenticates() && !report.GetAuthenticates() {
		return refusef("%s does not authenticate its clients, so the move would open %s to everyone", target, namespace)
	}
	return describeObstacle(target, report, err)
}

// describeObstacle returns a refusal if a cluster has refused, and another error if the obstacle may pass.
func describeObstacle(name string, report *dirv1.InspectResponse, err error) error {
	switch {
	case isRefusal(err):
		return refusef("cluster %s: %v", name, err)
	case err != nil:
		return fmt.Errorf("cluster %s: %w", name, err)
	case report.GetGraceMs() > 0:
		return fmt.Errorf("cluster %s: the grace period of its recovery lasts another %d s", name, (report.GetGraceMs()+999)/1000)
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

// advanceMove takes the next step of a move, given that the home's record agrees with the entry. If a cluster
// refuses the step, the caller aborts the move.
func (r *round) advanceMove(ctx context.Context, entry *dirv1.Entry, have *dirv1.Placement) error {
	namespace, move := have.GetNamespace(), entry.GetMove()
	mustRevoke := move.GetRevoke() && !entry.GetChecked() && !r.node.Now().Before(move.GetDeadline().AsTime()) && r.node.CheckClock() == nil
	switch {
	case !inProgress(move):
		return nil
	case !isUndecided(move):
		return r.node.finishMove(ctx, namespace, entry)
	case have.GetState() == lapsed:
		return r.node.abortFor(ctx, namespace, entry, dirv1.AbortCause_ABORT_CAUSE_TIMEOUT, errors.New("the source lost contact with the directory"))
	case have.GetState() == sealed:
		return r.commitMove(ctx, namespace, entry)
	case have.GetGrants() > 0 && !mustRevoke:
		r.wait = min(r.wait, busyInterval)
		return nil
	case !entry.GetChecked():
		return r.recheckMove(ctx, namespace, entry, have.GetGrants() > 0)
	}
	return r.place(ctx, entry, have, &dirv1.Placement{Namespace: namespace, Generation: entry.GetGeneration(), State: sealed, Home: move.GetTarget()})
}

// recheckMove repeats the preflight before the source ends any session, because the drain may have lasted for
// hours. The source checks the size of its tombstones once more in the command that revokes.
func (r *round) recheckMove(ctx context.Context, namespace string, seen *dirv1.Entry, revoke bool) error {
	departure, err := r.node.checkSource(ctx, r.state, r.name, namespace, revoke)
	if err == nil {
		err = r.checkTarget(ctx, seen.GetMove().GetTarget(), namespace, departure)
	}
	if err != nil {
		return r.awaitBriefly(ctx, namespace, seen, err)
	}
	r.wait = 0
	edit := ifUnchanged(namespace, seen, func(entry *dirv1.Entry) {
		entry.Checked, entry.Expiry = true, timestamppb.New(r.node.Now().Add(handoverTimeout))
		if revoke {
			entry.Move.Phase = phaseRevoking
		}
	})
	if revoke {
		return r.node.decide(ctx, "namespace.revoke", namespace, edit)
	}
	return r.node.update(ctx, edit)
}

// checkTarget lets an unresponsive target delay a round by at most one timeout, however many moves lead to it.
func (r *round) checkTarget(ctx context.Context, target, namespace string, departure *dirv1.InspectResponse) error {
	if err := r.silent[target]; err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err := r.node.checkTarget(ctx, r.state, target, namespace, departure)
	if !isRefusal(err) {
		r.silent[target] = err
	}
	return err
}

// hasEnded reports whether the move in seen has been committed or aborted.
func hasEnded(d *dirv1.Directory, namespace string, seen *dirv1.Entry) bool {
	return entryOf(d, namespace).GetGeneration() != seen.GetGeneration()
}

// commitMove makes the target the home of a namespace that the pinned incarnation of the source has sealed.
func (r *round) commitMove(ctx context.Context, namespace string, seen *dirv1.Entry) error {
	n, target := r.node, seen.GetMove().GetTarget()
	pages, source, err := n.fetchExport(ctx, r.state, namespace, seen)
	if err != nil {
		return err
	}
	last := pages[len(pages)-1] // The commit stores it, so the export is complete if and only if the move is committed.
	for _, page := range pages[:len(pages)-1] {
		if _, err := n.storePage(ctx, page, func(s state) error {
			if hasEnded(s.dir, namespace, seen) {
				return errConflict
			}
			return nil
		}); err != nil {
			return err
		}
	}
	// Safety does not depend on this check. It keeps the move abortable while the target is down.
	departure := &dirv1.InspectResponse{Authenticates: source.GetAuthenticates(), Arrival: &dirv1.Arrival{Settings: pages[0].GetData()}}
	if err := r.checkTarget(ctx, target, namespace, departure); err != nil {
		return r.awaitBriefly(ctx, namespace, seen, err)
	}
	return n.decide(ctx, "namespace.commit", namespace+" to "+target, func(d *dirv1.Directory) error {
		if hasEnded(d, namespace, seen) {
			return errConflict
		}
		if !same(d.GetClusters()[r.name].GetPinned(), source.GetCluster()) {
			return errConflict
		}
		entry := entryOf(d, namespace)
		entry.Generation++
		entry.Home, entry.Arrival, entry.Move.Phase, entry.Expiry = target, entry.GetGeneration(), phaseActivating, nil
		d.TokenFloor = max(d.GetTokenFloor(), source.GetTokenCounter())
		return nil
	}, func(t locktable.Table) ([]catalog.DirectoryRecord, error) {
		records, _ := appendPage(t, last)
		if len(records) == 0 {
			return nil, errConflict // Another coordinator has replaced the earlier pages.
		}
		return records, nil
	})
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
	entry.Move.Phase, entry.AbortCause, entry.Expiry = phaseAborting, cause, nil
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
			return invalidf("namespace", "the move of %s to %s is already committed; once it has finished, undo it with: holdfast namespace move %s --to %s",
				namespace, move.GetTarget(), namespace, move.GetSource())
		}
		resp.Entry = n.describeEntry(namespace, entry)
		return nil
	})
}
