package engine

import (
	"fmt"
	"testing"

	"github.com/holdfast-dev/holdfast/conformance/internal/story"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

var four = []*pb.Driver{
	{Sdk: "go", Flavors: []string{"sync"}, Features: []string{"a"}},
	{Sdk: "python", Flavors: []string{"sync", "async"}},
	{Sdk: "java", Flavors: []string{"sync", "async", "lock"}},
	{Sdk: "ts", Flavors: []string{"async"}},
}

func TestEveryFlavourPlaysEveryPart(t *testing.T) {
	for actors := 1; actors <= 3; actors++ {
		c := &story.Case{Actors: []string{"A", "B", "C"}[:actors]}
		played := map[string]bool{}
		casts := Casts(c, four, false)
		for _, cast := range casts {
			for i, r := range cast {
				played[fmt.Sprint(i, r)] = true
			}
		}
		if len(played) != 7*actors {
			t.Errorf("%d actors: %d of %d parts are played: %v", actors, len(played), 7*actors, played)
		}
		if len(casts) > 9 {
			t.Errorf("%d actors: %d casts for 7 roles", actors, len(casts))
		}
	}
}

func TestEveryOrderedPairMeets(t *testing.T) {
	c := &story.Case{Actors: []string{"A", "B", "C"}}
	met := map[string]bool{}
	casts := Casts(c, four, true)
	for _, cast := range casts {
		for i := range cast {
			for j := i + 1; j < len(cast); j++ {
				met[fmt.Sprint(i, cast[i].SDK, j, cast[j].SDK)] = true
			}
		}
	}
	if want := 3 * 16; len(met) != want {
		t.Errorf("%d of %d pairs meet", len(met), want)
	}
	if len(casts) > 28 {
		t.Errorf("%d casts, where 16 can do", len(casts))
	}
}

func TestCastsAreTheSameEveryTime(t *testing.T) {
	c := &story.Case{Actors: []string{"A", "B", "C"}}
	if a, b := fmt.Sprint(Casts(c, four, true)), fmt.Sprint(Casts(c, four, true)); a != b {
		t.Errorf("%s\n%s", a, b)
	}
}

func TestExtrasAndFlavoursChooseWhoPlays(t *testing.T) {
	if casts := Casts(&story.Case{Actors: []string{"A"}, Extra: []string{"a"}}, four, true); len(casts) != 1 || casts[0][0].SDK != "go" {
		t.Errorf("%v", casts)
	}
	if casts := Casts(&story.Case{Actors: []string{"A"}, Flavor: "async"}, four, true); len(casts) != 3 {
		t.Errorf("%v", casts)
	}
	if casts := Casts(&story.Case{Actors: []string{"A"}, Extra: []string{"none"}}, four, true); casts != nil {
		t.Errorf("%v", casts)
	}
}
