package suite

import (
	"slices"
	"testing"

	"github.com/holdfast-dev/holdfast/conformance/internal/engine"
	"github.com/holdfast-dev/holdfast/conformance/internal/story"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

func TestAnotherFlavourTakesThePartOfOneThatCannot(t *testing.T) {
	r := &run{report: &Report{}, infos: []*pb.Driver{{Sdk: "go", Flavors: []string{"sync"}}, {Sdk: "java", Flavors: []string{"sync", "lock"}}}}
	goes, view, java := engine.Role{SDK: "go", Flavor: "sync"}, engine.Role{SDK: "java", Flavor: "lock"}, engine.Role{SDK: "java", Flavor: "sync"}
	c := &story.Case{Actors: []string{"A", "B"}}
	for _, x := range []struct {
		status  Status
		refused engine.Role
		want    []engine.Role
	}{
		{status: Passed},
		{status: Unsupported, refused: view, want: []engine.Role{java, goes}},
		{status: Unsupported, refused: goes}, // it has no other flavour
	} {
		p := newPerformance(c, 1, []engine.Role{view, goes})
		p.Status, p.refused = x.status, x.refused
		next := r.instead(p)
		switch {
		case x.want == nil && next != nil:
			t.Errorf("%s by %v: %v plays", x.status, x.refused, next.Cast)
		case x.want != nil && (next == nil || !slices.Equal(next.cast, x.want)):
			t.Errorf("%s by %v: %v plays", x.status, x.refused, next)
		}
	}
}
