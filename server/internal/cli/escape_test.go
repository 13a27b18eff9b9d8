package cli

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
)

func TestEscapeMatchesTheVectors(t *testing.T) {
	data, err := os.ReadFile("../../../conformance/vectors/escape.json")
	if err != nil {
		t.Fatal(err)
	}
	var vectors struct {
		Cases []struct{ Text, Segment string }
	}
	if err := json.Unmarshal(data, &vectors); err != nil || len(vectors.Cases) == 0 {
		t.Fatalf("no vectors: %v", err)
	}
	for _, c := range vectors.Cases {
		var out strings.Builder
		if code := run(t.Context(), "test", []string{"escape", "--", c.Text}, nil, &out, &out); code != exit.OK || out.String() != c.Segment+"\n" {
			t.Errorf("escape %q: exit code %d, output %q; want %q", c.Text, code, out.String(), c.Segment)
		}
	}
}
