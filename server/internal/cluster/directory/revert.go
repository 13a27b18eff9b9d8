package directory

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	"github.com/holdfast-dev/holdfast/server/internal/parallel"
)

// A directory cluster whose disks were all reverted has forgotten decisions that its members have acted on (HF-31.17).

// inquiryTimeout is how long a directory cluster that has been down waits for a member that does not respond.
const inquiryTimeout = 2 * time.Second

// confirmDirectory lets clients into a directory cluster that has been down, unless a member shows that it is behind.
func (n *Node) confirmDirectory(ctx context.Context, s state) error {
	if !s.IsDirectory || !n.isUnconfirmed(s.Sharding) {
		return nil
	}
	all := n.inquire(ctx, s)
	for _, name := range sortedKeys(all) {
		if err := n.checkCurrent(ctx, name, all[name]); err != nil {
			return err
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	n.Confirmation.Confirm()
	return nil
}

// inquire returns the reports of the members that respond in time. It calls all endpoints at once, so that a dead node
// does not hide its cluster. The settings may list members that the stored directory has forgotten.
func (n *Node) inquire(ctx context.Context, s state) reports {
	var mu sync.Mutex
	all := reports{}
	names := slices.Concat(sortedKeys(n.Clusters), sortedKeys(s.dir.GetClusters()))
	slices.Sort(names)
	parallel.Each(slices.Compact(names), func(name string) {
		if name == s.Name {
			return
		}
		endpoints := n.Clusters[name]
		if endpoints == nil {
			endpoints = s.dir.GetClusters()[name].GetEndpoints()
		}
		if report := n.inspectAny(ctx, endpoints, &dirv1.InspectRequest{Name: name, Pinned: s.dir.GetClusters()[name].GetPinned()}); report != nil {
			mu.Lock()
			defer mu.Unlock()
			all[name] = report
		}
	})
	return all
}

// inspectAny asks all endpoints of a member at once. It returns the first report, or nil if none answers in time.
func (n *Node) inspectAny(ctx context.Context, endpoints []string, request *dirv1.InspectRequest) *dirv1.InspectResponse {
	ctx, cancel := context.WithTimeout(ctx, inquiryTimeout)
	defer cancel()
	var first atomic.Pointer[dirv1.InspectResponse]
	parallel.Each(endpoints, func(endpoint string) {
		reply, err := n.Transport.Call(ctx, []string{endpoint}, request)
		if report, ok := reply.(*dirv1.InspectResponse); ok && err == nil {
			first.CompareAndSwap(nil, report)
			cancel()
		}
	})
	return first.Load()
}

// checkCurrent stops this node if a member's report proves that the directory cluster is behind its own past.
func (n *Node) checkCurrent(ctx context.Context, name string, report *dirv1.InspectResponse) error {
	if findLostDecision(n.load(), name, report) == "" {
		return nil
	}
	// The member may also have heard from the successor of a deposed leader.
	if err := n.Local.Barrier(ctx); err != nil {
		return err
	}
	evidence := findLostDecision(n.load(), name, report)
	if evidence == "" {
		return nil
	}
	n.Local.Diverged(ctx, evidence)
	return errors.New(evidence)
}

// findLostDecision describes what a member has had from the directory that s does not contain, or returns "".
func findLostDecision(s state, name string, report *dirv1.InspectResponse) string {
	followed, stored := report.GetDirectory(), report.GetCopy()
	switch {
	case s.Reconciled && followed.GetClusterId() == s.self.GetClusterId() && followed.GetEpoch() > s.self.GetEpoch():
		return fmt.Sprintf("cluster %s follows epoch %d of this cluster, but this data is from epoch %d", name, followed.GetEpoch(), s.self.GetEpoch())
	case !same(stored.GetSurveyedBy(), s.self):
		return ""
	case stored.GetVersion() > s.dir.GetVersion():
		return fmt.Sprintf("cluster %s has version %d of the directory, but this cluster has only version %d", name, stored.GetVersion(), s.dir.GetVersion())
	}
	// While the member was out of reach, other changes may have used up the forgotten versions.
	for _, p := range report.GetPlacements() {
		if contradicts(s.dir, name, p) {
			return fmt.Sprintf("cluster %s has taken part in a move of namespace %s that this cluster has forgotten", name, p.GetNamespace())
		}
	}
	return ""
}

// contradicts reports whether a member's record cannot stem from d or from any earlier version of it.
func contradicts(d *dirv1.Directory, name string, p *dirv1.Placement) bool {
	entry := entryOf(d, p.GetNamespace())
	return p.GetGeneration() > entry.GetGeneration() || p.GetGeneration() == entry.GetGeneration() && p.GetState() < sealed && entry.GetHome() != name
}
