package admit

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Authorization of commands (HF-15.2). A command is checked after deduplication, against the policy
// at its position in the log.

// FirstDenied returns the name of the first claim on which the action is not allowed, or "".
func FirstDenied(access *policy.Access, action policy.Action, namespace string, claims []lockcmd.Claim) string {
	for _, c := range claims {
		if !access.Allows(action, namespace, c.Name) {
			return c.Name
		}
	}
	return ""
}

// Access returns AccessDenied unless the policy has allowed the command.
func Access(allowed bool) *Rejection {
	if allowed {
		return nil
	}
	return &Rejection{Reason: lockcmd.AccessDenied}
}

// Admin checks that the sender is an administrator of the cluster.
func Admin(st *state.State, c lockcmd.Command) *Rejection {
	return Access(st.AccessOf(c.Sender()).AllowsCluster(policy.Admin))
}

// Namespace checks that the sender may lock at least one name in the namespace.
func Namespace(st *state.State, c lockcmd.Command, namespace string) *Rejection {
	return Access(st.AccessOf(c.Sender()).AllowsAny(policy.Lock, namespace, ""))
}

// Lock checks that the caller may lock every named claim, whatever its mode. The intention
// claims that they imply on their ancestors need no permission.
func Lock(st *state.State, c *lockcmd.Caller, namespace string, named []lockcmd.Claim) *Rejection {
	denied := FirstDenied(st.AccessOf(c.Principal, c.Groups), policy.Lock, namespace, named)
	if denied != "" {
		return &Rejection{Reason: lockcmd.AccessDenied, Namespace: namespace, Name: denied}
	}
	return nil
}

// Claims is Lock for the requested and the declared claims.
func Claims(st *state.State, c *lockcmd.Acquire, namespace string) *Rejection {
	denied := c.DeniedClaim(st.AccessOf(c.Principal, c.Groups), namespace).Name
	if denied != "" {
		return &Rejection{Reason: lockcmd.AccessDenied, Namespace: namespace, Name: denied}
	}
	return nil
}

// RevokeAll checks that the sender may revoke everything in a namespace, or in all namespaces
// if it is empty.
//
// A revocation needs this to learn that its target does not exist. Other senders get the same
// result for a missing and a forbidden target, so they cannot probe grant IDs, which are sequential.
func RevokeAll(st *state.State, c lockcmd.Command, namespace string) *Rejection {
	return Access(st.AccessOf(c.Sender()).Allows(policy.Revoke, namespace, ""))
}

// Revoke checks that the sender may revoke every named claim of a grant.
func Revoke(st *state.State, c lockcmd.Command, g *state.Grant) *Rejection {
	return Access(FirstDenied(st.AccessOf(c.Sender()), policy.Revoke, g.Session().Namespace, g.NamedClaims(nil)) == "")
}

// ClaimsToAuthorize returns the claims on which a renewal needs the lock action. Only one that publishes metadata
// has any, or one that lengthens the minimum hold, because that outlasts the grant (HF-15.2).
func ClaimsToAuthorize(g *state.Grant, c *lockcmd.Renew) []lockcmd.Claim {
	if c.MinHold <= g.MinHoldLeft() && !c.SetMetadata || g.State().IsV0() {
		return nil
	}
	return g.NamedClaims(nil)
}

// TombstoneToClear returns the command's target, or nil, and whether the sender may clear it. Intention
// claims on the ancestors of other claims need no permission.
func TombstoneToClear(st *state.State, c *lockcmd.ClearTombstone, access *policy.Access) (_ *state.Tombstone, allowed bool) {
	ts, allowed := st.Tombstones[c.Grant], access.Allows(policy.Revoke, c.Namespace, c.Name)
	if ts == nil || ts.Expired || ts.Namespace != c.Namespace {
		return nil, allowed
	}
	if _, found := lockcmd.FindClaim(ts.Claims, c.Name); !found {
		return nil, allowed
	}
	st.Meter.Add(state.EntrySteps * len(ts.Claims))
	hasChild := map[string]bool{}
	for _, claim := range ts.Claims {
		hasChild[lockcmd.ParentOf(claim.Name)] = true
	}
	return ts, allowed && !slices.ContainsFunc(ts.Claims, func(claim lockcmd.Claim) bool {
		implied := hasChild[claim.Name] && !claim.Mode.Covers(lockcmd.S) && claim.Take == 0
		return !implied && !access.Allows(policy.Revoke, ts.Namespace, claim.Name)
	})
}

// Served rejects a command that names a namespace which the cluster does not serve (HF-30.10). A
// command for the sender's own retained session passes, so that it learns why that session ended.
func Served(st *state.State, command lockcmd.Command) *Rejection {
	subject := command.Subject()
	switch c := command.(type) { //nolint:gochecksumtype // the other commands have the namespace in their subject
	case *lockcmd.OpenSession:
		subject.Namespace = c.Namespace
	case *lockcmd.Acquire:
		if c.Session == 0 {
			subject.Namespace = c.Namespace
		}
	}
	if subject.Namespace == "" || st.Admission.Serves(subject.Namespace) {
		return nil
	}
	principal, _ := command.Sender()
	if s := st.Sessions[subject.Session]; s.InNamespace(subject.Namespace) && s.Principal == principal {
		return nil
	}
	return &Rejection{Reason: lockcmd.NotServed, Namespace: subject.Namespace}
}
