package ratelimit

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// resource is something that tenants use. A tenant has a separate bucket or count for each.
type resource struct{ label, noun string }

var (
	writes    = &resource{"writes", "operations"}
	redundant = &resource{"redundant", "redundant operations"}
	denied    = &resource{"denied", "denied operations"}
	reads     = &resource{"reads", "reads"}
	watches   = &resource{"watches", "watches"}
	events    = &resource{"events", "event streams"}
)

const (
	namespaceScope = "namespace"
	principalScope = "principal"
	sessionScope   = "session"
)

type tenantKey struct {
	resource    *resource
	scope, name string
}

func (k tenantKey) String() string { return k.scope + " " + cmp.Or(k.name, "(anonymous)") }

// gate lists the rate limits that an operation must satisfy. It belongs to one request.
type gate []tenantLimit

type tenantLimit struct {
	tenantKey
	limit
	// quota is the name in the policy, which may be a wildcard. Unlike the tenant's name, it is not
	// chosen by clients, so it is safe as a metric label.
	quota string

	rejected    int // operations of this request
	counter     prometheus.Counter
	description string
	message     string
}

func quotaGate(p *policy.Policy, used *resource, principal, namespace string) (g gate) {
	add := func(scope, name string, quota policy.Quota) {
		if quota.Rate > 0 {
			g = append(g, tenantLimit{
				tenantKey: tenantKey{used, scope, name},
				limit:     limit{rate.Limit(quota.Rate), int(quota.Burst)},
				quota:     cmp.Or(quota.Namespace, quota.Principal),
			})
		}
	}
	add(principalScope, principal, p.PrincipalQuota(principal))
	if namespace != "" {
		add(namespaceScope, namespace, p.NamespaceQuota(namespace))
	}
	return g
}

func deniedGate(principal string) gate {
	return gate{{tenantKey: tenantKey{denied, principalScope, principal}, limit: deniedLimit}}
}

// pass takes a token from all buckets of a gate or from none, so a throttled principal does not drain
// its namespace. It requires l.mu.
//
// A batch's rejected operations are told to return one token apart, up to the time at which the
// bucket is full. Waiting longer would waste tokens.
func (l *Limiter) pass(g gate, now time.Time) *v1.Error {
	var slowest *tenantLimit
	var seconds float64
	for i := range g {
		t := &g[i]
		if tokens := l.tenants.tokens(t.tenantKey, t.limit, now); tokens < 1 {
			t.rejected++
			if wait := (float64(min(t.rejected, t.burst)) - tokens) / float64(t.perSecond); wait > seconds {
				slowest, seconds = t, wait
			}
		}
	}
	if slowest != nil {
		return l.reject(slowest, time.Duration(math.Ceil(seconds*1000))*time.Millisecond)
	}
	for i := range g {
		bucket, _ := l.tenants.get(g[i].tenantKey, g[i].limit, now)
		bucket.AllowN(now, 1)
	}
	return nil
}

func (l *Limiter) reject(t *tenantLimit, retryAfter time.Duration) *v1.Error {
	if t.counter == nil {
		t.counter = l.throttled.WithLabelValues(t.resource.label, t.scope, t.quota)
		t.description = fmt.Sprintf("at most %.0f %s per second", t.perSecond, t.resource.noun)
		t.message = fmt.Sprintf("%s is over its rate limit: %s", t.tenantKey, t.description)
	}
	t.counter.Inc()
	return &v1.Error{
		Reason: apierror.RateLimited, Message: t.message, Limit: t.description,
		Hint: "this attempt had no effect; retry later", RetryAfter: durationpb.New(retryAfter),
	}
}

// IsThrottled reports whether err comes from a tenant's limit, as opposed to an overloaded node.
func IsThrottled(err *v1.Error) bool {
	return err.GetReason() == apierror.RateLimited && err.GetLimit() != ""
}
