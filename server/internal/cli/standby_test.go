package cli

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// leaderlessStandby has lost its primary, and is in an epoch that is ahead of the clock.
type leaderlessStandby struct {
	holdfastv1connect.UnimplementedClusterServiceHandler
}

func (leaderlessStandby) AwaitLeader(ctx context.Context, _ *holdfastv1.AwaitLeaderRequest) (*holdfastv1.AwaitLeaderResponse, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func (leaderlessStandby) GetStatus(context.Context, *holdfastv1.GetStatusRequest) (*holdfastv1.GetStatusResponse, error) {
	return &holdfastv1.GetStatusResponse{
		NodeId: "dr1", Cluster: &holdfastv1.ClusterRef{Epoch: 2e9},
		Members: []*holdfastv1.Member{{NodeId: "dr1", Kind: holdfastv1.MemberKind_MEMBER_KIND_STANDBY}},
	}, nil
}

func (leaderlessStandby) PromoteStandby(context.Context, *holdfastv1.PromoteStandbyRequest) (*holdfastv1.PromoteStandbyResponse, error) {
	return &holdfastv1.PromoteStandbyResponse{NodeId: "dr1"}, nil
}

// HF-23.4, HF-24.1
func TestCommandsAtLeaderlessStandby(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	services := connect.NewServer()
	holdfastv1connect.RegisterClusterServiceHandler(services, leaderlessStandby{})
	connecthttp.Mount(mux, services)
	node := httptest.NewServer(mux)
	defer node.Close()
	for line, want := range map[string]string{
		"backup save --timeout=1s " + t.TempDir():                           "has no quorum",
		"standby promote --dry-run":                                         "must be at least 2000000001",
		"standby promote --dry-run --epoch=2000000005 --force":              "add --allow-future-epoch",
		"standby promote --dry-run --epoch=2000000005 --allow-future-epoch": "would promote dr1",
	} {
		var out strings.Builder
		run(t.Context(), "test", append(strings.Fields(line), "--endpoints", node.URL), nil, &out, &out)
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s: got %q, want %q", line, out.String(), want)
		}
	}
}
