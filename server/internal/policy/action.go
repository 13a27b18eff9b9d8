package policy

import "slices"

// Action is something that a role can allow (HF-15.1). The zero value is not an action, and no role
// allows it.
type Action uint8

// Lock, Read and Revoke apply to lock names. The other actions apply to the cluster.
const (
	Lock    Action = iota + 1 // acquire and upgrade locks, and open sessions; implies Read
	Read                      // get, list, watch and explain locks
	Revoke                    // revoke grants and sessions; implies Read
	Monitor                   // read the full status and metrics
	Operate                   // change membership, leadership and keys; implies Monitor
	Audit                     // read the audit log, the policy and the list of tokens
	Admin                     // change the policy and tokens; implies every action
)

var actionNames = []string{
	Lock: "lock", Read: "read", Revoke: "revoke", Monitor: "monitor", Operate: "operate", Audit: "audit", Admin: "admin",
}

// ActionNames lists the valid actions, for error messages.
const ActionNames = "lock, read, revoke, monitor, operate, audit or admin"

// ParseAction returns the action with the given name. ok is false if there is none.
func ParseAction(name string) (action Action, ok bool) {
	i := slices.Index(actionNames, name)
	return Action(max(i, 0)), i > 0
}

// String returns the name that policy files use for the action.
func (a Action) String() string {
	if int(a) >= len(actionNames) {
		return ""
	}
	return actionNames[a]
}

// IsCluster reports whether the action applies to the cluster instead of to lock names.
func (a Action) IsCluster() bool { return a >= Monitor }

// actionSet has one bit for each Action.
type actionSet uint8

const allActions actionSet = 1<<(Admin+1) - 1<<Lock

func (s actionSet) has(a Action) bool { return s>>a&1 != 0 }

// implied returns a together with the actions that it implies.
func (a Action) implied() actionSet {
	switch a {
	case Lock, Revoke:
		return 1<<a | 1<<Read
	case Operate:
		return 1<<a | 1<<Monitor
	case Admin:
		return allActions
	}
	return 1 << a
}
