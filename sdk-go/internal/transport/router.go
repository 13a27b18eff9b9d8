package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/credentials"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
)

const (
	lookupInterval = time.Second     // between lookups at the configured cluster
	lookupLockName = "holdfast/home" // unlike the names that probes read, it is redirected

	refusedHint = "use that cluster's endpoints, or list its https hosts in WithTrustedHosts or " + credentials.EnvTrustedHosts
)

// Target selects the cluster of each attempt. A Transport always selects its own, and a Router
// selects the home of a namespace.
type Target interface {
	// Current returns the transport for the next attempt.
	Current() *Transport
	// failed takes the error of an attempt at a transport, and returns the error to act on.
	failed(at *Transport, err error) error
}

// Current implements Target.
func (t *Transport) Current() *Transport { return t }

func (*Transport) failed(_ *Transport, err error) error { return err }

// Router follows a namespace from cluster to cluster (HF-11.30). Each cluster has its own Transport,
// so cluster IDs, epochs, terms and leaders never mix. A Router is safe for concurrent use.
type Router struct {
	seed      *Transport // for the configured endpoints
	namespace string

	mu         sync.Mutex // locked before the mutexes of the transports
	current    *Transport
	generation uint64                // of the redirect that selected current
	homes      map[string]*Transport // by cluster ID and endpoints; nil after Close
	lookingUp  bool
	lastHome   *Transport // the one that alternate left; nil before that
}

// NewRouter returns a Router that starts at seed and takes ownership of it.
func NewRouter(seed *Transport, namespace string) *Router {
	return &Router{seed: seed, namespace: namespace, current: seed, homes: map[string]*Transport{"": seed}}
}

// Current implements Target.
func (r *Router) Current() *Transport {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.current
}

func (r *Router) failed(at *Transport, err error) error {
	e := apierror.From(err)
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case at != r.current || r.homes == nil:
	case e.Reason == apierror.WrongCluster:
		return cmp.Or(r.followLocked(at, e.Home), err)
	case at != r.seed && e.EndpointSpecific() && e.Reason != apierror.RateLimited && !r.lookingUp:
		r.lookingUp = true
		r.seed.spawn(func(ctx context.Context) { r.lookUp(ctx, at) })
	}
	if at != r.seed && e.Unreachable() && e.Hint == "" { // the user may never have seen these addresses
		explained := *e
		explained.Hint = "the request was redirected to " + strings.Join(at.cfg.Endpoints, ", ") + "; check that cluster"
		return &explained
	}
	return err
}

// followLocked selects the home that from has named. If it must not be used, the router returns to
// the configured cluster, which may be that very home under another address. Only a redirect from
// there is refused with an error.
func (r *Router) followLocked(from *Transport, home *v1.NamespaceHome) error {
	next, err := r.resolveLocked(from, home)
	r.current, r.generation = cmp.Or(next, r.seed), home.GetGeneration()
	if err == nil || from != r.seed {
		return nil
	}
	return &apierror.Error{Reason: apierror.RedirectRefused,
		Message: fmt.Sprintf("namespace %s is in cluster %s, but %v", home.GetNamespace(), home.GetCluster(), err),
		Hint:    refusedHint}
}

