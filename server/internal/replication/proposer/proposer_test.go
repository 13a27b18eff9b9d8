package proposer_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
)

func TestSingleCommandIsProposedImmediately(t *testing.T) {
	asLeader(t, proposer.Config{}, func(r *fixture) {
		start := time.Now()
		o := <-r.submit(r.Context(), 1, release(1, 7))
		r.wantOK(o)
		if took := o.at.Sub(start); took != latency {
			t.Errorf("Submit took %v, want the log latency of %v", took, latency)
		}
		if len(o.response.Results) != 1 || o.response.Results[0].Grant.ID != 7 {
			t.Errorf("results = %+v, want one for grant 7", o.response.Results)
		}
		if o.response.Index != o.response.Results[0].At.Entry {
			t.Errorf("index %d, result at %v", o.response.Index, o.response.Results[0].At)
		}
	})
}

func TestCommandsAreBatchedWhilePipelineIsFull(t *testing.T) {
	asLeader(t, proposer.Config{}, func(r *fixture) {
		r.log.Hold()
		var done []<-chan outcome
		for i := range 10 {
			done = append(done, r.submit(r.Context(), i+1, release(i+1, i)))
		}
		if _, peak := r.log.InFlight(); peak != 2 {
			t.Errorf("%d entries in flight, want 2", peak)
		}
		r.log.Release()
		for i, d := range done {
			o := <-d
			r.wantOK(o)
			if got := o.response.Results[0].Grant.ID; int(got) != i {
				t.Errorf("caller %d got the result of %d", i, got)
			}
		}
		if got, want := r.sizes(), []int{1, 1, 8}; !slices.Equal(got, want) {
			t.Errorf("entry sizes = %v, want %v", got, want)
		}
	})
}

func TestSecondEntryRequiresMinPipelineCommands(t *testing.T) {
	asLeader(t, proposer.Config{MinPipelineCommands: 100}, func(r *fixture) {
		r.log.Hold()
		var done []<-chan outcome
		for i := range 101 {
			done = append(done, r.submit(r.Context(), i+1, release(i+1, i)))
			want := 1
			if i == 100 {
				want = 2
			}
			if now, _ := r.log.InFlight(); now != want {
				t.Errorf("%d entries in flight after %d commands, want %d", now, i+1, want)
			}
		}
		r.log.Release()
		for _, d := range done {
			r.wantOK(<-d)
		}
		if got, want := r.sizes(), []int{1, 100}; !slices.Equal(got, want) {
			t.Errorf("entry sizes = %v, want %v", got, want)
		}
	})
}

func TestReadBarrierWaitsForLaterEntry(t *testing.T) {
	asLeader(t, proposer.Config{}, func(r *fixture) {
		r.log.Hold()
		before := r.submit(r.Context(), 1, release(1, 1))
		var barriers []<-chan outcome
		for range 5 {
			barriers = append(barriers, r.submit(r.Context(), 0))
		}
		r.log.Release()
		at := (<-before).response.Index
		last := uint64(0)
		for _, m := range barriers {
			o := <-m
			r.wantOK(o)
			if o.response.Index <= at {
				t.Errorf("barrier index = %d, want greater than %d", o.response.Index, at)
			}
			last = max(last, o.response.Index)
		}
		if last > at+2 {
			t.Errorf("five barriers used %d entries, want at most 2", last-at)
		}
	})
}

func TestCancelWhileQueuedHasNoEffect(t *testing.T) {
	asLeader(t, proposer.Config{}, func(r *fixture) {
		r.log.Hold()
		proposed := r.submit(r.Context(), 1, release(1, 1))
		r.submit(r.Context(), 1, release(1, 2))
		ctx, cancel := context.WithTimeout(r.Context(), 100*time.Millisecond)
		defer cancel()
		queued := r.submit(ctx, 1, release(1, 3))
		renewal := r.submit(ctx, 2, &lockcmd.RenewSession{Session: 2})
		o := <-queued
		r.wantErr(o, proposer.ErrNoQuorum)
		r.wantErr(o, context.DeadlineExceeded)
		r.wantErr(<-renewal, proposer.ErrNoQuorum)
		r.log.Release()
		r.wantOK(<-proposed)
		time.Sleep(time.Second)
		for _, c := range r.commands() {
			if c, ok := c.(*lockcmd.Release); !ok || c.Grant == 3 {
				t.Errorf("%+v was applied", c)
			}
		}
		if s := r.Stats(); s.QueuedCommands != 0 || s.QueuedBytes != 0 {
			t.Errorf("queue is not empty: %+v", s)
		}
	})
}

