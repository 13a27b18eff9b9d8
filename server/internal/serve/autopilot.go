package serve

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/autopilot"
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/rpc"
)

const autopilotInterval = 100 * time.Millisecond

// membershipState holds what a leader needs to change the membership.
type membershipState struct {
	// lock is held from the check of a change until it is committed. Two removals could otherwise each
	// leave a quorum, and together lose it (HF-26.6). It also covers semantics upgrades.
	lock    chan struct{}
	settled atomic.Pointer[[]string] // IDs of the voters and spares; never nil
	changes *prometheus.CounterVec
}

func newMembershipState() *membershipState {
	m := &membershipState{lock: make(chan struct{}, 1), changes: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "holdfast_autopilot_changes_total",
		Help: "Total number of membership changes that this node made automatically as the leader.",
	}, []string{"action"})}
	m.settled.Store(new([]string))
	for _, action := range []autopilot.Action{autopilot.Promote, autopilot.Demote, autopilot.Remove} {
		m.changes.WithLabelValues(string(action))
	}
	return m
}

// exclusively runs change while no other change is in progress.
func (m *membershipState) exclusively(ctx context.Context, change func() error) error {
	select {
	case m.lock <- struct{}{}:
		defer func() { <-m.lock }()
		return change()
	case <-ctx.Done():
		return rpc.ChangeNotStartedError()
	}
}

// publish updates settled, unless the voters are about to change. A replacement thereby becomes ready
// only after the dead voter has been demoted, when the cluster tolerates a failure again.
func (m *membershipState) publish(observed []autopilot.Member, plan autopilot.Plan) {
	if plan.Action == autopilot.Promote || plan.Action == autopilot.Demote {
		return
	}
	settled := slices.Clone(plan.Spares)
	for _, member := range observed {
		if member.Voter {
			settled = append(settled, member.ID)
		}
	}
	m.settled.Store(&settled)
}

// runAutopilot promotes, demotes and removes members whenever this node is the leader.
func (s *Server) runAutopilot(ctx context.Context) {
	for sleep(ctx, autopilotInterval) {
		if s.proposer.IsLeader() {
			s.runAutopilotTerm(ctx, s.node.Term())
		}
	}
}

func (s *Server) runAutopilotTerm(ctx context.Context, term uint64) {
	defer s.membership.settled.Store(new([]string))
	pilot := autopilot.New(s.config.Autopilot)
	for delay := time.Duration(0); sleep(ctx, delay) && s.proposer.IsLeader() && s.node.Term() == term; {
		var plan autopilot.Plan
		err := s.membership.exclusively(ctx, func() error {
			observed := s.observeMembers()
			plan = pilot.Next(time.Now(), observed)
			s.membership.publish(observed, plan)
			return s.executePlan(ctx, term, plan)
		})
		switch {
		case plan.Action == autopilot.None:
			delay = autopilotInterval
		case err != nil:
			s.log.Warn("autopilot failed to change the membership", "action", plan.Action, "member", plan.Member, "error", err)
			delay = pollInterval
		default:
			s.log.Info("autopilot changed the membership", "action", plan.Action, "member", plan.Member, "reason", plan.Reason)
			s.membership.changes.WithLabelValues(string(plan.Action)).Inc()
			delay = 0
		}
	}
}

func (s *Server) executePlan(ctx context.Context, term uint64, plan autopilot.Plan) error {
	var change func(context.Context, string) error
	//exhaustive:enforce
	switch plan.Action {
	case autopilot.None:
		return nil
	case autopilot.Promote:
		change = s.node.Promote
	case autopilot.Demote:
		change = s.node.Demote
	case autopilot.Remove:
		change = s.node.Remove
	}
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	return s.services.RecordOwnAction(ctx, "member."+string(plan.Action), plan.Member, func() error {
		if s.node.Term() != term { // another leader may have changed the membership since the plan was made
			return rpc.NotLeaderError(s.node.ID())
		}
		return members{s}.toAPIError(change(ctx, plan.Member), plan.Member)
	})
}

// observeMembers combines Raft's view of the members with the polls. A member is up if it responds to
// either: one that installs a snapshot answers only polls, and a busy one may miss their timeout. It must
// have answered one poll, because its zone is unknown until then.
func (s *Server) observeMembers() (observed []autopilot.Member) {
	for _, member := range s.node.Members() {
		m := autopilot.Member{
			ID: member.ID, Name: member.Name(), Kind: member.Kind(), Voter: member.Voter,
			Displaced: peerport.IsPlaceholder(member.Address),
		}
		if m.ID == s.node.ID() {
			m.Leader, m.Up, m.CaughtUp, m.Zone = true, true, true, s.config.Zone
		} else if polled, _ := s.peers.get(m.ID); polled.DescribeResponse != nil {
			m.Up, m.CaughtUp = polled.reachable || s.node.Responsive(m.ID), s.node.CheckCaughtUp(m.ID) == nil
			m.Zone, m.Uptime = polled.GetZone(), polled.GetHealth().GetUptime().AsDuration()
		}
		observed = append(observed, m)
	}
	return observed
}

// awaitsPromotion reports whether the leader has yet to confirm this node as a voter or spare. The node is
// not ready until then, because an orchestrator takes readiness as permission to stop the next voter.
func (s *Server) awaitsPromotion(leader peer) bool {
	return s.Kind() == datadir.Regular && !slices.Contains(leader.GetSettledIds(), s.node.ID())
}

// sleep waits for d. It returns false if ctx is done.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
