package serve

import (
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/metrics"
	"github.com/holdfast-dev/holdfast/server/internal/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/waiters"
	"github.com/holdfast-dev/holdfast/server/internal/watch"
)

func observing(announce func()) *observers {
	p := proposer.New(proposer.Config{NodeID: "n1"})
	return &observers{
		proposer: p, waiters: waiters.New(p, waiters.Config{}), hub: watch.New(watch.Config{}),
		metrics: metrics.New("n1", "", nil), announce: announce,
	}
}

// However many clients do nothing but live, their node is at rest.
func TestRenewalsOfSessionsAreNoOperations(t *testing.T) {
	s := &Server{observers: observing(nil)}
	commands := []locktable.Command{&locktable.Acquire{}, &locktable.RenewSession{}, &locktable.Release{}}
	s.observers.Applied(raftnode.Applied{
		SkipBlockers: true, Commands: commands, Effects: locktable.Effects{Index: 1, Results: make([]locktable.Result, len(commands))},
	})
	if got := s.Operations(); got != 2 {
		t.Errorf("%d operations, want 2", got)
	}
}

// Behind a load balancer a hot lock had a fifth of its hand-offs: most waiters listen at followers.
func TestOnlyOutcomesThatAreHeardElsewhereAreAnnounced(t *testing.T) {
	const here, elsewhere = 1, 2
	announced := false
	o := observing(func() { announced = true })
	listener, err := o.hub.Session(here, "")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	for i, c := range []struct {
		what    string
		event   locktable.Event
		unheard bool
		want    bool
	}{
		{"an outcome for a session elsewhere", locktable.Event{Kind: locktable.EventOutcome, Session: elsewhere}, false, true},
		{"for one that listens here", locktable.Event{Kind: locktable.EventOutcome, Session: here}, false, false},
		{"of another node's entry", locktable.Event{Kind: locktable.EventOutcome, Session: elsewhere}, true, false},
		{"the end of a session", locktable.Event{Kind: locktable.EventSessionEnded, Session: elsewhere}, false, false},
	} {
		announced = false
		o.Applied(raftnode.Applied{
			SkipBlockers: c.unheard, Effects: locktable.Effects{Index: uint64(i + 1), Events: []locktable.Event{c.event}},
		})
		if announced != c.want {
			t.Errorf("%s: announced: %v", c.what, announced)
		}
	}
}
