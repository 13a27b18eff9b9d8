package locktable_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// HF-12.1, HF-32.4: the steps of a search limit how many large grants a try-acquire recalls, and later ones recall the rest.
func TestRecallOfLargeGrantsIsBounded(t *testing.T) {
	f := tabletest.NewFixture(2)
	f.MustApply(t, &lockcmd.SetSemantics{Version: lockcmd.Version5}, lockcmd.Done)
	var claims []lockcmd.Claim
	for i := range 64 {
		claims = append(claims, lockcmd.Claim{Name: fmt.Sprint("a/", i, strings.Repeat("/z", 30)), Mode: lockcmd.S})
	}
	for i := range conflict.MaxRecalls {
		f.MustApply(t, &lockcmd.Acquire{Caller: f.Caller(1, 0), Owner: fmt.Sprint(i), Claims: claims, Hints: lockcmd.Hints{Cached: true}}, lockcmd.Granted)
	}
	for left := conflict.MaxRecalls; left > 0; {
		effects := f.Send([]lockcmd.Command{&lockcmd.Acquire{Caller: f.Caller(2, 0), Claims: []lockcmd.Claim{exclusive("a")}}})
		if limit := 4 * lockcmd.DefaultTuning.Steps; effects.Steps > limit || len(effects.Events) == 0 || !lockcmd.IsRecalling(effects.Results[0].Cause) {
			t.Fatalf("recalled %d of %d grants in %d steps, want at least one in at most %d", len(effects.Events), left, effects.Steps, limit)
		}
		left -= len(effects.Events)
	}
}
