package raftnode

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSoleVoterCampaignsImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		m.startTiming = Timing{Heartbeat: time.Hour, Election: time.Hour, Lease: time.Hour}
		m.mustStart(true)
		m.waitLeading()
	})
}

func TestInitialElectionDelaysAreShortAndDistinct(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		delays := map[time.Duration]bool{}
		for _, m := range startCluster(t, nil) {
			eventually(t, "all voters are known", func() bool { return m.voterCount() == 3 })
			wait := m.initialElectionDelay()
			if wait < m.timing.Heartbeat/2 || wait >= m.timing.Heartbeat {
				t.Errorf("initial delay = %v, want between half and all of %v", wait, m.timing.Heartbeat)
			}
			delays[wait] = true
		}
		if len(delays) != 3 {
			t.Errorf("got %d distinct delays, want 3", len(delays))
		}
	})
}

func TestForcedTimeoutCheckKeepsHealthyLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members, _ := startSlowCluster(t)
		limit := slowTiming.Heartbeat + slowTiming.Heartbeat/4
		for i, m := range members {
			at := m.checkLeaderContact()
			if i > 0 && (at <= 0 || at > limit+slowTiming.Heartbeat/8) {
				t.Errorf("next check in %v, outside the expected range", at)
			}
			before := m.raft.ReloadableConfig()
			if err := m.forceTimeoutCheck(); err != nil {
				t.Error(err)
			}
			if after := m.raft.ReloadableConfig(); after != before {
				t.Errorf("settings %+v became %+v", before, after)
			}
		}
		term := members[0].Term()
		if err := members[0].propose(2); err != nil || members[0].Term() != term {
			t.Errorf("timeout check caused an election: term %d, want %d: %v", members[0].Term(), term, err)
		}
	})
}
