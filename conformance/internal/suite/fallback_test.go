package suite

import (
	"slices"
	"testing"

	"github.com/holdfast-dev/holdfast/conformance/internal/engine"
	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

func TestFallbackUsesDefaultFlavor(t *testing.T) {
	r := &runner{report: &Report{}, infos: []*pb.Driver{{Sdk: "go", Flavors: []string{"sync"}}, {Sdk: "java", Flavors: []string{"sync", "lock"}}}}
	goSync, javaLock, java := engine.Variant{SDK: "go", Flavor: "sync"}, engine.Variant{SDK: "java", Flavor: "lock"}, engine.Variant{SDK: "java", Flavor: "sync"}
	c := &scenario.Case{Actors: []string{"A", "B"}}
	for _, x := range []struct {
		status        Status
		unsupportedBy engine.Variant
		want          []engine.Variant
	}{
		{status: Passed},
		{status: Unsupported, unsupportedBy: javaLock, want: []engine.Variant{java, goSync}},
		{status: Unsupported, unsupportedBy: goSync}, // Go has no other flavor
	} {
		run := newCaseRun(c, 1, []engine.Variant{javaLock, goSync})
		run.Status, run.unsupportedBy = x.status, x.unsupportedBy
		next := r.fallback(run)
		switch {
		case x.want == nil && next != nil:
			t.Errorf("%s by %v: got fallback %v, want none", x.status, x.unsupportedBy, next.Actors)
		case x.want != nil && (next == nil || !slices.Equal(next.assignment, x.want)):
			t.Errorf("%s by %v: got fallback %v, want %v", x.status, x.unsupportedBy, next, x.want)
		}
	}
}
