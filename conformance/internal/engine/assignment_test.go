package engine

import (
	"fmt"
	"testing"

	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

var testSDKs = []*pb.Driver{
	{Sdk: "go", Flavors: []string{"sync"}, Features: []string{"a"}},
	{Sdk: "python", Flavors: []string{"sync", "async"}},
	{Sdk: "java", Flavors: []string{"sync", "async", "lock"}},
	{Sdk: "ts", Flavors: []string{"async"}},
}

func TestAssignmentsCoverEveryVariant(t *testing.T) {
	for actors := 1; actors <= 3; actors++ {
		c := &scenario.Case{Actors: []string{"A", "B", "C"}[:actors]}
		covered := map[string]bool{}
		assignments := Assignments(c, testSDKs, false)
		for _, assignment := range assignments {
			for i, r := range assignment {
				covered[fmt.Sprint(i, r)] = true
			}
		}
		if len(covered) != 7*actors {
			t.Errorf("%d actors: covered %d of %d actor-variant combinations: %v", actors, len(covered), 7*actors, covered)
		}
		if len(assignments) > 9 {
			t.Errorf("%d actors: got %d assignments for 7 variants, want at most 9", actors, len(assignments))
		}
	}
}

func TestAssignmentsCoverEveryOrderedPair(t *testing.T) {
	c := &scenario.Case{Actors: []string{"A", "B", "C"}}
	covered := map[string]bool{}
	assignments := Assignments(c, testSDKs, true)
	for _, assignment := range assignments {
		for i := range assignment {
			for j := i + 1; j < len(assignment); j++ {
				covered[fmt.Sprint(i, assignment[i].SDK, j, assignment[j].SDK)] = true
			}
		}
	}
	if want := 3 * 16; len(covered) != want {
		t.Errorf("covered %d of %d pairs", len(covered), want)
	}
	if len(assignments) > 28 {
		t.Errorf("got %d assignments, want at most 28 (the optimum is 16)", len(assignments))
	}
}

func TestAssignmentsAreDeterministic(t *testing.T) {
	c := &scenario.Case{Actors: []string{"A", "B", "C"}}
	if a, b := fmt.Sprint(Assignments(c, testSDKs, true)), fmt.Sprint(Assignments(c, testSDKs, true)); a != b {
		t.Errorf("assignments differ between calls:\n%s\n%s", a, b)
	}
}

func TestAssignmentsFilterByExtraAndFlavor(t *testing.T) {
	if assignments := Assignments(&scenario.Case{Actors: []string{"A"}, Extra: []string{"a"}}, testSDKs, true); len(assignments) != 1 || assignments[0][0].SDK != "go" {
		t.Errorf("got %v, want only go", assignments)
	}
	if assignments := Assignments(&scenario.Case{Actors: []string{"A"}, Flavor: "async"}, testSDKs, true); len(assignments) != 3 {
		t.Errorf("got %v, want the 3 async variants", assignments)
	}
	if assignments := Assignments(&scenario.Case{Actors: []string{"A"}, Extra: []string{"none"}}, testSDKs, true); assignments != nil {
		t.Errorf("got %v, want none", assignments)
	}
}
