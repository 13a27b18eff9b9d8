package membership

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/autopilot"
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

const autopilotInterval = 100 * time.Millisecond

// changeState holds what a leader needs to change the membership.
type changeState struct {
	// lock is held from the check of a change until it is committed. Two removals could otherwise each
	// leave a quorum, and together lose it (HF-26.6). It also covers semantics upgrades.
	lock    chan struct{}
	settled atomic.Pointer[[]string] // IDs of the voters and spares; never nil
	counter *prometheus.CounterVec
}

func newChangeState() *changeState {
	c := &changeState{lock: make(chan struct{}, 1), counter: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "holdfast_autopilot_changes_total",
		Help: "Total number of membership changes that this node made automatically as the leader.",
	}, []string{"action"})}
	c.settled.Store(new([]string))
	for _, action := range []autopilot.Action{autopilot.Promote, autopilot.Demote, autopilot.Remove} {
		c.counter.WithLabelValues(string(action))
	}
	return c
}

// exclusively runs change while no other change is in progress.
func (c *changeState) exclusively(ctx context.Context, change func() error) error {
	select {
	case c.lock <- struct{}{}:
		defer func() { <-c.lock }()
		return change()
	case <-ctx.Done():
		return changeNotStartedError()
	}
}

// publish updates settled, unless the voters are about to change. A replacement thereby becomes ready
// only after the dead voter has been demoted, when the cluster tolerates a failure again.
func (c *changeState) publish(observed []autopilot.Member, plan autopilot.Plan) {
	if plan.Action == autopilot.Promote || plan.Action == autopilot.Demote {
		return
	}
	settled := slices.Clone(plan.Spares)
	for _, member := range observed {
		if member.Voter {
			settled = append(settled, member.ID)
		}
	}
	c.settled.Store(&settled)
}

// Collector returns the metrics of the autopilot.
func (m *Manager) Collector() prometheus.Collector { return m.changes.counter }

// runAutopilot promotes, demotes and removes members whenever this node is the leader.
func (m *Manager) runAutopilot(ctx context.Context) {
	for sleep.For(ctx, autopilotInterval) {
		if m.config.IsLeader() {
			m.runAutopilotTerm(ctx, m.node.Term())
		}
	}
}

func (m *Manager) runAutopilotTerm(ctx context.Context, term uint64) {
	defer m.changes.settled.Store(new([]string))
	pilot := autopilot.New(m.config.Autopilot)
	for delay := time.Duration(0); sleep.For(ctx, delay) && m.config.IsLeader() && m.node.Term() == term; {
		var plan autopilot.Plan
		err := m.changes.exclusively(ctx, func() error {
			observed := m.observeMembers()
			plan = pilot.Next(time.Now(), observed)
			m.changes.publish(observed, plan)
			return m.executePlan(ctx, term, plan)
		})
		switch {
		case plan.Action == autopilot.None:
			delay = autopilotInterval
		case err != nil:
			m.log.Warn("autopilot failed to change the membership", "action", plan.Action, "member", plan.Member, "error", err)
			delay = pollInterval
		default:
			m.log.Info("autopilot changed the membership", "action", plan.Action, "member", plan.Member, "reason", plan.Reason)
			m.changes.counter.WithLabelValues(string(plan.Action)).Inc()
			delay = 0
		}
	}
}

func (m *Manager) executePlan(ctx context.Context, term uint64, plan autopilot.Plan) error {
	var change func(context.Context, string) error
	//exhaustive:enforce
	switch plan.Action {
	case autopilot.None:
		return nil
	case autopilot.Promote:
		change = m.node.Promote
	case autopilot.Demote:
		change = m.node.Demote
	case autopilot.Remove:
		change = m.node.Remove
	}
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	return m.config.RecordAction(ctx, "member."+string(plan.Action), plan.Member, func() error {
		if m.node.Term() != term { // another leader may have changed the membership since the plan was made
			return notLeaderError(m.node.ID())
		}
		return m.toAPIError(change(ctx, plan.Member), plan.Member)
	})
}

// observeMembers combines Raft's view of the members with the polls. A member is up if it responds to
// either: one that installs a snapshot answers only polls, and a busy one may miss their timeout. It must
// have answered one poll, because its zone is unknown until then.
func (m *Manager) observeMembers() (observed []autopilot.Member) {
	for _, member := range m.node.Members() {
		seen := autopilot.Member{
			ID: member.ID, Name: member.Name(), Kind: member.Kind(), Voter: member.Voter,
			Displaced: peerport.IsPlaceholder(member.Address),
		}
		if seen.ID == m.node.ID() {
			seen.Leader, seen.Up, seen.CaughtUp, seen.Zone = true, true, true, m.config.Zone
		} else if polled, _ := m.peers.get(seen.ID); polled.DescribeResponse != nil {
			seen.Up, seen.CaughtUp = polled.reachable || m.node.Responsive(seen.ID), m.node.CheckCaughtUp(seen.ID) == nil
			seen.Zone, seen.Uptime = polled.GetZone(), polled.GetHealth().GetUptime().AsDuration()
		}
		observed = append(observed, seen)
	}
	return observed
}