func TestSubmitWithCancelledContextHasNoEffect(t *testing.T) {
	asLeader(t, proposer.Config{}, func(r *fixture) {
		cancelled, cancel := context.WithCancel(r.Context())
		cancel()
		o := <-r.submit(cancelled, 1, release(1, 1))
		r.wantErr(o, proposer.ErrNoQuorum)
		r.wantErr(o, context.Canceled)
		time.Sleep(time.Second)
		if n := len(r.commands()); n != 0 {
			t.Errorf("applied %d commands, want 0", n)
		}
	})
}

func TestCancelWhileInFlightIsOutcomeUnknown(t *testing.T) {
	asLeader(t, proposer.Config{}, func(r *fixture) {
		r.log.Hold()
		ctx, cancel := context.WithCancel(r.Context())
		proposed := r.submit(ctx, 1, release(1, 1))
		cancel()
		o := <-proposed
		r.wantErr(o, proposer.ErrOutcomeUnknown)
		r.wantErr(o, context.Canceled)
		r.log.Release()
		synctest.Wait()
		r.wantOK(<-r.submit(r.Context(), 1, release(1, 2)))
		if len(r.commands()) != 2 {
			t.Errorf("applied %d commands, want 2", len(r.commands()))
		}
	})
}

// HF-10.2
func TestQuorumLossFailsCallsAfterStallTimeout(t *testing.T) {
	asLeader(t, proposer.Config{}, func(r *fixture) {
		r.log.Hold()
		start := time.Now()
		inFlight := r.submit(r.Context(), 1, release(1, 1))
		time.Sleep(time.Second)
		inFlight2 := r.submit(r.Context(), 1, release(1, 2))
		queued := r.submit(r.Context(), 1, release(1, 3))
		a, b, c := <-inFlight, <-inFlight2, <-queued
		r.wantErr(a, proposer.ErrOutcomeUnknown)
		r.wantErr(b, proposer.ErrOutcomeUnknown)
		r.wantErr(c, proposer.ErrNoQuorum)
		for _, o := range []outcome{a, b, c} {
			if took := o.at.Sub(start); took > 2*time.Second {
				t.Errorf("failed after %v", took)
			}
		}
		o := <-r.submit(r.Context(), 2, release(2, 1))
		r.wantErr(o, proposer.ErrNoQuorum)

		r.log.Release() // the quorum is back
		time.Sleep(time.Second)
		r.wantOK(<-r.submit(r.Context(), 2, release(2, 2)))
		var ids []lockcmd.GrantID
		for _, c := range r.commands() {
			ids = append(ids, c.(*lockcmd.Release).Grant)
		}
		if !slices.Equal(ids, []lockcmd.GrantID{1, 2, 2}) {
			t.Errorf("applied %v, want [1 2 2]", ids)
		}
	})
}

func TestFollowerReturnsNotLeader(t *testing.T) {
	asFollower(t, proposer.Config{}, func(r *fixture) {
		var notLeader *proposer.NotLeaderError
		o := <-r.submit(r.Context(), 1, release(1, 1))
		r.wantErr(o, proposer.ErrNotLeader)
		if !errors.As(o.err, &notLeader) || notLeader.LeaderID != "n2" || notLeader.LeaderAddr == "" {
			t.Errorf("error = %+v, want the ID and address of n2", notLeader)
		}
		r.log.Lead()
		r.wantOK(<-r.submit(r.Context(), 1, release(1, 1)))
	})
}

