package directory

import (
	"strconv"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// HF-31.10, HF-31.12
func TestLostMemberLeavesItsLatestPolicy(t *testing.T) {
	w, _ := movedWorld(t)
	names := []string{"a"}
	for i := range maxRefreshesPerRound + 1 {
		names = append(names, "n"+strconv.Itoa(i))
		w.accept(hub, moveRequest(names[i+1], "east"))
	}
	w.run(time.Second)
	successors := policy.Role{
		Name: "successors", Subjects: []string{"token:successor"},
		Rules: []policy.Rule{{Actions: []string{"lock"}, Namespace: policy.Wildcard}},
	}
	w.sites["east"].setPolicy(policy.Document{Roles: []policy.Role{successors}})
	w.run(2 * idleInterval)

	before := w.sites[hub].table.DirectoryRevision()
	w.sites[hub].restart()
	w.run(2 * idleInterval)
	if after := w.sites[hub].table.DirectoryRevision(); after != before {
		t.Errorf("an unchanged policy caused %d updates", after-before)
	}

	w.sites["east"].down = true
	w.accept(hub, forgetRequest("east"))
	w.run(holderTTL + time.Second)
	w.wantHome("a", hub)
	for _, namespace := range names {
		if roles := w.sites[hub].table.AdmissionState().Policy.Extract(namespace).Roles; len(roles) != 1 || roles[0].Name != successors.Name {
			t.Errorf("namespace %s has the roles %v, want only %s", namespace, roles, successors.Name)
		}
	}
	if freezes := view.Freezes(w.sites[hub].table, "a"); len(freezes) != 1 {
		t.Errorf("got %v, want the freeze of the last move", freezes)
	}
}
