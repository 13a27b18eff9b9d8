package view_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// HF-15.7: subtrees interleave in name order, as in a1, a1-b, a1-b/x, a1/x and a10.
func TestLocksInPagesThroughSubtreesInOrder(t *testing.T) {
	commands := []lockcmd.Command{&lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: 60_000}}
	var prefixes, want []string
	for i := range 2 * view.MaxPageSubtrees {
		root := fmt.Sprint("a", i)
		for _, name := range []string{root + "/x", root + "-b/x", root + ".hidden/x"} {
			commands = append(commands, &lockcmd.Acquire{Caller: lockcmd.Caller{Session: 1}, Claims: []lockcmd.Claim{{Name: name, Mode: lockcmd.X}}})
		}
		prefixes = append(prefixes, root, root+"-b", root+"-unused")
		want = append(want, root, root+"/x", root+"-b", root+"-b/x")
	}
	slices.Sort(want)
	table := locktable.New()
	table.Apply(lockcmd.Batch{Index: 1, Version: 1, Commands: commands})
	for _, limit := range []int{1, 3, 1000} {
		var got []string
		for after, more := "", true; more; after = got[len(got)-1] {
			var page []view.LockView
			page, more = view.LocksIn(table, lockcmd.DefaultNamespace, prefixes, after, limit)
			if len(page) == 0 || len(page) > min(limit, 2*view.MaxPageSubtrees) {
				t.Fatalf("limit %d: the page after %q has %d locks", limit, after, len(page))
			}
			for _, l := range page {
				got = append(got, l.Name)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("limit %d: got %q, want %q", limit, got, want)
		}
	}
}
