package chaos

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestOverlappingAndUnfencedUsesAreDetected(t *testing.T) {
	// Each use is "CLIENT NAME MODE TOKEN START END", in milliseconds.
	for name, c := range map[string]struct {
		uses, want string
		reused     int
	}{
		"reuse":                        {uses: "a x X 1 0 10, a x X 1 10 20, a x X 1 990 3000, b x X 2 3000 3010", reused: 2},
		"readers":                      {uses: "a x S 2 0 10, b x S 1 5 15, a x S 3 5 15"},
		"unrelated names":              {uses: "a x/1 X 2 0 10, b x/12 X 1 5 15"},
		"overlap within a grant":       {uses: "a x X 1 0 10, a x X 1 9 20", want: "uses overlap"},
		"readers that share a grant":   {uses: "a x S 1 0 10, a x S 1 9 20", want: "uses overlap"},
		"overlap across clients":       {uses: "b x X 2 9 20, a x X 1 0 10", want: "uses overlap"},
		"overlap with a parent":        {uses: "a x S 1 0 10, b x/1 X 2 9 20", want: "uses overlap"},
		"overlap with the long reader": {uses: "a x S 1 0 50, b x S 2 5 10, c x X 3 20 30", want: "uses overlap"},
		"reuse after another's use":    {uses: "a x X 1 0 10, b x X 2 10 20, a x X 1 20 30", want: "tokens fell"},
		"writer below a reader":        {uses: "a x S 3 0 10, b x S 1 5 20, c x X 2 20 30", want: "tokens fell"},
		"token of another client":      {uses: "a x X 1 0 10, b x X 1 10 20", want: "one token"},
		"late reuse":                   {uses: "a x X 1 0 10, a x X 1 600 610, a x X 1 1001 1010", want: "too late"},
	} {
		var uses []lockUse
		for text := range strings.SplitSeq(c.uses, ", ") {
			var u lockUse
			var mode string
			var start, end int
			if _, err := fmt.Sscan(text, &u.Client, &u.Name, &mode, &u.Token, &start, &end); err != nil {
				t.Fatal(err)
			}
			u.Start, u.End = time.Duration(start)*time.Millisecond, time.Duration(end)*time.Millisecond
			u.Shared, u.Requested = mode == "S", u.Start
			uses = append(uses, u)
		}
		reused, err := checkUses(uses)
		if c.want == "" && (err != nil || reused != c.reused) || c.want != "" && !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %d reuses and %v, want %d and %q", name, reused, err, c.reused, c.want)
		}
	}
}
