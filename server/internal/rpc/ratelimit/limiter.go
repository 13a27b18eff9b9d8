// Package ratelimit enforces the limits on tenants that are not replicated: rates and the number of
// streams (HF-16.3 to HF-16.9).
//
// Commands are limited on the leader before they are proposed, so one bucket covers the whole
// cluster. Reads, streams and failed authentications are limited on the node that receives them.
package ratelimit

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Limits that apply without a quota.
var (
	deniedLimit         = limit{perSecond: 100, burst: 1000} // per principal
	authenticationLimit = limit{perSecond: 100, burst: 1000} // failures per address
)

// AuthenticationDelay is the delay for the failed authentications that exceed their limit.
const AuthenticationDelay = time.Second

// Limiter holds the limits of one node. It is safe for concurrent use.
type Limiter struct {
	policy    func() *policy.Policy
	view      func(func(locktable.Table))
	throttled *prometheus.CounterVec
	rateless  atomic.Pointer[policy.Policy] // the last policy that was found to have no rates

	mu sync.Mutex // may be locked inside view, but not the reverse
	// The sets are separate, so that filling one does not disable the others.
	tenants   bucketSet[tenantKey]
	renewals  bucketSet[target]
	retries   bucketSet[target]
	misuse    bucketSet[lockcmd.SessionID]
	addresses bucketSet[netip.Addr]
	inFlight  counts[target] // admitted commands of rate-limited tenants
	streams   counts[tenantKey]
}

// New returns a Limiter that takes its quotas from currentPolicy and reads the lock table with view.
func New(currentPolicy func() *policy.Policy, view func(func(locktable.Table))) *Limiter {
	return &Limiter{
		policy: currentPolicy, view: view,
		throttled: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "holdfast_throttled_total",
			Help: "Total number of operations that this node rejected or delayed because of a tenant's limit, by limit and quota.",
		}, []string{"limit", "scope", "quota"}),
		tenants: bucketSet[tenantKey]{}, renewals: bucketSet[target]{}, retries: bucketSet[target]{},
		misuse: bucketSet[lockcmd.SessionID]{}, addresses: bucketSet[netip.Addr]{},
		inFlight: counts[target]{}, streams: counts[tenantKey]{},
	}
}

// Collector returns the Limiter's metrics, for the caller to register.
func (l *Limiter) Collector() prometheus.Collector { return l.throttled }

func (l *Limiter) hasRates(p *policy.Policy) bool {
	if l.rateless.Load() == p {
		return false
	}
	found := slices.ContainsFunc(p.Document().Quotas, func(q policy.Quota) bool { return q.Rate > 0 })
	if !found {
		l.rateless.Store(p)
	}
	return found
}

// AdmitRead counts a read, or returns RATE_LIMITED (HF-16.6). A read that is not allowed counts as a
// denial, and not against the namespace. namespace is empty for a read that has none.
func (l *Limiter) AdmitRead(principal, namespace string, allowed bool) *v1.Error {
	g := deniedGate(principal)
	if allowed {
		g = quotaGate(l.policy(), reads, principal, namespace)
	}
	if len(g) == 0 {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.pass(g, time.Now())
}

// AuthenticationFailed counts a failure and reports whether its response should be delayed
// (HF-16.9). Nothing is decided before a credential has been verified, so failures do not affect
// valid callers at the same address.
func (l *Limiter) AuthenticationFailed(remoteAddr string) (delay bool) {
	remote, _ := netip.ParseAddrPort(remoteAddr) // Other kinds of address share one bucket.
	address := remote.Addr().Unmap()
	if address.Is6() {
		address = netip.PrefixFrom(address, 64).Masked().Addr() // One host often has the whole prefix.
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if bucket, stored := l.addresses.get(address, authenticationLimit, now); stored && bucket.AllowN(now, 1) {
		return false
	}
	l.throttled.WithLabelValues("authentications", "address", "").Inc()
	return true
}
