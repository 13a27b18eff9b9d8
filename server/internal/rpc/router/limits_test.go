package router

import (
	"context"
	"testing"
	"testing/synctest"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/ratelimit"
)

// HF-7.3, HF-16.3: if the node's own retry is throttled, the first attempt may still commit.
func TestThrottledRetryHasUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := locktable.New()
		session := table.Apply(lockcmd.Batch{Index: 1, Commands: []lockcmd.Command{
			&lockcmd.OpenSession{Namespace: "jobs", TTL: 1000},
			&lockcmd.SetPolicy{Policy: policy.Document{Quotas: []policy.Quota{{Namespace: "jobs", Rate: 1}}}},
		}}).Results[0].Session
		submitted := 0
		node := &rpctest.Node{OnSubmit: func(context.Context, proposer.Batch) (proposer.Response, error) {
			submitted++
			return proposer.Response{}, proposer.ErrOutcomeUnknown
		}}
		node.SetLeader("n1")
		node.Leading.Store(true)
		r := newTestRouter(node)
		r.Limits = ratelimit.New(func() *policy.Policy { return table.AdmissionState().Policy }, func(read func(locktable.Table)) { read(table) })
		reply, err := r.RouteToLeader(t.Context(), &peerv1.Call{Call: &peerv1.Call_Execute{Execute: &v1.ExecuteRequest{
			SessionId:  uint64(session),
			Operations: []*v1.Operation{{Operation: &v1.Operation_Acquire{Acquire: &v1.AcquireRequest{Name: "a", RequestId: 1}}}},
		}}})
		if err.GetReason() != apierror.OutcomeUnknown || submitted != 1 {
			t.Errorf("got %v, %v after %d proposals; want OUTCOME_UNKNOWN after one", reply, err, submitted)
		}
	})
}
