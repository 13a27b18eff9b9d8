package serve

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/types/known/durationpb"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1/peerv1connect"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/membership"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/rpc"
	"github.com/holdfast-dev/holdfast/server/internal/serve/standby"
)

const lagInterval = 250 * time.Millisecond

// standbyNode implements standby.Node and rpc.Standby.
type standbyNode struct {
	*standby.Election
	server *Server
	// currentAt is a time such that this node has every entry that the leader had applied by then. It
	// is nil until the node first catches up.
	currentAt atomic.Pointer[time.Time]
}

// openStandby sets s.standby and returns it. It returns nil unless this node is a standby.
func (s *Server) openStandby() rpc.Standby {
	s.metrics.Registry().MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "holdfast_standby_lag_seconds",
		Help: "Time since this standby last had all of the leader's entries, or since it started. 0 on other nodes.",
	}, s.standbyLagSeconds))
	if s.Kind() != datadir.Standby {
		if s.config.Kind == datadir.Standby {
			s.log.Warn("this node is not a standby; after a promotion, remove --standby and list the promoted nodes in --join")
		}
		return nil
	}
	s.standby = &standbyNode{server: s}
	s.standby.Election = standby.New(s.node.ID(), s.config.Dir, s.standby)
	return s.standby
}

// measureLag repeatedly reads the leader's applied index and waits until this node reaches it. It uses
// only the local clock, and adds nothing to the log (HF-25.3).
func (s *Server) measureLag(ctx context.Context) {
	for s.standby != nil {
		if id, address := s.node.Leader(); id != "" {
			start := time.Now()
			leader, err := s.members.DescribeMember(ctx, raftnode.Member{ID: id, Address: address})
			leads := err == nil && leader.GetLeaderId() == leader.GetNodeId() && !leader.GetTakingOver()
			if leads && s.node.WaitApplied(ctx, leader.GetAppliedIndex()) == nil {
				s.standby.currentAt.Store(&start)
			}
		}
		select {
		case <-time.After(lagInterval):
		case <-ctx.Done():
			return
		}
	}
}

// standbyStatus returns nil unless this node is a standby.
func (s *Server) standbyStatus() *v1.StandbyStatus {
	if s.standby == nil {
		return nil
	}
	status := &v1.StandbyStatus{Promoting: s.standby.Promoting(), PromotionError: s.promotionError}
	if at := s.standby.currentAt.Load(); at != nil {
		status.Lag = durationpb.New(time.Since(*at).Round(time.Millisecond))
	}
	return status
}

func (s *Server) standbyLagSeconds() float64 {
	status := s.standbyStatus()
	if status != nil && status.GetLag() == nil {
		return time.Since(s.started).Seconds()
	}
	return status.GetLag().AsDuration().Seconds()
}

func (n *standbyNode) Promote(ctx context.Context, req *v1.PromoteStandbyRequest, principal string) (*v1.PromoteStandbyResponse, error) {
	for i, node := range req.GetExclude() {
		// The ID of a former member is valid too, because a standby may still have a vote for it.
		id, err := membership.ResolveNode(n.Standbys(), node)
		if err != nil || datadir.KindOf(id) != datadir.Standby {
			return nil, standby.Refuse("`holdfast cluster status` lists the node IDs", "exclude: %s does not identify one standby", node)
		}
		req.Exclude[i] = id
	}
	return n.Election.Promote(ctx, req, principal)
}

func (n *standbyNode) Standbys() []raftnode.Member {
	return slices.DeleteFunc(n.server.node.Members(), func(m raftnode.Member) bool { return m.Kind() != datadir.Standby })
}

func (n *standbyNode) Client(m raftnode.Member) peerv1connect.PromotionServiceClient {
	return peerv1connect.NewPromotionServiceClient(n.server.peers.UnpooledHTTP(), "http://"+n.server.port.AddressOf(m.ID, m.Address),
		connect.WithAcceptCompression("gzip", nil, nil))
}

func (n *standbyNode) LastIndex() uint64 {
	_, last := n.server.node.LogIndexes()
	return last
}

func (n *standbyNode) PrimaryAlive(ctx context.Context) bool {
	quorum := n.server.members.QuorumResponds(ctx)
	leader, _ := n.server.node.Leader()
	return leader != "" || quorum
}

func (n *standbyNode) Preview() *v1.PromoteStandbyResponse {
	s := n.server
	resp := &v1.PromoteStandbyResponse{
		NodeId: s.node.ID(), PreviousEpoch: s.node.Incarnation().Epoch, Index: n.LastIndex(), Lag: s.standbyStatus().GetLag(),
	}
	s.node.View(func(t *locktable.Table) {
		resp.LongestTtl = durationpb.New(time.Duration(t.LongestTTL()) * time.Millisecond)
	})
	return resp
}

func (n *standbyNode) Commit(req *peerv1.CampaignRequest) { n.server.fail(&promotion{won: req}) }
