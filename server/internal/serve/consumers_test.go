package serve

import (
	"fmt"
	"slices"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/journal/audit"
	"github.com/holdfast-dev/holdfast/server/internal/journal/history"
	"github.com/holdfast-dev/holdfast/server/internal/journal/lockorder"
	"github.com/holdfast-dev/holdfast/server/internal/journal/stats"
	"github.com/holdfast-dev/holdfast/server/internal/journal/watch"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/waiters"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/metrics"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/tracing"
)

// newUnopenedServer returns a server that has only the consumers that cannot be disabled.
func newUnopenedServer(announce func()) *Server {
	p, hub := proposer.New(proposer.Config{NodeID: "n1"}), watch.New(watch.Config{})
	return &Server{
		proposer: p, waiters: waiters.New(p, waiters.Config{}), hub: hub,
		metrics: metrics.New("n1", "", nil), announcer: announcer{hub: hub, announce: announce},
	}
}

// Behind a load balancer, most waiters are connected to followers. Without the announcement, each
// handoff of a contended lock would wait for the next Raft message.
func TestCommitIsAnnouncedOnlyForRemoteOutcomes(t *testing.T) {
	const local, remote = 1, 2
	announced := false
	s := newUnopenedServer(func() { announced = true })
	consumers := s.consumers()
	listener, err := s.hub.Session(local, "")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	for i, c := range []struct {
		what              string
		event             lockcmd.Event
		proposedElsewhere bool
		want              bool
	}{
		{"outcome for a remote session", lockcmd.Event{Kind: lockcmd.EventOutcome, Session: remote}, false, true},
		{"outcome for a local session", lockcmd.Event{Kind: lockcmd.EventOutcome, Session: local}, false, false},
		{"entry proposed by another node", lockcmd.Event{Kind: lockcmd.EventOutcome, Session: remote}, true, false},
		{"session ended", lockcmd.Event{Kind: lockcmd.EventSessionEnded, Session: remote}, false, false},
	} {
		announced = false
		consumers.Applied(&journal.Entry{
			ProposedLocally: !c.proposedElsewhere, Effects: lockcmd.Effects{Index: uint64(i + 1), Events: []lockcmd.Event{c.event}},
		})
		if announced != c.want {
			t.Errorf("%s: announced = %v", c.what, announced)
		}
	}
}

// HF-15.4
func TestAdmissionStateIsPublishedAfterChangesAndRestores(t *testing.T) {
	s := newUnopenedServer(func() {})
	consumers := s.consumers()
	for i, c := range []struct {
		state    *lockcmd.AdmissionState
		restored bool
	}{{lockcmd.NewAdmissionState(), false}, {nil, false}, {lockcmd.NewAdmissionState(), true}} {
		before, replaced := s.authState.Watch()
		if index := uint64(i + 1); c.restored {
			consumers.Restored(journal.Snapshot{Index: index, Admission: c.state})
		} else {
			consumers.Applied(&journal.Entry{Effects: lockcmd.Effects{Index: index, Admission: c.state}})
		}
		select {
		case <-replaced:
			if s.authState.Load() != c.state {
				t.Errorf("entry %d: the published state is not the new one", i+1)
			}
		default:
			if c.state != nil || s.authState.Load() != before {
				t.Errorf("entry %d: watchers were not notified", i+1)
			}
		}
	}
}

// HF-15.4, HF-17.3, HF-20.5
func TestConsumerOrder(t *testing.T) {
	s := newUnopenedServer(func() {})
	s.audit.Store(new(audit.Log))
	s.tracer, s.history = new(tracing.Tracer), new(history.Log)
	s.stats, s.lockOrder = stats.NewRecorder(), new(lockorder.Recorder)
	var got []string
	for _, c := range s.consumers() {
		got = append(got, fmt.Sprintf("%T", c))
	}
	want := []string{"*audit.consumer", "*guard.Publisher", "*proposer.Proposer", "*tracing.Tracer", "*waiters.Waiters", "*watch.Hub"}
	if !slices.Equal(got[:len(want)], want) {
		t.Errorf("consumers = %v, want them to start with %v", got, want)
	}
}
