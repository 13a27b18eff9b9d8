package promotion

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// fakeNode responds with each status in turn, and repeats the last. Without any, it never responds.
type fakeNode []*holdfastv1.GetStatusResponse

func (n *fakeNode) GetStatus(ctx context.Context, _ *holdfastv1.GetStatusRequest) (*holdfastv1.GetStatusResponse, error) {
	if len(*n) == 0 {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	status := (*n)[0]
	if len(*n) > 1 {
		*n = (*n)[1:]
	}
	return status, nil
}

func standbyStatus(cluster string, state *holdfastv1.StandbyStatus) *holdfastv1.GetStatusResponse {
	return &holdfastv1.GetStatusResponse{
		NodeId: "dr1", Cluster: &holdfastv1.ClusterRef{ClusterId: cluster, Epoch: 1},
		Members: []*holdfastv1.Member{{NodeId: "dr1", Kind: holdfastv1.MemberKind_MEMBER_KIND_STANDBY, Standby: state}},
	}
}

func voterStatus(epoch uint32, voters int) *holdfastv1.GetStatusResponse {
	return &holdfastv1.GetStatusResponse{
		Healthy: true, Cluster: &holdfastv1.ClusterRef{ClusterId: "a", Epoch: epoch},
		Members: slices.Repeat([]*holdfastv1.Member{{Role: holdfastv1.MemberRole_MEMBER_ROLE_FOLLOWER}}, voters),
	}
}

func TestFindStandby(t *testing.T) {
	for name, c := range map[string]struct {
		first, second *fakeNode
		wantErr       error
		wantElapsed   time.Duration
	}{
		"prefers a standby":         {first: &fakeNode{voterStatus(1, 3)}, second: &fakeNode{standbyStatus("a", nil)}},
		"prefers a later epoch":     {first: &fakeNode{standbyStatus("a", nil)}, second: &fakeNode{voterStatus(2, 3)}},
		"leaves a silent primary":   {first: &fakeNode{}, second: &fakeNode{standbyStatus("a", nil)}, wantElapsed: responseGrace},
		"rejects a foreign cluster": {first: &fakeNode{standbyStatus("a", nil)}, second: &fakeNode{standbyStatus("b", nil)}, wantErr: ErrMixedClusters},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			found, _, err := FindStandby(t.Context(), []StatusClient{c.first, c.second}, time.Minute)
			if !errors.Is(err, c.wantErr) || err == nil && found != 1 || time.Since(start) != c.wantElapsed {
				t.Errorf("%s: got node %d and error %v after %v", name, found, err, time.Since(start))
			}
		})
	}
}

func TestAwait(t *testing.T) {
	idle, promoting := standbyStatus("a", &holdfastv1.StandbyStatus{}), standbyStatus("a", &holdfastv1.StandbyStatus{Promoting: true})
	started := &holdfastv1.PromoteStandbyResponse{NodeId: "dr1", PreviousEpoch: 1, StandbyIds: []string{"dr1", "dr2", "dr3", "dr4"}}
	for name, c := range map[string]struct {
		node *fakeNode
		want error
	}{
		"first report is out of date": {&fakeNode{idle, promoting, voterStatus(2, 3)}, nil},
		"too few voters":              {&fakeNode{promoting, voterStatus(2, 2)}, ErrUnfinished},
		"same epoch":                  {&fakeNode{voterStatus(1, 3)}, ErrUnfinished},
		"candidate gives up":          {&fakeNode{promoting, idle}, ErrAbandoned},
	} {
		synctest.Test(t, func(t *testing.T) {
			if _, err := Await(t.Context(), c.node, started, time.Minute); !errors.Is(err, c.want) {
				t.Errorf("%s: got %v, want %v", name, err, c.want)
			}
		})
	}
}
