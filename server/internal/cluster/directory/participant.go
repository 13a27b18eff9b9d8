package directory

import (
	"cmp"
	"context"
	"fmt"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy/policyproto"
)

// This file implements DirectoryService, through which every cluster, including the directory cluster
// itself, follows the coordinator.

const (
	serving  = dirv1.State_STATE_SERVING
	draining = dirv1.State_STATE_DRAINING
	revoking = dirv1.State_STATE_REVOKING
	lapsed   = dirv1.State_STATE_LAPSED
	sealed   = dirv1.State_STATE_SEALED
	away     = dirv1.State_STATE_AWAY
)

// The two types list the same states in the same order.
func tableState(s dirv1.State) lockcmd.PlacementState { return lockcmd.PlacementState(s - serving) }

func reportPlacement(p lockcmd.Placement) *dirv1.Placement {
	return &dirv1.Placement{Namespace: p.Namespace, Generation: p.Generation, Home: p.Home, State: serving + dirv1.State(p.State)}
}

func (n *Node) identify(req *dirv1.IdentifyRequest) error {
	if s := n.load(); !s.IsDirectory || !same(s.self, req.GetDirectory()) {
		return refusef("the endpoint belongs to cluster %s in epoch %d", s.self.GetClusterId(), s.self.GetEpoch())
	}
	return nil
}

