package membership

import (
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

func TestResolveNode(t *testing.T) {
	members := []raftnode.Member{{ID: "db-1-aa"}, {ID: "twin-bb"}, {ID: "twin-cc"}, {ID: "plain"}}
	for node, want := range map[string]string{"db-1": "db-1-aa", "twin-cc": "twin-cc", "db": "db", "": ""} {
		if got, err := ResolveNode(members, node); got != want || err != nil {
			t.Errorf("%q: got %q, %v; want %q", node, got, err, want)
		}
	}
	if got, err := ResolveNode(members, "twin"); err == nil {
		t.Errorf("an ambiguous name resolved to %q", got)
	}
}