func TestBatchesQueueBetweenElectionAndLeading(t *testing.T) {
	asFollower(t, proposer.Config{}, func(r *fixture) {
		r.log.Elect()
		first, second := r.submit(r.Context(), 1, release(1, 1)), r.submit(r.Context(), 2, release(2, 1))
		time.Sleep(time.Second)
		r.log.Lead()
		r.wantOK(<-first)
		r.wantOK(<-second)
		if got := r.log.Proposed(); len(got) != 1 || len(got[0].Commands) != 2 {
			t.Errorf("proposed %v, want one entry with 2 commands", got)
		}
		r.log.Depose(false)
		r.log.Elect()
		queued := r.submit(r.Context(), 1, release(1, 2))
		r.log.Depose(false)
		r.wantErr(<-queued, proposer.ErrNotLeader)
	})
}

func TestLeadershipLossFailsCallsImmediately(t *testing.T) {
	for _, keep := range []bool{true, false} {
		asLeader(t, proposer.Config{}, func(r *fixture) {
			r.log.Hold()
			start := time.Now()
			inFlight := r.submit(r.Context(), 1, release(1, 1))
			r.submit(r.Context(), 1, release(1, 2))
			queued := r.submit(r.Context(), 1, release(1, 3))
			r.log.Depose(keep)
			w, f := <-queued, <-inFlight
			r.wantErr(w, proposer.ErrNotLeader)
			r.wantErr(f, proposer.ErrOutcomeUnknown)
			if !w.at.Equal(start) || !f.at.Equal(start) {
				t.Error("calls did not fail immediately")
			}
			time.Sleep(time.Second)
			r.log.Lead()
			r.wantOK(<-r.submit(r.Context(), 1, release(1, 4)))
			if n, want := len(r.commands()), map[bool]int{true: 3, false: 1}[keep]; n != want {
				t.Errorf("keep=%v: %d commands applied, want %d", keep, n, want)
			}
		})
	}
}

func TestRejectedEntryReturnsNoQuorum(t *testing.T) {
	asLeader(t, proposer.Config{}, func(r *fixture) {
		r.log.Hold()
		rejected := r.submit(r.Context(), 1, release(1, 1))
		r.log.Reject()
		r.wantErr(<-rejected, proposer.ErrNoQuorum)
		r.log.Release()
		r.wantOK(<-r.submit(r.Context(), 1, release(1, 2)))
	})
}

func TestPartlyProposedBatchIsOutcomeUnknown(t *testing.T) {
	cfg := proposer.Config{MaxEntryCommands: 2}
	asLeader(t, cfg, func(r *fixture) {
		r.log.Hold()
		split := r.submit(r.Context(), 1, releases(1, 0, 6)...) // four commands in flight, two queued
		r.log.Depose(true)
		r.wantErr(<-split, proposer.ErrOutcomeUnknown)
		time.Sleep(time.Second)
		if s := r.Stats(); s.QueuedCommands != 0 {
			t.Errorf("%d commands are still queued", s.QueuedCommands)
		}
		if n := len(r.commands()); n != 4 {
			t.Errorf("%d commands were applied, want the 4 that were proposed", n)
		}
	})
}

func TestCloseDrainsPendingBatches(t *testing.T) {
	asLeader(t, proposer.Config{}, func(r *fixture) {
		r.log.Hold()
		var done []<-chan outcome
		for i := range 4 {
			done = append(done, r.submit(r.Context(), 1, release(1, i)))
		}
		go r.Close(r.Context())
		synctest.Wait()
		r.wantErr(<-r.submit(r.Context(), 1, release(1, 9)), proposer.ErrShuttingDown)
		r.log.Release()
		for _, d := range done {
			r.wantOK(<-d)
		}
	})
}

func TestCloseTimeoutDistinguishesQueuedFromInFlight(t *testing.T) {
	asLeader(t, proposer.Config{}, func(r *fixture) {
		r.log.Hold()
		inFlight := r.submit(r.Context(), 1, release(1, 1))
		r.submit(r.Context(), 1, release(1, 2))
		queued := r.submit(r.Context(), 1, release(1, 3))
		ctx, cancel := context.WithTimeout(r.Context(), time.Second)
		defer cancel()
		r.Close(ctx)
		r.wantErr(<-inFlight, proposer.ErrOutcomeUnknown)
		r.wantErr(<-queued, proposer.ErrShuttingDown)
	})
}