// resolveLocked returns the transport for the permitted endpoints of home.
func (r *Router) resolveLocked(from *Transport, home *v1.NamespaceHome) (*Transport, error) {
	id := home.GetClusterId()
	if seedID, _ := r.seed.incarnation.Current(); id != "" && id == seedID {
		return r.seed, nil
	}
	policy := r.seed.redirectPolicy()
	fromTLS := slices.ContainsFunc(from.Endpoints(), func(ep *Endpoint) bool { return usesTLS(ep.URL) })
	cfg := r.seed.cfg
	cfg.Endpoints, cfg.permit = nil, func(baseURL string) error { return policy.Check(baseURL, fromTLS) }
	refusal := errors.New("its endpoints are unknown")
	for _, endpoint := range home.GetEndpoints() {
		refusal = cfg.permit(endpoint)
		if refusal == nil {
			cfg.Endpoints = append(cfg.Endpoints, endpoint)
		}
	}
	if len(cfg.Endpoints) == 0 {
		return nil, refusal
	}
	key := id + " " + strings.Join(cfg.Endpoints, " ")
	if r.homes[key] == nil {
		t, err := New(cfg)
		if err != nil {
			return nil, err
		}
		t.incarnation.Pin(id)
		r.homes[key] = t
	}
	epoch := home.GetEpoch()
	for _, t := range r.homes { // the cluster may have had other endpoints before
		if knownID, known := t.incarnation.Current(); knownID == id {
			epoch = max(epoch, known)
		}
	}
	r.homes[key].raiseEpoch(&v1.ClusterRef{ClusterId: id, Epoch: epoch})
	return r.homes[key], nil
}

// At returns a Router that starts at another cluster, which must pass the same checks as the target of a
// redirect. It is valid until r is closed.
func (r *Router) At(clusterID string, endpoints []string) (*Router, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.homes == nil {
		return nil, &apierror.Error{Reason: apierror.RedirectRefused, Message: "the client is closed"}
	}
	t, err := r.resolveLocked(r.seed, &v1.NamespaceHome{ClusterId: clusterID, Endpoints: endpoints})
	if err != nil {
		return nil, &apierror.Error{Reason: apierror.RedirectRefused, Message: err.Error(), Hint: refusedHint}
	}
	return &Router{seed: t, current: t}, nil // without homes, it follows no redirect and closes nothing
}

// lookUp asks the configured cluster whether the namespace has left a home that is failing. It runs
// in the background, so that an outage of the configured cluster delays no call (HF-11.33).
func (r *Router) lookUp(ctx context.Context, failing *Transport) {
	_, _, err := Once(ctx, r.seed, CallOptions{Timeout: AttemptTimeout, MaxTimeout: MaxReadTimeout},
		func(ctx context.Context, svc *Services) (*v1.GetLockResponse, error) {
			return svc.Lock().GetLock(ctx, &v1.GetLockRequest{Name: lookupLockName, Namespace: r.namespace})
		})
	r.mu.Lock()
	if r.current == failing && r.homes != nil {
		if err == nil || !apierror.From(err).EndpointSpecific() { // only the home checks permissions
			r.current = r.seed
		} else if e := apierror.From(err); e.Reason == apierror.WrongCluster && e.Home.GetGeneration() >= r.generation {
			_ = r.followLocked(r.seed, e.Home) // the next call reports a refusal
		}
	}
	r.mu.Unlock()

	clock.Sleep(ctx, lookupInterval)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lookingUp = false
}

// follow selects the home that from has named, unless another call has already left from.
func (r *Router) follow(from *Transport, home *v1.NamespaceHome) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if from != r.current || r.homes == nil {
		return nil
	}
	return r.followLocked(from, home)
}

// alternate switches between the last home and the configured cluster, either of which may be down.
// Invoke uses it in place of lookUp, because it does not know the namespace of its RPC.
func (r *Router) alternate(failing *Transport) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case failing != r.current:
	case failing != r.seed:
		r.current, r.lastHome = r.seed, failing
	case r.lastHome != nil:
		r.current = r.lastHome
	}
}

// Close closes the transports of all clusters.
func (r *Router) Close() {
	r.mu.Lock()
	all := slices.Collect(maps.Values(r.homes))
	r.homes = nil
	r.mu.Unlock()
	for _, t := range all {
		t.Close()
	}
}

func (t *Transport) redirectPolicy() RedirectPolicy {
	policy := RedirectPolicy{TrustedHosts: t.cfg.TrustedHosts, TLS: t.tlsConfig(),
		Token: t.cfg.Token != nil, InsecureAuth: t.cfg.InsecureAuth, CustomHTTP: t.cfg.NewRoundTripper != nil}
	for _, h := range t.configured {
		policy.Endpoints = append(policy.Endpoints, h.url)
	}
	return policy
}
