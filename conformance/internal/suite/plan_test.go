package suite

import (
	"fmt"
	"slices"
	"testing"

	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

func TestPlanChoosesClusterSizes(t *testing.T) {
	cases, err := scenario.Parse("a.yaml", []byte(`area: a
cases:
  - {name: any, clauses: [HF-4.5], steps: ["A: try a -> granted"]}
  - {name: three, clauses: [HF-4.5], nodes: 3, steps: ["A: try a -> granted"]}
`))
	if err != nil {
		t.Fatal(err)
	}
	for firstOnly, want := range map[bool][]string{
		false: {"a/any on 1", "a/any on 3", "a/three on 3"},
		true:  {"a/any on 1", "a/three on 3"},
	} {
		r := runner{
			cfg: Config{Cases: cases, Nodes: []int{1, 3}, FirstSizeOnly: firstOnly}, report: &Report{},
			infos: []*pb.Driver{{Sdk: "fake", Flavors: []string{"sync"}}},
		}
		r.plan()
		var got []string
		for _, run := range r.report.Runs {
			got = append(got, fmt.Sprint(run.ID, " on ", run.Nodes))
		}
		if !slices.Equal(got, want) {
			t.Errorf("FirstSizeOnly=%v: got %q, want %q", firstOnly, got, want)
		}
	}
}

func TestPlanCanKeepToDefaultFlavors(t *testing.T) {
	cases, err := scenario.Parse("a.yaml", []byte(`area: a
cases:
  - {name: any, clauses: [HF-4.5], steps: ["A: try a -> granted"]}
  - {name: named, clauses: [HF-4.5], flavor: async, steps: ["A: try a -> granted"]}
`))
	if err != nil {
		t.Fatal(err)
	}
	r := runner{
		cfg: Config{Cases: cases, Nodes: []int{1}, OneFlavor: true}, report: &Report{},
		infos: []*pb.Driver{{Sdk: "fake", Flavors: []string{"sync", "async"}}},
	}
	r.plan()
	var got []string
	for _, run := range r.report.Runs {
		got = append(got, fmt.Sprint(run.ID, run.Actors))
	}
	if want := []string{"a/any[A=fake/sync]", "a/named[A=fake/async]"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
