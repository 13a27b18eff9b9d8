package proposer_test

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer/logtest"
)

// expiryObserver wraps a proposer and reports sessions and grants that end.
type expiryObserver struct {
	*proposer.Proposer
	onEnd func(lockcmd.Event)
}

func (e expiryObserver) Applied(a *journal.Entry) {
	for _, event := range a.Effects.Events {
		if event.Kind == lockcmd.EventSessionEnded || event.Kind == lockcmd.EventGrantEnded {
			e.onEnd(event)
		}
	}
	e.Proposer.Applied(a)
}

// client tracks a session's local deadline as an SDK does (HF-2.9).
type client struct {
	session       lockcmd.SessionID
	localDeadline time.Time
	deadline      lockcmd.Millis
}

// extend updates the local deadline from a response with cluster time t.
func (c *client) extend(sent time.Time, t, deadline lockcmd.Millis) {
	c.deadline = max(c.deadline, deadline)
	left := time.Duration(c.deadline-t) * time.Millisecond
	if until := sent.Add(left * 99 / 100); until.After(c.localDeadline) {
		c.localDeadline = until
	}
}

// HF-2.6 with the real lock table: sessions are opened and renewed at random while the leader
// stalls, pauses, loses leadership and drifts by up to 1%.
func TestSessionsNeverExpireEarly(t *testing.T) {
	ended, late := 0, time.Duration(0)
	for seed := range uint64(30) {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 2))
			clock := faultyClock{rate: 1 + (rng.Float64()*2-1)*0.0099, start: time.Now()}
			clients := map[lockcmd.SessionID]*client{}
			p := proposer.New(proposer.Config{NodeID: "n1", Now: clock.now})
			expired := make(chan lockcmd.SessionID, 1000)
			log := logtest.New(locktable.New(), expiryObserver{p, func(e lockcmd.Event) {
				if e.Kind == lockcmd.EventSessionEnded {
					expired <- e.Session
				}
			}}, latency)
			p.Start(log)
			log.Lead()
			synctest.Wait()
			check := func() {
				for {
					select {
					case id := <-expired:
						c := clients[id]
						delete(clients, id)
						if c == nil {
							continue // the client never received the OpenSession response
						}
						ended++
						early := c.localDeadline.Sub(clock.realTime())
						if early > time.Millisecond {
							t.Errorf("seed %d: session %d ended %v early", seed, id, early)
						}
						late = max(late, -early)
					default:
						return
					}
				}
			}
			send := func(command lockcmd.Command) (a proposer.Response, sent time.Time, err error) {
				sent = clock.realTime()
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				defer cancel()
				a, err = p.Submit(ctx, proposer.Batch{Commands: []lockcmd.Command{command}})
				return a, sent, err
			}
			for range 150 {
				switch rng.IntN(10) {
				case 0:
					log.Hold()
					for range rng.IntN(30) {
						time.Sleep(tickInterval)
						check()
					}
					log.Release()
				case 1:
					log.Depose(rng.IntN(2) == 0)
					time.Sleep(time.Duration(rng.IntN(1000)) * time.Millisecond)
					check()
					log.Lead()
					synctest.Wait()
				case 2:
					clock.paused.Add(rng.Int64N(int64(5 * time.Second)))
				case 3, 4, 5:
					ttl := 1000 + rng.Int64N(4000)
					if a, sent, err := send(&lockcmd.OpenSession{Namespace: "default", TTL: ttl}); err == nil {
						c := &client{session: a.Results[0].Session}
						c.extend(sent, a.Time, a.Results[0].SessionDeadline)
						clients[c.session] = c
					}
				default:
					for _, id := range slices.Sorted(maps.Keys(clients)) {
						c := clients[id]
						if rng.IntN(2) == 0 {
							continue
						}
						a, sent, err := send(&lockcmd.RenewSession{Session: id})
						if err == nil && a.Results[0].Outcome == lockcmd.Done {
							c.extend(sent, a.Time, a.Results[0].SessionDeadline)
						}
					}
				}
				time.Sleep(time.Duration(rng.IntN(300)) * time.Millisecond)
				check()
			}
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			p.Close(ctx)
			log.Close()
		})
	}
	t.Logf("%d sessions expired, at most %v after their local deadline", ended, late)
	if ended < 300 {
		t.Errorf("only %d sessions expired, want at least 300 for coverage", ended)
	}
}

// HF-2.7: without faults, a session expires within about one tick of its deadline.
func TestSessionExpiresOnTimeAndTicksStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := proposer.New(proposer.Config{NodeID: "n1"})
		at := make(chan time.Time, 10)
		table := locktable.New()
		log := logtest.New(table, expiryObserver{p, func(lockcmd.Event) { at <- time.Now() }}, latency)
		p.Start(log)
		log.Lead()
		synctest.Wait()
		start := time.Now()
		_, err := p.Submit(t.Context(), proposer.Batch{Commands: []lockcmd.Command{
			&lockcmd.OpenSession{Namespace: "default", TTL: 5000},
		}})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(6 * time.Second)
		if took := (<-at).Sub(start); took < 5*time.Second || took > 5*time.Second+tickInterval+2*latency {
			t.Errorf("session with a TTL of 5s expired after %v", took)
		}
		time.Sleep(time.Hour) // wait out the retention of ended sessions
		before := len(log.Proposed())
		time.Sleep(time.Hour)
		if n := len(log.Proposed()) - before; n != 0 {
			t.Errorf("got %d entries in an idle hour, want 0", n)
		}
		p.Close(t.Context())
		log.Close()
	})
}
