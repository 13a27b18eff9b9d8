package rpc

import (
	"context"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/overload"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/ratelimit"
)

// LimitMetrics returns the metrics of the tenants' limits, for the caller to register.
func (s *Services) LimitMetrics() prometheus.Collector { return s.limits.Collector() }

// Load returns the node's recent load (HF-10.10). It authorizes nothing.
func (s *Services) Load() overload.Status {
	status, quotas := s.router.Load().Status(), s.Guard.Policy()
	for i, p := range status.Principals {
		status.Principals[i].Quota = quotas.PrincipalQuota(p.Principal).Principal
	}
	return status
}

// admitRead applies the rate limits to a read before it causes a read barrier (HF-16.6). This node's
// policy may lag, so it only selects the bucket. Allowed cluster actions are not limited.
func (s *Services) admitRead(ctx context.Context, need guard.Requirement) *v1.Error {
	caller := guard.Caller(ctx)
	access := s.Guard.Policy().For(caller.Principal, caller.Groups)
	allowed := need.MetBy(access)
	if allowed && need.Action != 0 && need.Action.IsCluster() {
		return nil
	}
	if need.Action == 0 && !mayReadPartOf(need.Namespace, "").MetBy(access) {
		need.Namespace = "" // A probe can name any namespace, and must not drain another tenant's bucket.
	}
	if need.Action != 0 {
		if refusal := s.router.Load().Begin(caller.Principal, 1, 0).RefuseRead(); refusal != nil {
			return refusal
		}
	}
	return s.limits.AdmitRead(caller.Principal, need.Namespace, allowed)
}

// admitStream authorizes a stream and then charges it to its tenant, so that a caller cannot use the
// share of a namespace to which it has no access (HF-16.7, HF-16.8). A stream that needs an action is
// a watch.
func (s *Services) admitStream(ctx context.Context, need guard.Requirement) (release func(), err *v1.Error) {
	if _, err := s.authorize(ctx, need); err != nil {
		return nil, err
	}
	tenant := admission.Tenant{Principal: guard.Caller(ctx).Principal, Namespace: need.Namespace}
	releaseMemory, err := s.Budget.Reserve(ctx, tenant)
	if err != nil || need.Action == 0 {
		return releaseMemory, err
	}
	releaseWatch, err := s.limits.OpenWatch(tenant.Principal, tenant.Namespace)
	if err != nil {
		releaseMemory()
		return nil, err
	}
	return func() {
		releaseWatch()
		releaseMemory()
	}, nil
}

// delayFailedAuthentication slows down an address with too many failures (HF-16.9). The error stays
// the same, because it tells a client with an expired credential to refresh it.
func (s *Services) delayFailedAuthentication(r *http.Request, err *v1.Error) {
	if err.GetReason() == apierror.Unauthenticated && s.limits.AuthenticationFailed(r.RemoteAddr) {
		s.Budget.Delay(r, ratelimit.AuthenticationDelay)
	}
}
