package datadir

import "strings"

// Kind is the purpose of a node (HF-26.1). It is the suffix of the node ID, as in
// "dr1-c7e43c31069d817d.standby". Every Raft configuration therefore records it, and a leader knows
// it even for a member that it has never reached. It changes only with a new data directory.
type Kind string

// The values of Kind.
const (
	Regular Kind = ""        // votes, or can be promoted
	Gateway Kind = "gateway" // never votes, and is removed soon after it stops responding
	Standby Kind = "standby" // never votes, and is never removed automatically
)

// KindOf returns the kind of the node with the given ID.
func KindOf(nodeID string) Kind {
	_, kind, _ := strings.Cut(nodeID[strings.LastIndexByte(nodeID, '-')+1:], ".")
	return Kind(kind)
}

func (k Kind) suffix() string {
	if k == Regular {
		return ""
	}
	return "." + string(k)
}
