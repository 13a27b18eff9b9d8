package protoconv

import (
	"cmp"
	"fmt"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// accessDeniedError reports a command that the policy does not allow. It mentions only what the
// caller sent or owns (HF-15.2).
func accessDeniedError(a Applied) *v1.Error {
	principal, _ := a.Command.Sender()
	return &v1.Error{
		Reason:  apierror.PermissionDenied,
		Message: principal + " is not allowed to " + deniedOperation(a),
		Hint:    "`holdfast auth whoami` shows your roles; an administrator can change them with `holdfast policy apply`",
	}
}

func deniedOperation(a Applied) string {
	switch c := a.Command.(type) { //nolint:gochecksumtype // the other commands that can be denied are administrative
	case *lockcmd.OpenSession, *lockcmd.Cancel:
		return "lock any name in namespace " + a.Namespace
	case *lockcmd.Acquire, *lockcmd.Convert:
		return fmt.Sprintf("lock %s in namespace %s", cmp.Or(a.Name, "a requested name"), a.Namespace) // a replay has no name
	case *lockcmd.Renew:
		return fmt.Sprintf("lengthen the minimum hold of grant %d, which requires the lock action on its names", c.Grant)
	case *lockcmd.RevokeGrant:
		return fmt.Sprintf("revoke grant %d, or the grant does not exist", c.Grant)
	case *lockcmd.RequestRelease:
		return fmt.Sprintf("request the release of grant %d, or the grant does not exist", c.Grant)
	case *lockcmd.ClearTombstone:
		return "clear this tombstone, which requires the revoke action on all of its names"
	case *lockcmd.Freeze, *lockcmd.Thaw:
		return c.Kind() + " this prefix, which requires the revoke action on it"
	case *lockcmd.EndGrace:
		return "end the grace period, which requires the admin action"
	case *lockcmd.RevokeSession:
		return fmt.Sprintf("revoke session %d, or the session does not exist", c.Session)
	}
	return "change the policy or API tokens, which requires the admin action"
}

func tooManyTokensError(a Applied) *v1.Error {
	const scope, resource = "the cluster", "API tokens"
	detail := withLimit(apierror.New(apierror.QuotaExceeded, scope, a.Limit, resource), a, scope, resource)
	detail.Hint = "revoke unused tokens"
	return detail
}

// policyQuotaError reports a limit of a namespace's or principal's quota (HF-16.1).
func policyQuotaError(a Applied) *v1.Error {
	q, name := a.Quota, a.Namespace
	if q.Scope == lockcmd.PrincipalScope {
		principal, _ := a.Command.Sender()
		name = cmp.Or(principal, "(anonymous)")
	}
	detail := apierror.New(apierror.QuotaExceeded, fmt.Sprintf("%s %s", q.Scope, name), q.Max, q.Resource)
	if q.Resource == lockcmd.ResourceMemory {
		detail.Message = fmt.Sprintf("principal %s has reached its share of the cluster's memory", name)
		detail.Limit = fmt.Sprintf("at most %d bytes at present", q.Max)
		detail.Hint = "release locks, reuse sessions, or give the nodes more memory"
		return detail
	}
	detail.Limit = fmt.Sprintf("at most %d %s", q.Max, q.Resource)
	detail.Hint = fmt.Sprintf("retry once fewer %[1]s are in use, or ask an administrator to raise max_%[1]s in the policy", q.Resource)
	return detail
}
