package backup

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/encryptiontest"
)

// run starts the scheduler, and returns a function that shuts it down as a node does.
func (f *fixture) run(leader bool) (stop func()) {
	ctx, cancel := context.WithCancel(f.t.Context())
	f.leader.Store(leader)
	f.runUntil(ctx)
	settle(2 * time.Second)
	return func() {
		f.t.Helper()
		cancel()
		check(f.t, f.Flush(f.leader.Load()))
	}
}

// HF-24.4
func TestStoppingNodeArchivesItsTail(t *testing.T) {
	for name, leader := range map[string]bool{"leader": true, "follower": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t, "c1", t.TempDir())
				f.base()
				stop := f.run(leader)
				f.advanceTo(25, 0)
				stop()
				f.wantState(LoadOptions{}, 25)
			})
		})
	}
}

// HF-24.4
func TestStoppingLeaderTakesAMissingBaseBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "c1", t.TempDir())
		check(t, f.Flush(true))
		f.advanceTo(5, 0)
		f.node.compacted.Store(3)
		check(t, f.Flush(true))
		f.wantStore("1 5 [1,1] [5,5]")
	})
}

// HF-24.5
func TestHungStoreDelaysAStopOnlyBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "c1", t.TempDir())
		f.faults.hung.Store(true)
		start := time.Now()
		wantError(t, f.Flush(true), "does not respond")
		if waited := time.Since(start); waited > flushStallTimeout+pollInterval {
			t.Errorf("waited %v, want %v", waited, flushStallTimeout)
		}
	})
}

// HF-24.5
func TestFollowerFillsTheGapOfANewLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := newFixture(t, "c1", t.TempDir())
		old.run(true)
		old.advanceTo(3, 2*time.Second)
		old.faults.setOutage(true)
		old.advanceTo(30, time.Minute)
		old.setLeader(false)

		leader := old.replica(old.dir())
		leader.node.compacted.Store(20)
		leader.run(true)
		leader.advanceTo(32, 2*time.Second)
		old.catchUp(leader)
		leader.wantStore("1 30 [1,3] [30,32]")
		if held := old.node.held.Load(); held != 3 {
			t.Fatalf("the follower holds the log from index %d, want 3", held)
		}

		old.faults.setOutage(false)
		settle(3 * followerIntervals * time.Second)
		leader.wantStore("1 30 [1,32]")
		leader.wantState(LoadOptions{ToIndex: 10}, 10)
		if held := old.node.held.Load(); held != 32 {
			t.Errorf("the follower holds the log from index %d, want 32", held)
		}
	})
}

// HF-24.5
func TestFollowerArchivesOnlyWhatTheLeaderLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := newFixture(t, "c1", t.TempDir())
		leader.run(true)
		follower, otherKey := leader.replica(leader.dir()), leader.replica(leader.dir())
		otherKey.config.Source.Key = encryptiontest.NewSource(t)
		follower.run(false)
		stop := otherKey.run(false)
		for index := range uint64(30) {
			leader.advanceTo(index+2, 0)
			follower.catchUp(leader)
			settle(time.Second)
		}
		leader.faults.setOutage(true)
		leader.advanceTo(35, 0)
		otherKey.catchUp(leader)
		settle(time.Minute)
		stop()
		segments, err := follower.repo.segmentsAfter(t.Context(), follower.config.Source.incarnation(), 0)
		if err != nil || len(segments) != 30 {
			t.Fatalf("got %d segments and %v, want only the leader's 30", len(segments), err)
		}
		follower.catchUp(leader)
		settle(time.Minute)
		follower.wantState(LoadOptions{}, 35)
	})
}