// inspect needs no read barrier, because acting on a stale report is as safe as a delayed message.
func (n *Node) inspect(req *dirv1.InspectRequest) (report *dirv1.InspectResponse, err error) {
	n.Local.View(func(t locktable.Table) {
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

func (n *Node) newReport(t locktable.Table, s state, req *dirv1.InspectRequest) (*dirv1.InspectResponse, error) {
	report := &dirv1.InspectResponse{
		Cluster: s.self, Directory: s.attachedTo(), Reconciled: s.Reconciled,
		Index: t.Index(), Unconfirmed: n.isUnconfirmed(s.Sharding),
		GraceMs: t.GraceRemaining(), TokenCounter: t.TokenCounter(), Authenticates: n.Authenticates,
		Copy: &dirv1.Directory{SurveyedBy: s.dir.GetSurveyedBy(), Version: s.dir.GetVersion(), Clusters: s.dir.GetClusters()},
	}
	if current := t.AdmissionState(); req.KnownPolicyRevision != nil && req.GetKnownPolicyRevision() != current.Revision {
		report.Policy, report.PolicyRevision = policyproto.ToProto(current.Policy.Document()), current.Revision
	}
	placements := []lockcmd.Placement{t.Placement(req.GetNamespace())}
	if req.GetNamespace() == "" {
		placements = t.Placements()
	}
	for _, p := range placements {
		out := reportPlacement(p)
		if req.GetNamespace() != "" || p.State > lockcmd.Serving && p.State < lockcmd.Away {
			grants, tombstones := t.Remaining(p.Namespace)
			out.Grants, out.Tombstones = uint32(grants), uint32(tombstones)
		}
		if req.GetSurvey() {
			out.Export = exportsOf(t, p.Namespace).GetComplete()
		}
		report.Placements = append(report.Placements, out)
	}
	return report, n.answerQuery(t, req, report)
}

func (n *Node) answerQuery(t locktable.Table, req *dirv1.InspectRequest, report *dirv1.InspectResponse) error {
	switch namespace := req.GetNamespace(); query := req.GetQuery().(type) {
	case *dirv1.InspectRequest_Departure:
		memory, err := t.CheckExport(namespace, query.Departure.GetRevoke())
		if err != nil {
			return refusef("%v; let holders release, and let minimum holds expire or end them with 'holdfast clear'", err)
		}
		// Nothing has reserved the tombstones of revoked grants, which count for more bytes than the grants.
		if quota := t.AdmissionState().Policy.NamespaceQuota(namespace).MaxBytes; query.Departure.GetRevoke() && quota > 0 && uint64(memory) >= quota {
			return refusef("the revoked locks would use %d bytes, and so all of the namespace's max_bytes of %d; raise that quota", memory, quota)
		}
		report.Arrival = &dirv1.Arrival{Settings: t.ExportSettings(namespace), MemoryBytes: memory}
	case *dirv1.InspectRequest_Arrival:
		if err := cmp.Or(t.CheckImport(namespace, query.Arrival.GetSettings()), t.CheckRoom(query.Arrival.GetMemoryBytes())); err != nil {
			return refusef("cannot import %s: %v; make room there, or choose another cluster", namespace, err)
		}
	case *dirv1.InspectRequest_TombstonesAfter:
		page := t.ExportTombstones(namespace, lockcmd.GrantID(query.TombstonesAfter), n.pageBytes)
		report.Page, report.LastTombstone, report.LongestTombstoneMs = page.Data, int64(page.Last), page.Longest
	case *dirv1.InspectRequest_StoredPage:
		page, err := pageOf(t, namespace, 0, query.StoredPage)
		report.Page = page.GetData()
		return err
	}
	return nil
}

// apply makes one change. The lock table checks the guard at the command's position in the log.
func (n *Node) apply(ctx context.Context, principal string, req *dirv1.ApplyRequest) (*dirv1.ApplyResponse, error) {
	s, guard := n.load(), guardOf(req.GetCluster(), req.GetDirectory())
	switch {
	case s.Name == "":
		return nil, errNotSharded
	case req.GetCluster().GetClusterId() != s.self.GetClusterId():
		return nil, errWrongIncarnation
	case req.GetStore() == nil:
		return &dirv1.ApplyResponse{}, n.change(ctx, s, guard, principal, req)
	}
	next, err := n.storePage(ctx, req.GetStore(), func(s state) error {
		if guard != s.guard() {
			return errWrongIncarnation
		}
		return nil
	})
	return &dirv1.ApplyResponse{NextPage: next}, err
}

func (n *Node) change(ctx context.Context, s state, guard lockcmd.IncarnationGuard, principal string, req *dirv1.ApplyRequest) error {
	commit := func(action, target string, command lockcmd.Command) error {
		return n.Local.Audit(ctx, principal, action, target, func() error { return n.submit(ctx, command) })
	}
	switch change := req.GetChange().(type) {
	case *dirv1.ApplyRequest_Attach:
		if err := n.checkAttach(ctx, s, req); err != nil {
			return err
		}
		return commit("sharding.attach", fmt.Sprintf("%s in epoch %d", guard.DirectoryID, guard.DirectoryEpoch),
			&lockcmd.AttachDirectory{Guard: s.guard(), DirectoryID: guard.DirectoryID, DirectoryEpoch: guard.DirectoryEpoch})
	case *dirv1.ApplyRequest_Place:
		p := change.Place.GetPlacement()
		target := fmt.Sprintf("%s %v in generation %d", p.GetNamespace(), tableState(p.GetState()), p.GetGeneration())
		return n.Local.Audit(ctx, principal, "sharding.place", target, func() error { return n.setPlacement(ctx, guard, change.Place) })
	case *dirv1.ApplyRequest_Reconcile:
		return commit("sharding.reconcile", s.Name, &lockcmd.Reconcile{Guard: guard, TokenFloor: change.Reconcile.GetTokenFloor()})
	case *dirv1.ApplyRequest_Tokens:
		tokens, err := decompress(change.Tokens)
		if err != nil {
			return invalidf("tokens", "%v", err)
		}
		return commit("sharding.sync_tokens", s.Name, &lockcmd.SyncTokens{Guard: guard, Tokens: tokens})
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

// setPlacement decides by the cluster's own record whether to import, because the coordinator's report may be
// stale, and the export must not replace settings that are in use.
func (n *Node) setPlacement(ctx context.Context, guard lockcmd.IncarnationGuard, place *dirv1.Place) error {
	p := place.GetPlacement()
	command := &lockcmd.SetPlacement{
		Guard: guard, TokenFloor: place.GetTokenFloor(),
		Placement: lockcmd.Placement{Namespace: p.GetNamespace(), Generation: p.GetGeneration(), State: tableState(p.GetState()), Home: p.GetHome()},
	}
	var have lockcmd.Placement
	n.Local.View(func(t locktable.Table) { have = t.Placement(p.GetNamespace()) })
	if command.Placement.After(have) && lacksSettings(reportPlacement(have), place.GetExportGeneration()) {
		return n.importExport(ctx, command, place)
	}
	return n.submit(ctx, command)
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
