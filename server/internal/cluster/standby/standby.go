package standby

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"connectrpc.com/connect/v2/connecthttp"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/types/known/durationpb"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1/peerv1connect"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/membership"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

const lagInterval = 250 * time.Millisecond

// Config holds the dependencies of a Standby. Only Failure is optional.
type Config struct {
	Node    *raftnode.Node
	Members *membership.Manager
	Peers   *membership.Peers
	// Dir is the data directory, which stores the standby's vote.
	Dir string
	// Failure is the result of Promotion.Complete, if a promotion preceded this start.
	Failure string
	// OnElected is called when this standby has won. It must stop the node, but not block.
	OnElected func(*Promotion)
}

// Standby is the part of a node that only standbys have. It implements rpc.Standby, and is safe for
// concurrent use.
type Standby struct {
	*election
	local local
}

// local implements localNode.
type local struct {
	Config
	// currentAt is a time such that this node has every entry that the leader had applied by then. It
	// is nil until the node first catches up.
	currentAt atomic.Pointer[time.Time]
}

// New returns a Standby whose lag is unknown until Run has measured it.
func New(config Config) *Standby {
	s := &Standby{local: local{Config: config}}
	s.election = newElection(config.Node.ID(), config.Dir, &s.local)
	return s
}

// Run measures the lag until ctx is done. It repeatedly reads the leader's applied index and waits until
// this node reaches it. It uses only the local clock, and adds nothing to the log (HF-25.3).
func (s *Standby) Run(ctx context.Context) {
	sleep.Repeat(ctx, lagInterval, func() { s.local.measureLag(ctx) })
}

// Status returns the lag and the progress of a promotion. It returns nil if s is nil.
func (s *Standby) Status() *v1.StandbyStatus {
	if s == nil {
		return nil
	}
	return &v1.StandbyStatus{Lag: s.local.lag(), Promoting: s.Promoting(), PromotionError: s.local.Failure}
}

// LagCollector returns the lag metric of a node that started at the given time. Every node exports it, so
// s may be nil.
func LagCollector(s *Standby, started time.Time) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "holdfast_standby_lag_seconds",
		Help: "Time since this standby last had all of the leader's entries, or since it started. 0 on other nodes.",
	}, func() float64 {
		status := s.Status()
		if status != nil && status.GetLag() == nil {
			return time.Since(started).Seconds()
		}
		return status.GetLag().AsDuration().Seconds()
	})
}

// Promote starts the promotion of the most advanced reachable standby (HF-25.4). The caller has
// authorized req, in which Promote replaces node names with IDs.
func (s *Standby) Promote(ctx context.Context, req *v1.PromoteStandbyRequest, principal string) (*v1.PromoteStandbyResponse, error) {
	for i, node := range req.GetExclude() {
		// The ID of a former member is valid too, because a standby may still have a vote for it.
		id, err := membership.ResolveNode(s.local.Standbys(), node)
		if err != nil || datadir.KindOf(id) != datadir.Standby {
			return nil, refuse("`holdfast cluster status` lists the node IDs", "exclude: %s does not identify one standby", node)
		}
		req.Exclude[i] = id
	}
	return s.election.Promote(ctx, req, principal)
}

// Prepare records the addresses of the other standbys in p. It must be called before the node stops.
func (s *Standby) Prepare(p *Promotion) {
	for _, m := range s.local.Standbys() {
		if m.ID != s.id {
			p.standbys = append(p.standbys, s.local.Peers.Address(m))
		}
	}
}

func (l *local) measureLag(ctx context.Context) {
	id, address := l.Node.Leader()
	if id == "" {
		return
	}
	start := time.Now()
	leader, err := l.Members.DescribeMember(ctx, raftnode.Member{ID: id, Address: address})
	leads := err == nil && leader.GetLeaderId() == leader.GetNodeId() && !leader.GetTakingOver()
	if leads && l.Node.WaitApplied(ctx, leader.GetAppliedIndex()) == nil {
		l.currentAt.Store(&start)
	}
}

// lag returns nil until the node has caught up once.
func (l *local) lag() *durationpb.Duration {
	at := l.currentAt.Load()
	if at == nil {
		return nil
	}
	return durationpb.New(time.Since(*at).Round(time.Millisecond))
}

func (l *local) Standbys() []raftnode.Member {
	return slices.DeleteFunc(l.Node.Members(), func(m raftnode.Member) bool { return m.Kind() != datadir.Standby })
}

func (l *local) Client(m raftnode.Member) peerv1connect.PromotionServiceClient {
	return peerv1connect.NewPromotionServiceClient(
		rpcclient.New(l.Peers.UnpooledHTTP(), "http://"+l.Peers.Address(m), connecthttp.WithCompressors()))
}

func (l *local) LastIndex() uint64 {
	_, last := l.Node.LogIndexes()
	return last
}

func (l *local) PrimaryAlive(ctx context.Context) bool {
	quorum := l.Members.QuorumResponds(ctx)
	leader, _ := l.Node.Leader()
	return leader != "" || quorum
}

func (l *local) Preview() *v1.PromoteStandbyResponse {
	resp := &v1.PromoteStandbyResponse{NodeId: l.Node.ID(), PreviousEpoch: l.Node.Incarnation().Epoch, Index: l.LastIndex(), Lag: l.lag()}
	l.Node.View(func(t locktable.Table) {
		resp.LongestTtl = durationpb.New(time.Duration(t.LongestTTL()) * time.Millisecond)
	})
	return resp
}

func (l *local) Commit(req *peerv1.CampaignRequest) { l.OnElected(&Promotion{won: req}) }
