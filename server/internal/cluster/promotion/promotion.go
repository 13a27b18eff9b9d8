// Package promotion is the operator's side of promoting a standby (HF-25). It uses the public API to choose
// the node that receives PromoteStandby, and to wait for the result. The standbys elect the candidate themselves.
package promotion

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/parallel"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

const (
	// responseGrace is how long the other nodes have to respond after a standby has.
	responseGrace = 250 * time.Millisecond
	// statusTimeout covers a new connection and the node's poll of its unreachable members.
	statusTimeout = 3 * time.Second
	pollInterval  = 200 * time.Millisecond
	// promotedVoters is how many voters a promotion waits for. Further ones must first prove stable.
	promotedVoters = 3
)

var (
	// ErrMixedClusters means that the nodes belong to different clusters.
	ErrMixedClusters = errors.New("endpoints belong to different clusters")
	// ErrAbandoned means that the candidate gave up, which leaves the standbys unchanged.
	ErrAbandoned = errors.New("not promoted")
	// ErrUnfinished means that the wait ended first. The promotion may still finish.
	ErrUnfinished = errors.New("the promotion has not finished")
)

// StatusClient reads the status of one node.
type StatusClient interface {
	GetStatus(context.Context, *holdfastv1.GetStatusRequest) (*holdfastv1.GetStatusResponse, error)
}

// FindStandby returns the index of a node in the highest epoch, and its status. It prefers a standby. It
// fails if no node responds within timeout, or with ErrMixedClusters.
func FindStandby(ctx context.Context, nodes []StatusClient, timeout time.Duration) (found int, best *holdfastv1.GetStatusResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	mixed := false
	var mu sync.Mutex
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			status, callErr := n.GetStatus(ctx, &holdfastv1.GetStatusRequest{})
			mu.Lock()
			defer mu.Unlock()
			epoch, highest := status.GetCluster().GetEpoch(), best.GetCluster().GetEpoch()
			switch {
			case callErr != nil:
				if apierror.Detail(callErr) != nil || apierror.Detail(err) == nil { // a node explains more than the network
					err = callErr
				}
			case best != nil && status.GetCluster().GetClusterId() != best.GetCluster().GetClusterId():
				mixed = true
			case best == nil || epoch > highest || epoch == highest && !FromStandby(best):
				found, best = i, status
			}
			if FromStandby(status) { // the primary's endpoints may never respond
				time.AfterFunc(responseGrace, cancel)
			}
		})
	}
	wg.Wait()
	switch {
	case best == nil:
		return 0, nil, err
	case mixed:
		return 0, nil, ErrMixedClusters
	}
	return found, best, nil
}

// FindPrimary returns the ID of a node that reports that the given standby's cluster is healthy, or "". The
// operator may reach a primary from which the standbys are cut off.
func FindPrimary(ctx context.Context, nodes []StatusClient, standby *holdfastv1.GetStatusResponse) string {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	healthy := parallel.Map(nodes, func(n StatusClient) string {
		status, _ := n.GetStatus(ctx, &holdfastv1.GetStatusRequest{}) // a lost primary does not respond
		if status.GetHealthy() && status.GetCluster().GetClusterId() == standby.GetCluster().GetClusterId() && !FromStandby(status) {
			return status.GetNodeId()
		}
		return ""
	})
	return cmp.Or(healthy...)
}

// Await polls a standby until it is in a later epoch that has enough voters. It returns
// ErrAbandoned with the cause, or ErrUnfinished after wait.
func Await(ctx context.Context, node StatusClient, started *holdfastv1.PromoteStandbyResponse, wait time.Duration,
) (*holdfastv1.GetStatusResponse, error) {
	want, abandoned := min(len(started.GetStandbyIds()), promotedVoters), 0
	for deadline := time.Now().Add(wait); time.Now().Before(deadline); {
		call, cancel := context.WithTimeout(ctx, statusTimeout)
		status, _ := node.GetStatus(call, &holdfastv1.GetStatusRequest{}) // fails while the node restarts
		cancel()
		if status.GetCluster().GetEpoch() > started.GetPreviousEpoch() && status.GetHealthy() && CountVoters(status) >= want {
			return status, nil
		}
		if candidate := memberByID(status, started.GetNodeId()).GetStandby(); candidate != nil && !candidate.GetPromoting() {
			abandoned++
			if abandoned > 1 { // the first report could predate the promotion
				return nil, fmt.Errorf("%s was %w: %s", started.GetNodeId(), ErrAbandoned, cmp.Or(candidate.GetPromotionError(), "its process was restarted"))
			}
		}
		if !sleep.For(ctx, pollInterval) {
			return nil, ctx.Err()
		}
	}
	return nil, ErrUnfinished
}

func isStandby(m *holdfastv1.Member) bool {
	return m.GetKind() == holdfastv1.MemberKind_MEMBER_KIND_STANDBY
}

// IsComplete reports whether status is that of a promoted cluster with no standby left to join it.
func IsComplete(status *holdfastv1.GetStatusResponse) bool {
	return status.GetPromoted() && !slices.ContainsFunc(status.GetMembers(), isStandby)
}

// FromStandby reports whether the node that reported status is a standby.
func FromStandby(status *holdfastv1.GetStatusResponse) bool {
	return isStandby(memberByID(status, status.GetNodeId()))
}

func memberByID(status *holdfastv1.GetStatusResponse, id string) *holdfastv1.Member {
	for _, m := range status.GetMembers() {
		if m.GetNodeId() == id {
			return m
		}
	}
	return nil
}

// CountVoters returns the number of members that vote.
func CountVoters(status *holdfastv1.GetStatusResponse) (voters int) {
	for _, m := range status.GetMembers() {
		if m.GetRole() != holdfastv1.MemberRole_MEMBER_ROLE_LEARNER {
			voters++
		}
	}
	return voters
}
