package proposer_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
)

func TestSessionOrderIsPreserved(t *testing.T) {
	cfg := proposer.Config{MaxEntryCommands: 5}
	asLeader(t, cfg, func(r *fixture) {
		r.log.Hold()
		var done []<-chan outcome
		for i := range 20 {
			done = append(done, r.submit(r.Context(), 1+i%2, releases(1+i%2, 10*i, 3)...))
		}
		r.log.Release()
		for _, d := range done {
			r.wantOK(<-d)
		}
		last := map[lockcmd.SessionID]lockcmd.GrantID{1: -1, 2: -1}
		for _, c := range r.commands() {
			c := c.(*lockcmd.Release)
			if c.Grant <= last[c.Session] {
				t.Fatalf("session %d: command %d was applied after %d", c.Session, c.Grant, last[c.Session])
			}
			last[c.Session] = c.Grant
		}
		for _, n := range r.sizes() {
			if n != 3 {
				t.Errorf("entry has %d commands, want one unsplit batch of 3", n)
			}
		}
	})
}

func TestOversizedBatchIsSplitInOrder(t *testing.T) {
	cfg := proposer.Config{MaxEntryCommands: 4}
	asLeader(t, cfg, func(r *fixture) {
		r.set(func(l *fakeTable) { l.hasDeadline = true })
		other := r.submit(r.Context(), 2, release(2, 99))
		o := <-r.submit(r.Context(), 1, releases(1, 0, 10)...)
		r.wantOK(o)
		r.wantOK(<-other)
		if len(o.response.Results) != 10 {
			t.Fatalf("got %d results, want 10", len(o.response.Results))
		}
		for i, res := range o.response.Results {
			if int(res.Grant.ID) != i {
				t.Errorf("result %d belongs to command %d", i, res.Grant.ID)
			}
			if got, want := o.response.TimeOf(i), r.stamps()[res.At.Entry-1]; got != want {
				t.Errorf("TimeOf(%d) = %d, want %d", i, got, want)
			}
		}
		if last := o.response.Results[9].At.Entry; o.response.Index != last {
			t.Errorf("Index = %d, want %d (the last entry)", o.response.Index, last)
		}
		for _, n := range r.sizes() {
			if n > 4 {
				t.Errorf("entry has %d commands, want at most 4", n)
			}
		}
	})
}

func TestEntriesRespectMaxEntryBytes(t *testing.T) {
	cfg := proposer.Config{MaxEntryBytes: 4000}
	asLeader(t, cfg, func(r *fixture) {
		r.log.Hold()
		var done []<-chan outcome
		for i := range 40 {
			done = append(done, r.submit(r.Context(), i+1, &lockcmd.OpenSession{Metadata: string(make([]byte, 1000))}))
		}
		r.log.Release()
		for _, d := range done {
			r.wantOK(<-d)
		}
		for _, n := range r.sizes() {
			if n > 3 {
				t.Errorf("entry has %d commands of 1 KB, want at most 3", n)
			}
		}
	})
}

// HF-10.6
func TestBusySessionDoesNotStarveOthers(t *testing.T) {
	cfg := proposer.Config{MaxEntryBytes: 8 << 10}
	asLeader(t, cfg, func(r *fixture) {
		r.log.Hold()
		filler := r.submit(r.Context(), 9, release(9, 0))
		filler2 := r.submit(r.Context(), 9, release(9, 1))
		hog := r.submit(r.Context(), 1, releases(1, 0, 1000)...)
		var hogs, others []<-chan outcome
		for i := range 1000 {
			hogs = append(hogs, r.submit(r.Context(), 1, release(1, 1000+i)))
		}
		for i := range 50 {
			others = append(others, r.submit(r.Context(), 2+i, release(2+i, i)))
		}
		r.log.Release()
		<-filler
		<-filler2
		slowest := uint64(0)
		for _, d := range others {
			o := <-d
			r.wantOK(o)
			slowest = max(slowest, o.response.Index)
		}
		r.wantOK(<-hog)
		for _, d := range hogs {
			r.wantOK(<-d)
		}
		entries := r.log.Proposed()
		if slowest > 5 {
			t.Errorf("other sessions finished at entry %d of %d, want at most 5", slowest, len(entries))
		}
	})
}

func TestRenewalsLinger(t *testing.T) {
	asLeader(t, proposer.Config{}, func(r *fixture) {
		start := time.Now()
		one := r.submit(r.Context(), 1, &lockcmd.RenewSession{Session: 1})
		time.Sleep(20 * time.Millisecond)
		two := r.submit(r.Context(), 2, &lockcmd.RenewSession{Session: 2})
		a, b := <-one, <-two
		r.wantOK(a)
		r.wantOK(b)
		if took := a.at.Sub(start); took != 50*time.Millisecond+latency {
			t.Errorf("first renewal took %v, want 50ms plus the log latency", took)
		}
		if a.response.Index != b.response.Index {
			t.Errorf("renewals did not share an entry")
		}

		start = time.Now()
		one = r.submit(r.Context(), 1, &lockcmd.RenewSession{Session: 1})
		time.Sleep(5 * time.Millisecond)
		other := <-r.submit(r.Context(), 3, release(3, 1))
		a = <-one
		if took := a.at.Sub(start); took != 5*time.Millisecond+latency {
			t.Errorf("renewal took %v, want it flushed by the release after 5ms", took)
		}
		if a.response.Index != other.response.Index {
			t.Error("renewal and release did not share an entry")
		}
	})
}

