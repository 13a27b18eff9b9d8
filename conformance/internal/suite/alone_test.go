package suite

import (
	"io"
	"os"
	"testing"

	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
)

func TestCaseThatRunsAloneOverlapsNoOther(t *testing.T) {
	cases, err := scenario.Parse("a.yaml", []byte(`area: a
cases:
  - {name: first, clauses: [HF-4.5], alone: true, steps: [A: acquire x -> granted, wait 1s]}
  - {name: second, clauses: [HF-4.5], alone: true, steps: [A: acquire x -> granted, wait 1s]}
  - {name: ordinary, clauses: [HF-4.5], steps: [A: acquire x -> granted, wait 1s]}
`))
	if err != nil {
		t.Fatal(err)
	}
	r, err := Run(t.Context(), Config{Cases: cases, SDKs: map[string][]string{"fake": {os.Args[0], "fake", ""}},
		Nodes: []int{1}, Server: sharedServer(t), Scale: 1, Jobs: 16, Console: io.Discard})
	if err != nil {
		t.Fatal(err)
	}
	var sum float64
	for _, run := range r.Runs {
		if run.Status != Passed {
			t.Errorf("%s: %s %s", run.ID, run.Status, run.Failure)
		}
		sum += run.Took
	}
	if len(r.Runs) != len(cases) || sum > r.Seconds {
		t.Errorf("%d runs took %.1f s in total, within %.1f s; want %d runs in sequence", len(r.Runs), sum, r.Seconds, len(cases))
	}
}
