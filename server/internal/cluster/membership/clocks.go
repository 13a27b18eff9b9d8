package membership

import (
	"context"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/term"
	"github.com/holdfast-dev/holdfast/server/internal/wallclock"
)

// maxPollAge is how long a response shows that a member is up. It spans a poll that waits for a dead member.
const maxPollAge = 2*pollInterval + pollTimeout

// clock estimates the member's wall clock from its last response. It is zero if that had no reading.
func (p peer) clock() time.Time {
	if p.GetClockMicros() == 0 {
		return time.Time{}
	}
	return time.UnixMicro(p.GetClockMicros()).Add(time.Since(p.respondedAt))
}

// clockOffset returns how far a reachable member's clock is ahead of this node's, or nil if that is unknown.
func (p peer) clockOffset() *time.Duration {
	if !p.reachable || p.GetClockMicros() == 0 {
		return nil
	}
	return new(time.Until(p.clock()))
}

// CheckClock fails if this node's clock is far from those of most other voters that respond (HF-14.10).
func (m *Manager) CheckClock() error {
	var offsets []time.Duration
	for _, member := range m.node.Members() {
		if known, _ := m.peers.get(member.ID); member.Voter && known.clockOffset() != nil {
			offsets = append(offsets, *known.clockOffset())
		}
	}
	return wallclock.CheckOffsets(offsets)
}

// Survey implements term.Config.Survey.
func (m *Manager) Survey(ctx context.Context, enough func([]term.Member) bool) []term.Member {
	members := m.termMembers()
	if enough(members) {
		return members
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	m.pollEach(ctx, func() {
		if enough(m.termMembers()) {
			cancel()
		}
	})
	return m.termMembers()
}

func (m *Manager) termMembers() (members []term.Member) {
	for _, member := range m.node.Members() {
		known, polled := m.peers.get(member.ID)
		out := term.Member{
			Voter: member.Voter, Up: known.reachable && time.Since(known.respondedAt) < maxPollAge, Down: polled && !known.reachable,
			MaxVersion: known.GetSemanticsVersionMax(), Clock: known.clock(),
		}
		if member.ID == m.node.ID() {
			out = term.Member{Voter: member.Voter, Up: true, MaxVersion: lockcmd.MaxSemanticsVersion, Clock: time.Now()}
		}
		members = append(members, out)
	}
	return members
}
