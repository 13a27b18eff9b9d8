package directory

import (
	"context"
	"errors"
	"fmt"
	"time"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// A member that has been down may have been declared lost, or reverted to an older copy (HF-31.10, HF-31.16). The
// directory may no longer have its endpoints, so the member has to ask.

const (
	// maxPollGap is how long a confirmed member goes without a poll before it checks its membership.
	maxPollGap = 2 * idleInterval
	// offlineTimeout is how long a member that may start offline waits for the directory.
	offlineTimeout = time.Second
)

// Confirmation records whether a cluster may grant locks without asking the others. Continuity implements it.
type Confirmation interface {
	Confirmed() bool
	Confirm()
}

// resumption is where the log of an unconfirmed member stood when its leader first asked.
type resumption struct{ term, index uint64 }

func isMember(s lockcmd.Sharding) bool { return s.Enabled() && !s.IsDirectory }

func (n *Node) isUnconfirmed(s lockcmd.Sharding) bool {
	return (isMember(s) || s.IsDirectory && len(n.Clusters) > 0) && !n.Confirmation.Confirmed()
}

// checkMembership makes a member give up the namespaces that are elsewhere, and confirms it. It returns the time
// until the next check, and must not run concurrently with itself.
func (n *Node) checkMembership(ctx context.Context) time.Duration {
	defer n.checked.Store(true)
	s := n.load()
	if isMember(s.Sharding) && n.isUnconfirmed(s.Sharding) {
		return n.seekConfirmation(ctx, s)
	}
	n.resumed = resumption{}
	n.mu.Lock()
	polled := n.Now().Sub(n.lastContact) < maxPollGap
	n.mu.Unlock()
	if polled || !isMember(s.Sharding) || !s.Reconciled {
		return busyInterval
	}
	if n.giveUp(ctx, s, n.findTakenOver(ctx, s)) != nil {
		return retryInterval
	}
	return idleInterval
}

func (n *Node) seekConfirmation(ctx context.Context, s state) time.Duration {
	err := n.confirm(ctx, s)
	n.mu.Lock()
	defer n.mu.Unlock()
	if err != nil && s.Reconciled && errorText(err) != n.refusal && ctx.Err() == nil {
		n.Logger.Warn("granting no locks until the directory confirms this cluster", "reason", err, "hint", confirmationHint(s.Name))
	}
	n.refusal = errorText(err)
	if err != nil && s.Reconciled {
		return retryInterval
	}
	return busyInterval
}

func confirmationHint(name string) string {
	return "if the directory is down, and this cluster was neither declared lost nor reverted, run `holdfast namespace force-reconcile " + name + "`"
}

// confirm asks the directory, and acts on its response before it lets clients in.
func (n *Node) confirm(ctx context.Context, s state) error {
	if s.DirectoryID == "" {
		return errors.New("it has not contacted this cluster yet")
	}
	if term := n.Local.Term(); n.resumed.term != term {
		n.Local.View(func(t locktable.Table) { n.resumed = resumption{term, t.Index()} })
	}
	askCtx := ctx
	if n.StartOffline {
		var cancel context.CancelFunc
		askCtx, cancel = context.WithTimeout(ctx, offlineTimeout)
		defer cancel()
	}
	resp, err := n.askDirectory(askCtx, s, true)
	switch {
	case err != nil && !n.StartOffline:
		return err
	case err != nil:
		n.Logger.Warn("starting without the directory's confirmation, because of --sharding-start-offline", "reason", err)
	}
	if err := n.checkRevert(ctx, s, resp); err != nil {
		return err
	}
	if s.Reconciled { // Otherwise it serves nothing, and the coordinator corrects its records.
		if err := n.giveUp(ctx, s, resp.GetTakenOver()); err != nil {
			return err
		}
	}
	n.resumed = resumption{}
	n.Confirmation.Confirm()
	return nil
}

// checkRevert protects the holders that this member has forgotten, if the directory has seen it further ahead.
func (n *Node) checkRevert(ctx context.Context, s state, resp *dirv1.CheckMembershipResponse) error {
	var evidence string
	switch {
	case resp.GetIndex() > n.resumed.index:
		evidence = fmt.Sprintf("the directory has seen this cluster at index %d, but the log resumed at %d", resp.GetIndex(), n.resumed.index)
	case resp.GetUndoneMove() != "" && s.Reconciled:
		evidence = "this cluster has forgotten its part in a move of namespace " + resp.GetUndoneMove()
	default:
		return nil
	}
	// The directory may also have seen the successor of a deposed leader.
	if err := n.Local.Barrier(ctx); err != nil {
		return err
	}
	if n.Local.Term() != n.resumed.term {
		return errors.New("the leader has changed")
	}
	return n.Local.Reverted(ctx, evidence, resp.GetTokenCounter())
}

func (n *Node) giveUp(ctx context.Context, s state, taken []*dirv1.Placement) error {
	for _, p := range taken {
		n.Logger.Error("this cluster was declared lost or reverted, and must stop serving a namespace", "namespace", p.GetNamespace(), "home", p.GetHome())
		change := &dirv1.Place{Placement: &dirv1.Placement{Namespace: p.GetNamespace(), Generation: p.GetGeneration(), State: away, Home: p.GetHome()}}
		_, err := n.apply(ctx, "", &dirv1.ApplyRequest{Cluster: s.self, Directory: s.attachedTo(), Change: &dirv1.ApplyRequest_Place{Place: change}})
		if err != nil {
			return err
		}
	}
	return nil
}

// findTakenOver asks the directory which of a member's namespaces have another home. It returns none after an
// error, because a member keeps serving while the directory is down.
func (n *Node) findTakenOver(ctx context.Context, s state) []*dirv1.Placement {
	resp, _ := n.askDirectory(ctx, s, false)
	return resp.GetTakenOver()
}

func (n *Node) askDirectory(ctx context.Context, s state, unconfirmed bool) (*dirv1.CheckMembershipResponse, error) {
	req := &dirv1.CheckMembershipRequest{Name: s.Name, Cluster: s.self, Directory: s.attachedTo(), Unconfirmed: unconfirmed}
	n.Local.View(func(t locktable.Table) {
		for _, p := range t.Placements() {
			if p.State < lockcmd.Sealed {
				req.Serving = append(req.Serving, &dirv1.Placement{Namespace: p.Namespace, Generation: p.Generation})
			}
		}
	})
	if len(req.GetServing()) == 0 && !unconfirmed {
		return &dirv1.CheckMembershipResponse{}, nil
	}
	reply, err := n.Transport.Call(ctx, n.Directory, req)
	resp, _ := reply.(*dirv1.CheckMembershipResponse)
	return resp, err
}

// answerMember responds to askDirectory. A stale directory may not know the member yet, but then it
// has no later generation of the member's namespaces either.
func (n *Node) answerMember(ctx context.Context, req *dirv1.CheckMembershipRequest) (*dirv1.CheckMembershipResponse, error) {
	if req.GetUnconfirmed() {
		if err := n.Local.Barrier(ctx); err != nil {
			return nil, err
		}
	}
	s, resp, name := n.load(), &dirv1.CheckMembershipResponse{}, req.GetName()
	record := s.dir.GetClusters()[name]
	switch {
	case !s.IsDirectory || s.self.GetClusterId() != req.GetDirectory().GetClusterId() || s.self.GetEpoch() < req.GetDirectory().GetEpoch():
		return nil, refusef("the endpoint does not belong to the caller's directory")
	case !s.surveyed():
		return nil, refusef("the directory has not surveyed all clusters yet")
	case req.GetUnconfirmed() && isSettling(record): // The next poll cancels the declaration, if it reaches the member.
		return nil, refusef("cluster %s has been declared lost", name)
	}
	isPinned := record.GetPinned().GetClusterId() == req.GetCluster().GetClusterId()
	for _, p := range req.GetServing() {
		entry := entryOf(s.dir, p.GetNamespace())
		if req.GetUnconfirmed() && same(req.GetDirectory(), s.self) && contradicts(s.dir, name, p) { // The next poll finds out why.
			return nil, refusef("the directory does not know how namespace %s came to cluster %s", p.GetNamespace(), name)
		}
		if isPinned && (entry.GetHome() == name || inProgress(entry.GetMove()) && !req.GetUnconfirmed()) {
			continue // The coordinator sends the next placement.
		}
		if entry.GetGeneration() > p.GetGeneration() {
			resp.TakenOver = append(resp.TakenOver, &dirv1.Placement{Namespace: p.GetNamespace(), Generation: entry.GetGeneration(), Home: entry.GetHome()})
		}
	}
	if req.GetUnconfirmed() && same(record.GetPinned(), req.GetCluster()) {
		resp.UndoneMove = findUndoneMove(s.dir, req)
		n.mu.Lock()
		defer n.mu.Unlock()
		if last := n.progress[name]; same(last.GetCluster(), req.GetCluster()) {
			resp.Index, resp.TokenCounter = last.GetIndex(), last.GetTokenCounter()
		}
	}
	return resp, nil
}

// findUndoneMove returns a namespace that the member still serves although it has sealed it, or does not serve in
// the generation in which it has completed a move.
func findUndoneMove(d *dirv1.Directory, req *dirv1.CheckMembershipRequest) string {
	served := map[string]uint64{}
	for _, p := range req.GetServing() {
		served[p.GetNamespace()] = p.GetGeneration()
	}
	for _, namespace := range sortedKeys(d.GetEntries()) {
		entry := d.GetEntries()[namespace]
		generation, serves := served[namespace]
		isHome := entry.GetHome() == req.GetName()
		if isHome && entry.GetMove() != nil && !inProgress(entry.GetMove()) && generation < entry.GetGeneration() || !isHome && serves && entry.GetMove() != nil {
			return namespace
		}
	}
	return ""
}
