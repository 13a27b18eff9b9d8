package serve

import (
	"sync/atomic"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/capacity"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// Usage stays between the watermarks, so the new leader can clear the flag only if it tracked the
// table's peak size as a follower.
func TestNewLeaderClearsMemoryFullAfterTableShrinks(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		var percent atomic.Int32
		config := Config{
			Dir: memdir.New(t), PeerAddr: "127.0.0.1:0", Bootstrap: true,
			MemoryInUse: func() float64 { return float64(percent.Load()) / 100 },
		}
		old := startNode(t, config)
		config.Dir, config.Bootstrap, config.Join = memdir.New(t), false, []string{old.PeerAddr()}
		next := startNode(t, config)
		waitFor(t, "two voters", func() bool { return old.IsLeader() && next.members.CountVoters() == 2 })
		if err := old.submit(t.Context(), &lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: 600_000}); err != nil {
			t.Fatal(err)
		}
		percent.Store(90)
		waitFor(t, "memory is full", next.MemoryFull)
		since := next.ClusterTime()
		waitFor(t, "ten memory check intervals", func() bool { return next.ClusterTime() > since+10*capacity.CheckInterval })

		var sessions []view.SessionView
		old.node.View(func(table locktable.Table) { sessions, _ = view.SessionsOf(table, "", lockcmd.DefaultNamespace, 0, 1) })
		if err := old.submit(t.Context(), &lockcmd.RevokeSession{Session: sessions[0].ID}); err != nil {
			t.Fatal(err)
		}
		if _, err := old.members.Transfer(t.Context(), next.NodeID()); err != nil {
			t.Fatal(err)
		}
		waitFor(t, "the follower becomes leader", next.IsLeader)
		percent.Store(80)
		waitFor(t, "memory is no longer full", func() bool { return !next.MemoryFull() })
	})
}

// HF-10.6: recovering from memory pressure must not reset the operator's quotas.
func TestMemoryPressurePreservesConfiguredLimits(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		var percent atomic.Int32
		s := startNode(t, Config{
			Dir: memdir.New(t), PeerAddr: "127.0.0.1:0", Bootstrap: true,
			MemoryInUse: func() float64 { return float64(percent.Load()) / 100 },
		})
		waitFor(t, "the node is the leader", s.IsLeader)
		want := lockcmd.Limits{WaitersPerName: 3, GrantsPerSession: 4, SessionsPerPrincipal: 5}
		if err := s.submit(t.Context(), &lockcmd.SetLimits{Limits: want}); err != nil {
			t.Fatal(err)
		}
		percent.Store(90)
		waitFor(t, "memory is full", s.MemoryFull)
		percent.Store(10)
		waitFor(t, "memory is no longer full", func() bool { return !s.MemoryFull() })
		s.node.View(func(table locktable.Table) {
			if got := table.Status().Limits; got != want {
				t.Errorf("limits = %+v, want %+v", got, want)
			}
		})
	})
}

// HF-16.11: the capacity follows the free memory, even on a small node.
func TestLeaderReplicatesCapacity(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		const limit = 64 << 20
		var percent atomic.Int32
		s := startNode(t, Config{
			Dir: memdir.New(t), PeerAddr: "127.0.0.1:0", Bootstrap: true,
			MemoryLimit: limit, MemoryInUse: func() float64 { return float64(percent.Load()) / 100 },
		})
		status := func() (status locktable.Status) {
			s.node.View(func(table locktable.Table) { status = table.Status() })
			return status
		}
		waitFor(t, "a capacity", func() bool { return status().Capacity.Bytes > limit/3 })
		percent.Store(95)
		waitFor(t, "the lowest capacity", func() bool { return status().Capacity.Bytes == limit/8 })
		percent.Store(0)
		waitFor(t, "a higher capacity", func() bool { return status().Capacity.Bytes > limit/3 })
	})
}