// An entry containing only a blocked acquire would delay the release that the acquire waits for.
func TestBlockedAcquireLingers(t *testing.T) {
	for _, test := range []struct {
		name     string
		commands []lockcmd.Command
		after    time.Duration // expected delay without other traffic
	}{
		{"blocked", []lockcmd.Command{acquire(1, "taken", 100)}, 5 * time.Millisecond},
		{"all blocked", []lockcmd.Command{acquire(1, "taken", 100), acquire(1, "taken/too", 200)}, 5 * time.Millisecond},
		{"partly blocked", []lockcmd.Command{acquire(1, "taken", 100), acquire(1, "free", 100)}, 0},
		{"not blocked", []lockcmd.Command{acquire(1, "free", 100)}, 0},
		{"short wait limit", []lockcmd.Command{acquire(1, "taken", 99)}, 0},
		{"zero wait limit", []lockcmd.Command{acquire(1, "taken", 0)}, 0},
		{"batched with a release", []lockcmd.Command{acquire(1, "taken", 100), release(1, 1)}, 0},
	} {
		t.Run(test.name, func(t *testing.T) {
			asLeader(t, proposer.Config{}, func(r *fixture) {
				start := time.Now()
				alone := <-r.submit(r.Context(), 1, test.commands...)
				r.wantOK(alone)
				if took := alone.at.Sub(start); took != test.after+latency {
					t.Errorf("Submit took %v without other traffic", took)
				}
				synctest.Wait() // acquires linger only if the pipeline is empty
				one := r.submit(r.Context(), 1, test.commands...)
				time.Sleep(time.Millisecond)
				other := <-r.submit(r.Context(), 2, release(2, 1))
				a := <-one
				r.wantOK(a)
				if together := a.response.Index == other.response.Index; together != (test.after > 0) {
					t.Errorf("shared an entry with a command submitted 1ms later = %v", together)
				}
			})
		})
	}
}

// An in-flight entry might free the lock, so the linger period starts after it is applied. A burst
// of more than 16 acquires does not linger at all.
func TestLingerIsDecidedWhenPipelineIsEmpty(t *testing.T) {
	asLeader(t, proposer.Config{MinPipelineCommands: 256}, func(r *fixture) {
		first := r.submit(r.Context(), 2, release(2, 1))
		one := r.submit(r.Context(), 1, acquire(1, "taken", 100))
		r.wantOK(<-first)
		appliedAt := time.Now()
		a := <-one
		r.wantOK(a)
		if took := a.at.Sub(appliedAt); took != 5*time.Millisecond+latency {
			t.Errorf("acquire finished %v after the previous entry, want 5ms plus the log latency", took)
		}

		cancelled, cancel := context.WithCancel(r.Context())
		withdrawn := r.submit(cancelled, 1, acquire(1, "taken", 100))
		cancel()
		r.wantErr(<-withdrawn, proposer.ErrNoQuorum)

		before := len(r.log.Proposed())
		first = r.submit(r.Context(), 2, release(2, 1))
		var burst []<-chan outcome
		for i := range 40 {
			burst = append(burst, r.submit(r.Context(), 3+i, acquire(3+i, "taken", 100)))
		}
		r.wantOK(<-first)
		appliedAt = time.Now()
		for _, c := range burst {
			o := <-c
			r.wantOK(o)
			if took := o.at.Sub(appliedAt); took != latency {
				t.Errorf("acquire in a burst took %v, want no linger", took)
			}
		}
		if n := len(r.log.Proposed()) - before; n != 2 {
			t.Errorf("%d entries, want 2", n)
		}
	})
}

func TestQueueLimits(t *testing.T) {
	cfg := proposer.Config{MaxSessionCommands: 10, MaxQueuedCommands: 30}
	asLeader(t, cfg, func(r *fixture) {
		r.log.Hold()
		var done []<-chan outcome
		for i := range 2 { // fill the pipeline
			done = append(done, r.submit(r.Context(), 100+i, release(1, 1)))
		}
		done = append(done, r.submit(r.Context(), 1, releases(1, 0, 8)...))
		o := <-r.submit(r.Context(), 1, releases(1, 0, 3)...)
		r.wantErr(o, proposer.ErrRateLimited)
		var limited *proposer.RateLimitedError
		if !errors.As(o.err, &limited) || limited.Session != 1 || limited.Commands != 8 || limited.RetryAfter <= 0 {
			t.Errorf("error = %+v, want session 1 limited at 8 commands", limited)
		}
		done = append(done, r.submit(r.Context(), 1, releases(1, 0, 2)...))
		done = append(done, r.submit(r.Context(), 2, releases(2, 0, 20)...)) // an empty queue accepts an oversized batch
		o = <-r.submit(r.Context(), 3, release(3, 0))
		r.wantErr(o, proposer.ErrRateLimited)
		if errors.As(o.err, &limited) && limited.Session != 0 {
			t.Errorf("node-wide limit was attributed to session %d", limited.Session)
		}
		r.log.Release()
		for _, d := range done {
			r.wantOK(<-d)
		}
		if n := len(r.commands()); n != 32 {
			t.Errorf("applied %d commands, want only the 32 accepted ones", n)
		}
		r.wantOK(<-r.submit(r.Context(), 1, releases(1, 0, 10)...))
	})
}
