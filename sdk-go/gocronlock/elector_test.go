package gocronlock_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/gocronlock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/adaptertest"
)

func TestElectorAbsorbsClockSkewAtHandover(t *testing.T) {
	t.Parallel()
	for name, test := range skewCases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, name := adaptertest.NewClient(t), adaptertest.Name(t)
			first := gocronlock.NewElector(c, name, test.minHold)
			second := gocronlock.NewElector(adaptertest.NewClient(t), name, test.minHold)
			a := startHost(t, 0, gocron.WithDistributedElector(first), succeed)
			b := startHost(t, -30*time.Second, gocron.WithDistributedElector(second), succeed)

			// At 12:00 only the leader runs the job.
			advance(t, time.Minute, a, b)
			a.want(t, gocron.Success)
			advance(t, 30*time.Second, a, b)
			b.want(t, gocron.Skip)

			// At 13:00 it runs the job, and resigns before b's clock shows that time.
			advance(t, time.Hour-30*time.Second, a, b)
			a.want(t, gocron.Success)
			must(t, a.Shutdown())
			must(t, first.Resign(t.Context()))
			advance(t, 30*time.Second, b)
			b.want(t, test.want)

			if test.minHold > 0 {
				endMinHold(t, c, name)
			}
			advance(t, time.Hour, b)
			b.want(t, gocron.Success)
			if got, old := second.Handle().Token(), first.Handle().Token(); got <= old {
				t.Errorf("got token %d, want more than %d", got, old)
			}
			wantLogged(t, name, false)
		})
	}
}

func TestMinHoldCountsFromLastJob(t *testing.T) {
	t.Parallel()
	ctx, c, name := t.Context(), adaptertest.NewClient(t), adaptertest.Name(t)
	elector := gocronlock.NewElector(c, name, time.Hour)
	must(t, elector.IsLeader(ctx))
	must(t, elector.Handle().Renew(ctx, holdfast.WithMinHold(time.Millisecond))) // as if an hour had passed
	must(t, elector.IsLeader(ctx))
	must(t, elector.Resign(ctx))
	info, err := c.GetLock(ctx, name)
	must(t, err)
	if len(info.Tombstones) != 1 || info.Tombstones[0].ExpiresIn < 50*time.Minute {
		t.Errorf("got tombstones %+v, want one of about an hour", info.Tombstones)
	}
}

func TestJobsThatAreDueTogetherShareTerm(t *testing.T) {
	t.Parallel()
	wantJobsToStart(t, gocronlock.NewElector(adaptertest.NewClient(t), adaptertest.Name(t), time.Hour))
}

// wantJobsToStart checks that the elector admits all of the jobs that are due at the same time.
func wantJobsToStart(t *testing.T, elector *gocronlock.Elector) {
	var wg sync.WaitGroup
	for range 64 {
		wg.Go(func() {
			if err := elector.IsLeader(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
}

func TestCutOffElectorStopsBeforeTakeover(t *testing.T) {
	t.Parallel()
	name := adaptertest.Name(t)
	c, proxy := adaptertest.NewProxiedClient(t, holdfast.WithTTL(5*time.Second))
	a, b := gocronlock.NewElector(c, name, 0), gocronlock.NewElector(adaptertest.NewClient(t), name, 0)
	must(t, a.IsLeader(t.Context()))
	first := a.Handle()

	proxy.Cut()
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if a.IsLeader(ctx) == nil {
		t.Error("IsLeader succeeded without reaching the server")
	}
	adaptertest.WaitFor(t, "the takeover", func() bool { return b.IsLeader(t.Context()) == nil })
	wantError(t, first.Check(), holdfast.ErrLost)

	// The old leader campaigns again, for a new term.
	proxy.Heal()
	must(t, b.Resign(t.Context()))
	adaptertest.WaitFor(t, "a new term", func() bool { return a.IsLeader(t.Context()) == nil })
	if got, old := a.Handle().Token(), b.Handle().Token(); got <= old {
		t.Errorf("got token %d, want more than %d", got, old)
	}
}

func TestFreezeStopsElectionButNotLeader(t *testing.T) {
	t.Parallel()
	ctx, c, name := t.Context(), adaptertest.NewClient(t), adaptertest.Name(t)
	a, b := gocronlock.NewElector(c, name, 0), gocronlock.NewElector(c, name, 0)
	must(t, a.IsLeader(ctx))
	must(t, c.Admin().Freeze(ctx, name, "test"))
	must(t, a.IsLeader(ctx))
	wantError(t, b.IsLeader(ctx), holdfast.ErrHeld)
	wantLogged(t, name, false)

	must(t, a.Resign(ctx))
	wantError(t, b.IsLeader(ctx), holdfast.ErrSuspended)
	wantLogged(t, name, true)
}

func TestLeaderSkipsJobsNearPolicyLimit(t *testing.T) {
	t.Parallel()
	name := "limited/" + adaptertest.Name(t)
	elector := gocronlock.NewElector(adaptertest.NewClient(t), name, time.Hour-time.Second)
	var err error
	adaptertest.WaitFor(t, "the last minimum hold of the term", func() bool {
		err = elector.IsLeader(t.Context())
		return err != nil
	})
	wantError(t, err, holdfast.ErrInvalidArgument)
	must(t, elector.Handle().Check()) // the running jobs can finish
	wantLogged(t, name, true)
}

func TestIdleLeaderBeginsNewTermNearPolicyLimit(t *testing.T) {
	t.Parallel()
	const minHold = 3 * time.Second // half of the policy's max_hold
	name := "brief/" + adaptertest.Name(t)
	elector := gocronlock.NewElector(adaptertest.NewClient(t), name, minHold)
	must(t, elector.IsLeader(t.Context()))
	first := elector.Handle()
	time.Sleep(minHold + 100*time.Millisecond)
	wantJobsToStart(t, elector)
	if got := elector.Handle().Token(); got <= first.Token() {
		t.Errorf("got token %d, want more than %d", got, first.Token())
	}
	wantLogged(t, name, false)
}

func TestStoppedSchedulerResignsAndCampaignsAgain(t *testing.T) {
	t.Parallel()
	ctx, c, name := t.Context(), adaptertest.NewClient(t), adaptertest.Name(t)
	first, second := gocronlock.NewElector(c, name, 0), gocronlock.NewElector(c, name, 0)
	a := startHost(t, 0, gocron.WithDistributedElector(first), succeed)
	advance(t, time.Minute, a)
	a.want(t, gocron.Success)

	must(t, a.StopJobs())
	must(t, first.Resign(ctx))
	must(t, second.IsLeader(ctx))
	must(t, second.Resign(ctx))
	must(t, first.IsLeader(ctx))
}
