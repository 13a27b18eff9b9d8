package serve

import (
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/journal/waiters"
	"github.com/holdfast-dev/holdfast/server/internal/journal/watch"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/metrics"
)

func newTestObservers(announce func()) *observers {
	p := proposer.New(proposer.Config{NodeID: "n1"})
	return &observers{
		proposer: p, waiters: waiters.New(p, waiters.Config{}), hub: watch.New(watch.Config{}),
		metrics: metrics.New("n1", "", nil), announce: announce,
	}
}

// Behind a load balancer, most waiters are connected to followers. Without the announcement, each
// handoff of a contended lock would wait for the next Raft message.
func TestCommitIsAnnouncedOnlyForRemoteOutcomes(t *testing.T) {
	const local, remote = 1, 2
	announced := false
	o := newTestObservers(func() { announced = true })
	listener, err := o.hub.Session(local, "")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	for i, c := range []struct {
		what              string
		event             locktable.Event
		proposedElsewhere bool
		want              bool
	}{
		{"outcome for a remote session", locktable.Event{Kind: locktable.EventOutcome, Session: remote}, false, true},
		{"outcome for a local session", locktable.Event{Kind: locktable.EventOutcome, Session: local}, false, false},
		{"entry proposed by another node", locktable.Event{Kind: locktable.EventOutcome, Session: remote}, true, false},
		{"session ended", locktable.Event{Kind: locktable.EventSessionEnded, Session: remote}, false, false},
	} {
		announced = false
		o.Applied(raftnode.Applied{
			SkipBlockers: c.proposedElsewhere, Effects: locktable.Effects{Index: uint64(i + 1), Events: []locktable.Event{c.event}},
		})
		if announced != c.want {
			t.Errorf("%s: announced = %v", c.what, announced)
		}
	}
}
