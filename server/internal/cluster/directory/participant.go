package directory

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// This file implements DirectoryService, through which every cluster, including the directory cluster
// itself, follows the coordinator.

const (
	serving  = dirv1.State_STATE_SERVING
	draining = dirv1.State_STATE_DRAINING
	revoking = dirv1.State_STATE_REVOKING
	sealed   = dirv1.State_STATE_SEALED
	away     = dirv1.State_STATE_AWAY
)

// tableStates lists the lock table's states in the order of dirv1.State.
var tableStates = []locktable.PlacementState{locktable.Serving, locktable.Draining, locktable.Revoking, locktable.Sealed, locktable.Away}

func (n *Node) identify(req *dirv1.IdentifyRequest) error {
	if s := n.load(); !s.IsDirectory || !same(s.self, req.GetDirectory()) {
		return refusef("the endpoint belongs to cluster %s in epoch %d", s.self.GetClusterId(), s.self.GetEpoch())
	}
	return nil
}

// inspect needs no read barrier, because acting on a stale report is as safe as a delayed message.
func (n *Node) inspect(req *dirv1.InspectRequest) (report *dirv1.InspectResponse, err error) {
	n.Local.View(func(t *locktable.Table) {
		switch s := n.stateOf(t); {
		case s.Name == "":
			err = cmp.Or(n.checkSettings(s), errNotSharded)
		case s.Name != req.GetName():
			err = refusef("the endpoint belongs to cluster %s", s.Name)
		case t.ClusterID() == req.GetPinned().GetClusterId() && t.Epoch() < req.GetPinned().GetEpoch():
			err = refusef("the endpoint is in epoch %d, but the cluster was recovered in epoch %d", t.Epoch(), req.GetPinned().GetEpoch())
		default:
			report, err = n.newReport(t, s, req)
		}
	})
	n.mu.Lock()
	defer n.mu.Unlock()
	if err == nil {
		n.lastContact = n.Now()
	}
	return report, err
}

func (n *Node) newReport(t *locktable.Table, s state, req *dirv1.InspectRequest) (*dirv1.InspectResponse, error) {
	report := &dirv1.InspectResponse{
		Cluster: s.self, Directory: s.attachedTo(), Reconciled: s.Reconciled,
		GraceMs: t.GraceRemaining(), TokenCounter: t.TokenCounter(), Authenticates: n.Authenticates,
		Copy: &dirv1.Directory{SurveyedBy: s.dir.GetSurveyedBy(), Version: s.dir.GetVersion(), Clusters: s.dir.GetClusters()},
	}
	add := func(p locktable.Placement, count bool) {
		if p.State == locktable.Lapsed {
			p.State = locktable.Draining // The coordinator has the same choices in both states.
		}
		out := &dirv1.Placement{
			Namespace: p.Namespace, Generation: p.Generation, Home: p.Home, State: serving + dirv1.State(slices.Index(tableStates, p.State)),
		}
		if count {
			grants, tombstones := t.Remaining(p.Namespace)
			out.Grants, out.Tombstones = uint32(grants), uint32(tombstones)
		}
		report.Placements = append(report.Placements, out)
	}
	switch namespace := req.GetNamespace(); {
	case namespace == "":
		for _, p := range t.Placements() {
			add(p, p.State > locktable.Serving && p.State < locktable.Sealed)
		}
	case len(req.GetCheckSettings()) > 0:
		if err := t.CheckImport(namespace, req.GetCheckSettings()); err != nil {
			return nil, refusef("cannot import the settings of %s: %v", namespace, err)
		}
	default:
		add(t.Placement(namespace), true)
		report.Settings = t.ExportSettings(namespace)
	}
	return report, nil
}

// apply makes one change. The lock table checks the guard at the command's position in the log.
func (n *Node) apply(ctx context.Context, principal string, req *dirv1.ApplyRequest) error {
	s, guard := n.load(), guardOf(req.GetCluster(), req.GetDirectory())
	if s.Name == "" {
		return errNotSharded
	}
	if req.GetCluster().GetClusterId() != s.self.GetClusterId() {
		return errWrongIncarnation
	}
	commit := func(action, target string, command locktable.Command) error {
		return n.Local.Audit(ctx, principal, action, target, func() error { return n.submit(ctx, command) })
	}
	switch change := req.GetChange().(type) {
	case *dirv1.ApplyRequest_Attach:
		if err := n.checkAttach(ctx, s, req); err != nil {
			return err
		}
		return commit("sharding.attach", fmt.Sprintf("%s in epoch %d", guard.DirectoryID, guard.DirectoryEpoch),
			&locktable.AttachDirectory{Guard: s.guard(), DirectoryID: guard.DirectoryID, DirectoryEpoch: guard.DirectoryEpoch})
	case *dirv1.ApplyRequest_Place:
		p := change.Place.GetPlacement()
		next := locktable.Placement{Namespace: p.GetNamespace(), Generation: p.GetGeneration(), State: tableStates[p.GetState()-serving], Home: p.GetHome()}
		return commit("sharding.place", fmt.Sprintf("%s %v in generation %d", next.Namespace, next.State, next.Generation),
			&locktable.SetPlacement{Guard: guard, Placement: next, TokenFloor: change.Place.GetTokenFloor(), Settings: change.Place.GetSettings()})
	case *dirv1.ApplyRequest_Reconcile:
		return commit("sharding.reconcile", s.Name, &locktable.Reconcile{Guard: guard, TokenFloor: change.Reconcile.GetTokenFloor()})
	case *dirv1.ApplyRequest_Tokens:
		tokens, err := decompress(change.Tokens)
		if err != nil {
			return invalidf("tokens", "%v", err)
		}
		return commit("sharding.sync_tokens", s.Name, &locktable.SyncTokens{Guard: guard, Tokens: tokens})
	case *dirv1.ApplyRequest_Copy:
		if s.IsDirectory || guard != s.guard() {
			return errWrongIncarnation
		}
		if isCurrent(s.dir, change.Copy) {
			return nil
		}
		return n.write(ctx, s, change.Copy)
	}
	return invalidf("change", "missing or unsupported")
}

// isCurrent reports whether a copy is at least as recent as d.
func isCurrent(stored, d *dirv1.Directory) bool {
	return same(stored.GetSurveyedBy(), d.GetSurveyedBy()) && stored.GetVersion() >= d.GetVersion()
}

// checkAttach decides whether to follow a directory. A rehearsal of a restore has a higher epoch and
// possibly valid credentials, so a member also asks the endpoints in its own settings (HF-31.4).
func (n *Node) checkAttach(ctx context.Context, s state, req *dirv1.ApplyRequest) error {
	sender := req.GetDirectory()
	switch known := s.DirectoryID == sender.GetClusterId(); {
	case !same(req.GetCluster(), s.self):
		return errWrongIncarnation
	case s.IsDirectory && same(sender, s.self):
		return nil
	case s.IsDirectory:
		return refusef("it is a directory cluster itself")
	case known && sender.GetEpoch() < s.DirectoryEpoch:
		return refusef("it follows a later incarnation of the directory, in epoch %d", s.DirectoryEpoch)
	case !known && s.DirectoryID != "" && !req.GetAttach().GetReplace():
		return refusef("it follows the directory with cluster ID %s; restore that cluster, or declare it lost", s.DirectoryID)
	}
	if err := n.checkSettings(s); err != nil {
		return err
	}
	if _, err := n.Transport.Call(ctx, n.Directory, &dirv1.IdentifyRequest{Directory: sender}); err != nil {
		return refusef("it cannot confirm this directory through its --sharding-directory: %v", err)
	}
	return nil
}