func TestOnAppliedRunsBeforeSubmitReturns(t *testing.T) {
	asLeader(t, proposer.Config{}, func(r *fixture) {
		var seen proposer.Response
		a, err := r.Submit(r.Context(), proposer.Batch{
			Session: 1, Commands: releases(1, 5, 2), OnApplied: func(a proposer.Response) { seen = a },
		})
		if err != nil || seen.Index != a.Index || len(seen.Results) != 2 {
			t.Errorf("OnApplied got %+v; Submit returned %+v, %v", seen, a, err)
		}
	})
}

func TestEntryFromOtherProposerIsIgnored(t *testing.T) {
	asLeader(t, proposer.Config{}, func(r *fixture) {
		r.log.Hold()
		pending := r.submit(r.Context(), 1, release(1, 1))
		r.Applied(&journal.Entry{Proposal: 1, Effects: lockcmd.Effects{Results: make([]lockcmd.Result, 1)}})
		select {
		case o := <-pending:
			t.Errorf("call was completed by another proposer's entry: %+v", o)
		default:
		}
		r.log.Release()
		r.wantOK(<-pending)
	})
}

func TestLostEntryFreesPipelineSlot(t *testing.T) {
	asLeader(t, proposer.Config{}, func(r *fixture) {
		r.log.Hold()
		lost := r.submit(r.Context(), 1, release(1, 1))
		r.log.TimeOut()
		r.wantErr(<-lost, proposer.ErrOutcomeUnknown)
		r.log.Reject() // the future has already failed, so the entry is dropped silently
		r.log.Release()
		for i := range 5 {
			r.wantOK(<-r.submit(r.Context(), 1, release(1, 2+i)))
			time.Sleep(time.Second)
		}
		if s := r.Stats(); s.EntriesInFlight != 0 || s.Stalls != 0 {
			t.Errorf("stats = %+v, want an empty pipeline and no stalls", s)
		}
	})
}

// HF-10.7
func TestEntriesCarryActiveSemanticsVersion(t *testing.T) {
	asLeader(t, proposer.Config{}, func(r *fixture) {
		r.wantOK(<-r.submit(r.Context(), 1, release(1, 1)))
		r.wantOK(<-r.submit(r.Context(), 0, &lockcmd.SetSemantics{Version: 4}))
		r.wantOK(<-r.submit(r.Context(), 1, release(1, 2)))
		var versions []uint32
		for _, e := range r.log.Proposed() {
			versions = append(versions, e.Version)
		}
		if n := len(versions); n < 3 || versions[0] != 3 || versions[n-2] != 3 || versions[n-1] != 4 {
			t.Errorf("versions = %v, want 3 until SetSemantics is applied, then 4", versions)
		}
	})
}

// HF-12.1: commands for which an entry had no steps continue in the next one.
func TestThrottledCommandsAreProposedAgain(t *testing.T) {
	asLeader(t, proposer.Config{}, func(r *fixture) {
		r.set(func(table *fakeTable) { table.maxCommands = 2 })
		o := <-r.submit(r.Context(), 1, releases(1, 0, 5)...)
		r.wantOK(o)
		for i, result := range o.response.Results {
			if result.Outcome != lockcmd.Done || int(result.Grant.ID) != i || o.response.TimeOf(i) != r.stamps()[i/2] {
				t.Errorf("result %d = %+v at time %d", i, result, o.response.TimeOf(i))
			}
		}
		if got, want := r.sizes(), []int{5, 3, 1}; !slices.Equal(got, want) || len(o.response.Results) != 5 {
			t.Errorf("got %d results from entries of sizes %v, want 5 from %v", len(o.response.Results), got, want)
		}
	})
}

func TestThrottledCommandsAreReturnedAfterOneSecond(t *testing.T) {
	asLeader(t, proposer.Config{}, func(r *fixture) {
		r.set(func(table *fakeTable) { table.maxCommands = -1 })
		start := time.Now()
		o := <-r.submit(r.Context(), 1, release(1, 7))
		r.wantOK(o)
		if took := o.at.Sub(start); took != time.Second+latency || o.response.Results[0].Rejection != lockcmd.Throttled {
			t.Errorf("got %+v after %v, want Throttled after %v", o.response.Results, took, time.Second+latency)
		}
	})
}
