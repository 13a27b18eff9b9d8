package locktable

import (
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Authorization of commands (HF-15.2). A command is checked after deduplication, against the policy
// at its position in the log. The require methods reject the command if they return false.

// senderAccess caches the access of the last sender, because a batch consists of runs of commands
// from the same client.
type senderAccess struct {
	principal string
	groups    []string // never modified
	access    *policy.Access
}

// accessOf returns what a sender may do. It writes to the table, so views must not call it.
func (t *Table) accessOf(principal string, groups []string) *policy.Access {
	c := &t.cachedAccess
	if c.access == nil || c.principal != principal || !slices.Equal(c.groups, groups) {
		*c = senderAccess{strings.Clone(principal), t.cloneGroups(groups), t.admission.Policy.For(principal, groups)}
	}
	return c.access
}

// cloneGroups returns a read-only copy that shares no memory with the log entry.
func (t *Table) cloneGroups(groups []string) (own []string) {
	if slices.Equal(t.cachedAccess.groups, groups) {
		return t.cachedAccess.groups
	}
	for _, group := range groups {
		own = append(own, strings.Clone(group))
	}
	return own
}

// firstDenied returns the name of the first claim on which the action is not allowed, or "".
func firstDenied(access *policy.Access, action policy.Action, namespace string, claims []lockcmd.Claim) string {
	for _, c := range claims {
		if !access.Allows(action, namespace, c.Name) {
			return c.Name
		}
	}
	return ""
}

func (t *Table) require(allowed bool) bool {
	if !allowed {
		t.reject(lockcmd.AccessDenied)
	}
	return allowed
}

func (t *Table) requireAdmin(c lockcmd.Command) bool {
	return t.require(t.accessOf(c.Sender()).AllowsCluster(policy.Admin))
}

// requireNamespace checks that the sender may lock at least one name in the namespace.
func (t *Table) requireNamespace(c lockcmd.Command, namespace string) bool {
	t.result.Namespace = namespace
	return t.require(t.accessOf(c.Sender()).AllowsAny(policy.Lock, namespace, ""))
}

// requireLock checks that the caller may lock every named claim, whatever its mode. The intention
// claims that they imply on their ancestors need no permission.
func (t *Table) requireLock(c *lockcmd.Caller, namespace string, named []lockcmd.Claim) bool {
	denied := firstDenied(t.accessOf(c.Principal, c.Groups), policy.Lock, namespace, named)
	if denied != "" {
		t.result.Namespace, t.result.Name = namespace, denied
	}
	return t.require(denied == "")
}

// requireAcquire is requireLock for the requested and the declared claims.
func (t *Table) requireAcquire(c *lockcmd.Acquire, namespace string) bool {
	denied := c.DeniedClaim(t.accessOf(c.Principal, c.Groups), namespace).Name
	if denied != "" {
		t.result.Namespace, t.result.Name = namespace, denied
	}
	return t.require(denied == "")
}

// requireRevokeAll checks that the sender may revoke everything in a namespace, or in all namespaces
// if it is empty.
//
// A revocation needs this to learn that its target does not exist. Other senders get the same
// result for a missing and a forbidden target, so they cannot probe grant IDs, which are sequential.
func (t *Table) requireRevokeAll(c lockcmd.Command, namespace string) bool {
	return t.require(t.accessOf(c.Sender()).Allows(policy.Revoke, namespace, ""))
}

// requireRevoke checks that the sender may revoke every named claim of a grant.
func (t *Table) requireRevoke(c lockcmd.Command, g *grant) bool {
	return t.require(firstDenied(t.accessOf(c.Sender()), policy.Revoke, g.session().namespace, g.namedClaims(nil)) == "")
}
