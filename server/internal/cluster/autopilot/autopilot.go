// Package autopilot decides which members of a cluster vote, and when dead members are removed
// (HF-26). It performs no I/O and reads no clock: the leader passes in what it observes, makes
// the one change that is returned, and asks again.
//
// For example, A, B and C vote, C dies, and D joins as a learner. C is not demoted at first, because
// fewer than MinVoters would remain. Once D is stable, the changes are to promote D, to demote C and,
// after CleanupAfter, to remove C. Only the last of these cannot be undone.
package autopilot

import (
	"cmp"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// Default bounds on the number of voters.
const (
	DefaultMinVoters = 3
	DefaultMaxVoters = 7
)

// Config holds the leader's settings. With the zero value, learners are promoted as soon as they have
// caught up, and unresponsive members are left alone.
type Config struct {
	// MinVoters is the number of voters below which none is demoted (default: 3).
	MinVoters int
	// MaxVoters is the number of voters above which learners remain spares (default: 7). It is raised
	// to MinVoters if necessary, and exceeded by one while a voter is being replaced.
	MaxVoters int
	// Stabilization is how long a learner must be up before it is promoted.
	Stabilization time.Duration
	// FailureTimeout is how long a member must be down to count as failed. 0 means never.
	FailureTimeout time.Duration
	// CleanupAfter is how long a failed regular learner must be down to be removed. 0 means never.
	CleanupAfter time.Duration
}

// Member is the leader's current view of one member.
type Member struct {
	ID, Name, Zone string
	Kind           datadir.Kind
	Voter, Leader  bool
	Up             bool          // the member responds
	CaughtUp       bool          // it also acknowledges recent log entries
	Displaced      bool          // another node has taken over its address
	Uptime         time.Duration // reveals a restart between two observations
}

// Action is a kind of membership change.
type Action string

// The values of Action.
const (
	None    Action = ""
	Promote Action = "promote"
	Demote  Action = "demote"
	Remove  Action = "remove"
)

// Plan is the next membership change, if any.
type Plan struct {
	Action Action
	Member string // node ID
	Reason string
	// Spares lists the stable learners that are not needed. It is empty while the voters may change.
	Spares []string
}

// Pilot tracks how long members have been up or down. A leader uses a new one in each term, so that it
// acts only on what it has observed itself. It is not safe for concurrent use.
type Pilot struct {
	config Config
	states map[string]state // by node ID
}

type state struct {
	up    bool
	since time.Time
}

// New returns a Pilot that has observed nothing yet.
func New(config Config) *Pilot {
	config.MinVoters = cmp.Or(config.MinVoters, DefaultMinVoters)
	config.MaxVoters = max(cmp.Or(config.MaxVoters, DefaultMaxVoters), config.MinVoters)
	return &Pilot{config: config}
}

// Next records an observation of all members, including the leader, and returns the next change.
func (p *Pilot) Next(now time.Time, members []Member) Plan {
	states := make(map[string]state, len(members))
	for _, m := range members {
		s, ok := p.states[m.ID]
		if !ok || s.up != m.Up {
			s = state{up: m.Up, since: now}
		}
		states[m.ID] = s
	}
	p.states = states

	r := round{Config: p.config, now: now, states: states, members: members}
	r.voters = filter(members, func(m Member) bool { return m.Voter })
	if !hasQuorum(r.voters) {
		return Plan{}
	}
	plan := r.adjustVoters()
	if plan.Action != None {
		return plan
	}
	for _, m := range members {
		if reason := r.removalReason(m); reason != "" {
			return Plan{Action: Remove, Member: m.ID, Reason: reason, Spares: plan.Spares}
		}
	}
	return plan
}

// round holds the input of one decision.
type round struct {
	Config
	now             time.Time
	states          map[string]state
	members, voters []Member
}

func (r round) downFor(m Member, d time.Duration) bool {
	return d > 0 && !m.Up && r.now.Sub(r.states[m.ID].since) >= d
}

func (r round) failed(m Member) bool { return r.downFor(m, r.FailureTimeout) }

// eligible reports whether m should be considered as a voter. A cluster with too few voters does not
// wait for stabilization, because it needs the additional copy of its data more urgently (HF-26.2).
func (r round) eligible(m Member) bool {
	if m.Voter {
		return !r.failed(m)
	}
	stable := min(r.now.Sub(r.states[m.ID].since), m.Uptime) >= r.Stabilization
	return m.Kind == datadir.Regular && m.CaughtUp && (stable || len(r.voters) < r.MinVoters)
}

func (r round) canDemote(m Member) bool {
	return m.Voter && len(r.voters) > r.MinVoters && hasQuorum(filter(r.voters, func(v Member) bool { return v.ID != m.ID }))
}

func (r round) adjustVoters() Plan {
	for _, m := range r.voters {
		if r.failed(m) && r.canDemote(m) {
			return Plan{Action: Demote, Member: m.ID, Reason: "it has stopped responding"}
		}
	}
	// Wait to see whether a silent voter returns. A promotion would enlarge the quorum, and the
	// demotion that shrinks it again could not follow yet.
	if r.FailureTimeout > 0 && len(r.voters) >= r.MinVoters &&
		slices.ContainsFunc(r.voters, func(m Member) bool { return !m.Up && !r.failed(m) }) {
		return Plan{}
	}
	chosen, rest := choose(filter(r.members, r.eligible), r.MinVoters, r.MaxVoters)
	missing := filter(chosen, func(m Member) bool { return !m.Voter })
	if len(missing) > 0 && len(r.voters) <= r.MaxVoters {
		return Plan{Action: Promote, Member: missing[0].ID, Reason: "it has caught up"}
	}
	healthy := !slices.ContainsFunc(chosen, func(m Member) bool { return !m.CaughtUp })
	var spares []string
	for _, m := range slices.Backward(rest) {
		if healthy && r.canDemote(m) {
			return Plan{Action: Demote, Member: m.ID, Reason: "the cluster or its zone has too many voters"}
		}
		if !m.Voter {
			spares = append(spares, m.ID)
		}
	}
	return Plan{Spares: spares}
}

// removalReason returns why m should be removed, or "" if it should stay (HF-26.5).
func (r round) removalReason(m Member) string {
	switch {
	case m.Voter || !r.failed(m):
		return ""
	case m.Kind == datadir.Gateway:
		return "the gateway has stopped responding"
	case m.Kind != datadir.Regular || r.CleanupAfter == 0:
		return ""
	case m.Displaced && slices.ContainsFunc(r.voters, func(v Member) bool { return v.CaughtUp && v.Name == m.Name }):
		return "a node with the same name has replaced it"
	case r.downFor(m, r.CleanupAfter):
		return "it has not responded for " + r.CleanupAfter.String()
	}
	return ""
}

func hasQuorum(voters []Member) bool {
	return 2*len(filter(voters, func(m Member) bool { return m.CaughtUp })) > len(voters)
}

func filter(members []Member, keep func(Member) bool) []Member {
	return slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return !keep(m) })
}
