package router

import (
	"context"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// oldLeaderGracePeriod is how long a replaced leader may still take to respond to a pending RPC.
const oldLeaderGracePeriod = 50 * time.Millisecond

// remoteLeaderAddr returns the leader's peer address, or "" if the leader is unknown or this node.
func (r *Router) remoteLeaderAddr() string {
	id, addr := r.Node.Leader()
	if id == r.NodeID {
		return ""
	}
	return addr
}

// remoteLeaderURL returns the leader's client URL, or "" if the leader is unknown or this node.
func (r *Router) remoteLeaderURL() string {
	id, _ := r.Node.Leader()
	if id == "" || id == r.NodeID {
		return ""
	}
	return r.Peers.ClientURL(id)
}

// hasLeader reports whether a request could currently be executed or forwarded.
func (r *Router) hasLeader() bool { return r.remoteLeaderAddr() != "" || r.Proposer.IsLeader() }

// localCluster returns the cluster ID and epoch of the local lock table.
func (r *Router) localCluster() *v1.ClusterRef {
	id, epoch := r.Cluster()
	return &v1.ClusterRef{ClusterId: id, Epoch: epoch}
}

// ClusterRef returns the ClusterRef for a response that is served from the local lock table.
func (r *Router) ClusterRef() *v1.ClusterRef {
	ref := r.localCluster()
	r.SetLeaderHint(ref)
	return ref
}

// SetLeaderHint adds the current term and the leader's URL to ref, so that the client can connect
// to the leader directly. It does nothing if ref is nil.
func (r *Router) SetLeaderHint(ref *v1.ClusterRef) {
	if ref != nil {
		ref.Term, ref.Leader = r.Node.Term(), r.remoteLeaderURL()
	}
}

// waitUntilLeaderReady blocks while this node has won an election but does not accept proposals
// yet. Followers already forward to it during that time and would otherwise have to retry.
func (r *Router) waitUntilLeaderReady(ctx context.Context) {
	for {
		changed := r.Node.LeaderChanged()
		if id, _ := r.Node.Leader(); id != r.NodeID || r.Proposer.IsLeader() {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// cancelOnLeaderChange returns a context for an RPC to the leader at addr. The context is canceled
// shortly after another node becomes leader, so that an unresponsive leader does not delay the
// retry (HF-10.3). The caller must cancel ctx eventually.
func (r *Router) cancelOnLeaderChange(ctx context.Context, addr string) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	// Start watching after a delay, by which time most RPCs have finished.
	time.AfterFunc(oldLeaderGracePeriod, func() {
		for ctx.Err() == nil {
			changed := r.Node.LeaderChanged()
			if current := r.remoteLeaderAddr(); current != "" && current != addr || r.Proposer.IsLeader() {
				time.AfterFunc(oldLeaderGracePeriod, cancel)
				return
			}
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	})
	return ctx
}
