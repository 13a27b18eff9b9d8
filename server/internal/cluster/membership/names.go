package membership

import (
	"fmt"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// ResolveNode returns the ID of the member with the given ID or name. Anything else is returned
// unchanged, for the caller to reject.
func ResolveNode(members []raftnode.Member, node string) (string, error) {
	var named []string
	for _, m := range members {
		if m.ID == node {
			return node, nil
		}
		if node != "" && m.Name() == node {
			named = append(named, m.ID)
		}
	}
	switch len(named) {
	case 0:
		return node, nil
	case 1:
		return named[0], nil
	}
	return "", invalidFieldError("node_id", fmt.Sprintf("%d members are named %s", len(named), node),
		"use one of their IDs: "+strings.Join(named, ", "))
}
