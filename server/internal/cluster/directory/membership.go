package directory

import (
	"context"
	"time"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// This file limits the damage when a cluster returns after an operator has declared it lost (HF-31.10).
// The directory may no longer have its endpoints, so the member has to ask.

const (
	// maxPollGap is how long a member goes without a poll before it checks its membership.
	maxPollGap = 2 * idleInterval
	// A node that becomes a member's leader within startupPeriod of its start delays the commands of clients
	// until its first check has finished. They wait at most startupTimeout for the directory's response.
	// Later failovers are not delayed.
	startupPeriod  = 30 * time.Second
	startupTimeout = time.Second
)

// Admit returns when the leader may propose a client's command.
func (n *Node) Admit(ctx context.Context) error {
	if len(n.Directory) > 0 && n.startup.Err() == nil {
		select {
		case <-n.startup.Done():
		case <-time.After(startupTimeout):
			if !n.takenOver.Load() {
				n.endStartup()
			}
			<-n.startup.Done() // The commands of checkMembership have their own timeouts.
		}
	}
	return n.enable(ctx)
}

// watchMembership runs checkMembership whenever this node is the leader, until ctx is done.
func (n *Node) watchMembership(ctx context.Context) {
	defer time.AfterFunc(startupPeriod, n.endStartup).Stop()
	n.repeat(ctx, func() time.Duration { return n.checkMembership(ctx) })
}

// checkMembership makes a member give up the namespaces that the directory has taken over. It returns
// the time until the next check.
func (n *Node) checkMembership(ctx context.Context) time.Duration {
	defer n.endStartup()
	n.mu.Lock()
	polled := n.Now().Sub(n.lastContact) < maxPollGap
	n.mu.Unlock()
	s := n.load()
	if polled && n.startup.Err() != nil || s.IsDirectory || !s.Reconciled {
		return idleInterval
	}
	taken := n.findTakenOver(ctx, s)
	n.takenOver.Store(len(taken) > 0)
	for _, p := range taken {
		n.Logger.Error("this cluster was declared lost, and must stop serving a namespace", "namespace", p.GetNamespace(), "home", p.GetHome())
		change := &dirv1.Place{Placement: &dirv1.Placement{Namespace: p.GetNamespace(), Generation: p.GetGeneration(), State: away, Home: p.GetHome()}}
		_, err := n.apply(ctx, "", &dirv1.ApplyRequest{Cluster: s.self, Directory: s.attachedTo(), Change: &dirv1.ApplyRequest_Place{Place: change}})
		if err != nil {
			return retryInterval
		}
	}
	return idleInterval
}

// findTakenOver asks the directory which of a member's namespaces have another home. It returns none after an
// error, because a member keeps serving while the directory is down.
func (n *Node) findTakenOver(ctx context.Context, s state) []*dirv1.Placement {
	req := &dirv1.CheckMembershipRequest{Name: s.Name, Cluster: s.self, Directory: s.attachedTo()}
	n.Local.View(func(t *locktable.Table) {
		for _, p := range t.Placements() {
			if p.State < locktable.Sealed {
				req.Serving = append(req.Serving, &dirv1.Placement{Namespace: p.Namespace, Generation: p.Generation})
			}
		}
	})
	if len(req.GetServing()) == 0 {
		return nil
	}
	reply, _ := n.Transport.Call(ctx, n.Directory, req)
	resp, _ := reply.(*dirv1.CheckMembershipResponse)
	return resp.GetTakenOver()
}

// listTakenOver responds to findTakenOver. A stale directory may not know the member yet, but then it
// has no later generation of the member's namespaces either.
func (n *Node) listTakenOver(req *dirv1.CheckMembershipRequest) (*dirv1.CheckMembershipResponse, error) {
	s, resp := n.load(), &dirv1.CheckMembershipResponse{}
	if !s.surveyed() || s.self.GetClusterId() != req.GetDirectory().GetClusterId() || s.self.GetEpoch() < req.GetDirectory().GetEpoch() {
		return nil, refusef("the endpoint does not belong to the caller's directory")
	}
	isMember := s.dir.GetClusters()[req.GetName()].GetPinned().GetClusterId() == req.GetCluster().GetClusterId()
	for _, p := range req.GetServing() {
		entry := entryOf(s.dir, p.GetNamespace())
		if isMember && (entry.GetHome() == req.GetName() || inProgress(entry.GetMove())) {
			continue // The coordinator sends the next placement.
		}
		if entry.GetGeneration() > p.GetGeneration() {
			resp.TakenOver = append(resp.TakenOver, &dirv1.Placement{Namespace: p.GetNamespace(), Generation: entry.GetGeneration(), Home: entry.GetHome()})
		}
	}
	return resp, nil
}
