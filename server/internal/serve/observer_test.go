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

// Behind a load balancer, most waiters are connected to followers. Without the announcement, each
// handoff of a contended lock would wait for the next Raft message.
func TestCommitIsAnnouncedOnlyForRemoteOutcomes(t *testing.T) {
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
		{"outcome for a remote session", locktable.Event{Kind: locktable.EventOutcome, Session: elsewhere}, false, true},
		{"outcome for a local session", locktable.Event{Kind: locktable.EventOutcome, Session: here}, false, false},
		{"entry proposed by another node", locktable.Event{Kind: locktable.EventOutcome, Session: elsewhere}, true, false},
		{"session ended", locktable.Event{Kind: locktable.EventSessionEnded, Session: elsewhere}, false, false},
	} {
		announced = false
		o.Applied(raftnode.Applied{
			SkipBlockers: c.unheard, Effects: locktable.Effects{Index: uint64(i + 1), Events: []locktable.Event{c.event}},
		})
		if announced != c.want {
			t.Errorf("%s: announced = %v", c.what, announced)
		}
	}
}
