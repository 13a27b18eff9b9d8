package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// HF-31.6
func TestMoveRemedy(t *testing.T) {
	for _, test := range []struct {
		asked string
		phase v1.MovePhase
		want  string
	}{
		{"hub", v1.MovePhase_MOVE_PHASE_REVOKING, "namespace move billing --abort"},
		{"hub", v1.MovePhase_MOVE_PHASE_ACTIVATING, "forget-cluster west"},
		{"hub", v1.MovePhase_MOVE_PHASE_ABORTING, "forget-cluster east"},
		{"east", v1.MovePhase_MOVE_PHASE_DRAINING, "restore the directory cluster hub"},
	} {
		d, move := &v1.GetDirectoryResponse{Cluster: test.asked, Directory: "hub"}, &v1.NamespaceMove{Source: "east", Target: "west", Phase: test.phase}
		if got := MoveRemedy(d, "billing", move); !strings.Contains(got, test.want) {
			t.Errorf("%v in %s: got %q, want %q", test.phase, test.asked, got, test.want)
		}
	}
}

func TestAbortIsNotSuggestedWithoutDirectory(t *testing.T) {
	got := Examine(factsOf(healthyStatus(), &v1.GetDirectoryResponse{
		Cluster: "west", Directory: "east", Reconciled: true, LastContact: durationpb.New(time.Minute),
		Namespaces: []*v1.DirectoryEntry{{Namespace: "billing", Move: &v1.NamespaceMove{Phase: v1.MovePhase_MOVE_PHASE_DRAINING}}},
	}))
	if text := fmt.Sprint(got.Findings); strings.Contains(text, "--abort") || !strings.Contains(text, "restore the directory cluster east") {
		t.Errorf("got %s, want the advice to restore the directory", text)
	}
}

// HF-26.9
func TestShardingFindings(t *testing.T) {
	type directory = v1.GetDirectoryResponse
	member := func(silence *durationpb.Duration) func(*directory) {
		return func(d *directory) { d.Cluster, d.LastContact, d.Clusters[0].Ready = "west", silence, false }
	}
	move := func(phase v1.MovePhase, err string) func(*directory) {
		return func(d *directory) { d.Namespaces[0].Move = &v1.NamespaceMove{Phase: phase, Error: err} }
	}
	for i, test := range []struct {
		want  string // beginning of the only finding, or empty if the check passes
		cause func(*directory)
	}{
		{"", member(durationpb.New(time.Second))},
		{"", move(v1.MovePhase_MOVE_PHASE_ABORTED, "timed out")},
		{"", func(d *directory) { d.Clusters[1].Ready, d.Clusters[1].Forgotten = false, true }},
		{"critical cluster east serves no namespace", func(d *directory) { d.Reconciled, d.Clusters[0].Ready = false, false }},
		{"warning superseded", func(d *directory) { d.Error = "superseded" }},
		{"warning cluster west is not ready: refused", func(d *directory) { d.Clusters[1].Ready, d.Clusters[1].Error = false, "refused" }},
		{"warning the directory is out of contact", member(nil)},
		{"warning the directory is out of contact", member(durationpb.New(6 * time.Second))},
		{"warning the move of namespace billing", move(v1.MovePhase_MOVE_PHASE_ACTIVATING, "refused")},
		{"note namespace billing is moving", move(v1.MovePhase_MOVE_PHASE_DRAINING, "")},
	} {
		d := &directory{
			Cluster: "east", Directory: "east", Reconciled: true,
			Clusters:   []*v1.DirectoryCluster{{Name: "east", Ready: true}, {Name: "west", Ready: true}},
			Namespaces: []*v1.DirectoryEntry{{Namespace: "billing", Cluster: "west"}},
		}
		test.cause(d)
		got := Examine(factsOf(healthyStatus(), d))
		ok := slices.Contains(got.Passed, "sharding")
		if test.want != "" {
			ok = len(got.Findings) == 1 && strings.HasPrefix(string(got.Findings[0].Severity)+" "+got.Findings[0].Problem, test.want)
		}
		if !ok {
			t.Errorf("case %d: got %+v, want %q", i, got, test.want)
		}
	}
}
