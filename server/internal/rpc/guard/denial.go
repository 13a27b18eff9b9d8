package guard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth/authn"
)

// Denial describes a request that was refused or ended outside the lock table. It has no secrets.
type Denial struct {
	// Identity is the caller. It is never nil, but its principal is empty if the caller is unknown.
	Identity *auth.Identity
	// RemoteAddr is the address of the client or, for a forwarded call, of the forwarding node.
	RemoteAddr string
	// Method is an RPC, such as "LockService/GetLock", or a route of the admin port.
	Method string
	// Requirement is the action and resource that were denied. It is zero if no action applies.
	Requirement
	// Reason is UNAUTHENTICATED or PERMISSION_DENIED, and Message is what the caller was told.
	Reason  v1.ErrorReason
	Message string
}

func newDenialCounter() *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "holdfast_denials_total",
		Help: "Total number of requests that this node refused or ended for lack of a credential or permission, " +
			"by method and reason. It excludes commands that the lock table denied.",
	}, []string{"method", "reason"})
}

// Collector returns the Guard's metrics, for the caller to register.
func (g *Guard) Collector() prometheus.Collector { return g.denials }

// Deny reports a denial and returns its PERMISSION_DENIED error. The message goes to the caller, so it
// may name only what the request named.
func (g *Guard) Deny(ctx context.Context, need Requirement, message string) *v1.Error {
	err := apierror.New(apierror.PermissionDenied, message)
	ExplainDenial(ctx, err)
	return g.report(ctx, Caller(ctx), need, err)
}

const groupsOmitted = "; the provider left the groups out of the token (_claim_names or hasgroups), so no role of a group applies"

// ExplainDenial adds to a PERMISSION_DENIED error what only the caller's credential shows. err may be nil.
func ExplainDenial(ctx context.Context, err *v1.Error) {
	if err.GetReason() == apierror.PermissionDenied && Caller(ctx).GroupsOmitted && !strings.HasSuffix(err.GetMessage(), groupsOmitted) {
		err.Message += groupsOmitted
		err.Hint = "Entra ID does this for users with more than 200 groups; use application roles, or emit only the groups assigned to the application"
	}
}

// rejectCredential converts and reports an authentication error. id may be nil.
func (g *Guard) rejectCredential(ctx context.Context, id *auth.Identity, err error) *v1.Error {
	if errors.Is(err, authn.ErrUnavailable) { // The credential may be valid, so this is not a denial.
		return &v1.Error{Reason: apierror.NoQuorum, Message: err.Error(), Hint: "the request had no effect; try another node"}
	}
	return g.report(ctx, cmp.Or(id, anonymous), Requirement{}, apierror.New(apierror.Unauthenticated, err))
}

func (g *Guard) report(ctx context.Context, id *auth.Identity, need Requirement, err *v1.Error) *v1.Error {
	denial := Denial{Identity: id, Requirement: need, Reason: err.GetReason(), Message: err.GetMessage()}
	if r := requestFrom(ctx); r != nil {
		// A route may match arbitrary paths, which must not become metric labels.
		denial.RemoteAddr, denial.Method = r.RemoteAddr, strings.TrimPrefix(cmp.Or(r.Pattern, r.URL.Path), "/holdfast.v1.")
	}
	reason := strings.ToLower(strings.TrimPrefix(denial.Reason.String(), "ERROR_REASON_"))
	g.denials.WithLabelValues(denial.Method, reason).Inc()
	if g.config.OnDenied != nil {
		g.config.OnDenied(denial)
	}
	return err
}

// describe completes the sentence "PRINCIPAL is not allowed to".
func (r Requirement) describe() string {
	switch {
	case r.Action.IsCluster():
		return fmt.Sprintf("use the cluster action %q", r.Action)
	case r.Name == "":
		return fmt.Sprintf("%s in namespace %s", r.Action, r.Namespace)
	}
	return fmt.Sprintf("%s %s in namespace %s", r.Action, r.Name, r.Namespace)
}
