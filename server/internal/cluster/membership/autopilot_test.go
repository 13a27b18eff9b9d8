package membership

import (
	"slices"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/autopilot"
)

// HF-26.2: with two of four voters down, the cluster would have no quorum.
func TestReplacementIsNotSettledUntilTheDeadVoterIsDemoted(t *testing.T) {
	m, observed := newChangeState(), []autopilot.Member{{ID: "new", Voter: true}}
	for _, action := range []autopilot.Action{autopilot.Demote, autopilot.Remove} {
		m.publish(observed, autopilot.Plan{Action: action, Member: "dead"})
		if got, want := slices.Contains(*m.settled.Load(), "new"), action == autopilot.Remove; got != want {
			t.Errorf("settled while the plan is to %s: got %v, want %v", action, got, want)
		}
	}
}
