package raftnode

import (
	"cmp"
	"strings"
)

// A node ID is the node's name, a dash, and a random suffix. The name is thereby replicated with the
// Raft configuration and known while the node is down, and a wiped node still gets a new ID.

func newNodeID(name string) string { return cmp.Or(name, "n") + "-" + randomID(8) }

// Name returns the member's name, which is its ID without the random suffix. Names need not be unique.
func (m Member) Name() string { return m.ID[:max(strings.LastIndexByte(m.ID, '-'), 0)] }
