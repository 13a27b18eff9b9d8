// Package transport sends RPCs to a Holdfast cluster. It chooses an endpoint, follows the leader, and
// applies timeouts, retries, circuit breakers and concurrency limits (HF-11.7, HF-11.8, HF-11.12).
//
// Unary RPCs pass through three layers:
//
//	Retry    repeats Once with backoff, under the concurrency limiter, at the cluster that a Target selects
//	Once     obtains the credential, picks an endpoint, updates its breaker and follows NOT_LEADER
//	Attempt  sends one RPC to one endpoint, with a timeout
//
// Stream is the counterpart of Once for server streams. Errors are of type *apierror.Error, except
// for the *InterruptedError of Retry.
//
// Invoke replaces Retry and Once for an RPC that the SDK does not know, and which may be unsafe to repeat.
//
// Lock order: Transport.mu comes before Endpoint.mu, a breaker's mutex and Transport.spawnMu.
package transport

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/credentials"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/dial"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/failover"
)

// Config configures a Transport. Endpoints, Clock and Logger are required.
type Config struct {
	Endpoints    []string
	FollowLeader bool
	TLS          *tls.Config
	TLSFiles     *credentials.TLSFiles // replaces TLS
	Token        credentials.TokenSource
	InsecureAuth bool     // Token may be sent in plaintext to any host
	TrustedHosts []string // where a Router may follow redirects
	Clock        clock.Clock
	Logger       *slog.Logger

	// OnEpoch, if not nil, is called with no mutex held when a response raises the epoch.
	OnEpoch func(*v1.ClusterRef)

	// NewRoundTripper, if not nil, creates the connection pools in place of the defaults in http.go.
	NewRoundTripper func() http.RoundTripper

	// Network, if not nil, receives every request in place of a node. Unlike NewRoundTripper, it changes
	// neither the pools nor whom the client trusts. Only tests set it.
	Network http.RoundTripper

	// Dial, if not nil, replaces the paced TCP dialer. Only tests set it.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	// LookupIP, if not nil, replaces the system's resolver.
	LookupIP func(ctx context.Context, network, host string) ([]netip.Addr, error)

	// Generic, if not nil, configures the transport for Invoke.
	Generic *Generic

	// permit, if not nil, restricts the leader addresses of a cluster that a redirect has named.
	permit func(baseURL string) error
}

// Transport routes RPCs to the leader if its address is known, and otherwise to the configured
// endpoints in rotation. It is safe for concurrent use.
type Transport struct {
	// Timeouts scales the timeouts of all attempts.
	Timeouts AdaptiveTimeout
	// Throttle delays new sessions and acquires.
	Throttle Throttle

	cfg        Config
	configured []*host // immutable
	limiters   limiters
	budget     retryBudget
	dial       dialFunc
	closeConns func() // closes every connection made by dial, including those in use

	endpoints    atomic.Pointer[[]*Endpoint] // those of the configured hosts; replaced under mu
	firstLookups func() <-chan struct{}      // see AwaitAddresses

	incarnation failover.Incarnation

	// control last served a Sticky call or the event stream, and has not failed since. Its connection is
	// open, whereas following the leader would make all clients connect to it after each election.
	control atomic.Pointer[Endpoint]

	probed            atomic.Bool // ProbeClusterID has had a response
	lastResponder     atomic.Pointer[Endpoint]
	lastBatchEndpoint atomic.Pointer[Endpoint]    // nil if the last batch failed
	events            atomic.Pointer[eventStream] // nil while no event stream is open

	ctx     context.Context // for background goroutines; cancelled by Close
	cancel  context.CancelFunc
	spawnMu sync.Mutex // prevents a goroutine from starting after ctx is cancelled
	wg      sync.WaitGroup

	mu          sync.Mutex
	hosts       map[string]*host // by URL: the configured ones, and leaders learned from responses
	leader      *Endpoint        // or the follower that it has assigned; nil if unknown
	assigned    *Endpoint        // the follower named by the last response to a batch, if usable
	next        int              // index in endpoints of the first one to try after the leader
	lastErr     error            // the most informative error since the last success
	lastErrFrom *Endpoint
}

// New validates the endpoints and returns a Transport. It does not connect.
func New(cfg Config) (*Transport, error) {
	if len(cfg.Endpoints) == 0 {
		return nil, &apierror.Error{Reason: apierror.InvalidArgument, Field: "endpoints",
			Message: "endpoints: at least one is required", Hint: `pass holdfast.Endpoints("http://127.0.0.1:7480")`}
	}
	if cfg.LookupIP == nil {
		cfg.LookupIP = net.DefaultResolver.LookupNetIP
	}
	t := &Transport{cfg: cfg, hosts: make(map[string]*host), limiters: newLimiters()}
	t.firstLookups = sync.OnceValue(t.startFirstLookups)
	timeout := dialTimeout
	if cfg.Generic != nil {
		timeout = genericDialTimeout
	}
	if cfg.Dial == nil {
		cfg.Dial = dial.Within(timeout)
	}
	t.dial, t.closeConns = newDialer(cfg.Dial)
	t.ctx, t.cancel = context.WithCancel(context.Background())
	for _, address := range cfg.Endpoints {
		baseURL, err := t.permittedURL(address)
		if err != nil {
			return nil, err
		}
		if t.tlsConfig() != nil && !usesTLS(baseURL) {
			return nil, &apierror.Error{Reason: apierror.InvalidArgument, Field: "endpoints",
				Message: fmt.Sprintf("endpoints: %q would connect in plaintext although TLS is configured", address),
				Hint:    `start it with "https://", or remove the TLS options and environment variables`}
		}
		if t.hosts[baseURL] == nil {
			h := t.hostLocked(baseURL)
			h.endpoints[0].reachable.Store(true)
			t.configured = append(t.configured, h)
		}
	}
	t.listEndpointsLocked()
	return t, nil
}

// pick chooses the endpoint for the next attempt, skipping those whose breaker is open. The caller
// must call the returned function once with the attempt's verdict. With BypassBreaker, pick still
// prefers a closed breaker, but it never fails and the verdict is ignored.
func (t *Transport) pick(opts CallOptions) (*Endpoint, func(Verdict), error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	candidates := t.candidatesLocked(make([]*Endpoint, 0, len(t.Endpoints())+2))
	if ep := t.control.Load(); opts.Sticky && ep != nil {
		candidates = slices.Insert(candidates, 0, ep)
	}
	for _, ep := range candidates {
		if opts.BypassBreaker {
			if ep.breaker.state() == "closed" {
				return ep, func(Verdict) {}, nil
			}
			continue
		}
		if report, ok := ep.breaker.allow(); ok {
			return ep, report, nil
		}
	}
	if opts.BypassBreaker {
		return candidates[0], func(Verdict) {}, nil
	}
	return nil, nil, &apierror.Error{Reason: apierror.CircuitOpen, Cause: t.lastErr,
		Message: "the circuit breakers of all endpoints are open"}
}

// candidatesLocked appends the endpoints in order of preference to an empty list.
func (t *Transport) candidatesLocked(list []*Endpoint) []*Endpoint {
	var leader *Endpoint
	if t.leader != nil && !t.leader.RecentlyFailed(t.cfg.Clock.Now()) {
		leader = t.leader
		list = append(list, leader)
	}
	endpoints := t.Endpoints()
	for i := range endpoints {
		if ep := endpoints[(t.next+i)%len(endpoints)]; ep != leader {
			list = append(list, ep)
		}
	}
	return list
}

// LastError returns the most informative error since the last successful RPC, or nil. Callers that
// time out report it as the cause.
func (t *Transport) LastError() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.lastErr
}

// recordError updates LastError. A network error does not replace an error from another endpoint:
// NO_QUORUM from the surviving node explains more than "connection refused" from the dead ones.
func (t *Transport) recordError(ep *Endpoint, err *apierror.Error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.lastErr == nil || t.lastErrFrom == ep || !err.Unreachable() {
		t.lastErr, t.lastErrFrom = err, ep
	}
}

// rotate records a failure at ep and routes the next attempt to another endpoint.
func (t *Transport) rotate(ep *Endpoint, err *apierror.Error) {
	t.recordError(ep, err)
	if !err.Retryable() {
		// Otherwise the next response that names ep as the leader would route calls back to it.
		ep.reachable.Store(false)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.skipLocked(ep)
}

// skipLocked makes pick stop preferring ep, and checks whether its name has other addresses by now.
func (t *Transport) skipLocked(ep *Endpoint) {
	t.resolveLocked(ep.host)
	t.control.CompareAndSwap(ep, nil)
	if t.leader == ep {
		t.leader = nil
	}
	if endpoints := t.Endpoints(); endpoints[t.next] == ep {
		t.next = (t.next + 1) % len(endpoints)
	}
}

// resolveLeader returns the endpoint for a leader URL reported by from, or nil if it must not be
// followed. In particular, a response cannot downgrade the client from TLS to plaintext (HF-11.11).
func (t *Transport) resolveLeader(leader string, from *Endpoint) *Endpoint {
	if leader == "" || !t.cfg.FollowLeader {
		return nil
	}
	baseURL, err := t.permittedURL(leader)
	if err != nil || usesTLS(from.URL) && !usesTLS(baseURL) || t.cfg.permit != nil && t.cfg.permit(baseURL) != nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.cfg.Generic != nil && (t.cfg.Token != nil || t.cfg.permit != nil) && t.hosts[baseURL] == nil {
		return nil // HF-14.9; any node forwards requests, so ignoring a hint is harmless
	}
	return t.endpointAtLocked(baseURL, from)
}

// followRedirect adopts the leader named by a NOT_LEADER error. It reports whether that is another
// endpoint, in which case the caller can retry without backoff.
func (t *Transport) followRedirect(leader string, from *Endpoint) bool {
	ep := t.resolveLeader(leader, from)
	if ep == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leader = ep
	t.control.CompareAndSwap(from, nil)
	return ep != from
}

// observeHints applies the addresses in a successful response. A follower that a busy leader has assigned
// takes the leader's place until it fails, or the response to a batch no longer names it (HF-11.7).
func (t *Transport) observeHints(ref *v1.ClusterRef, from *Endpoint, opts CallOptions) {
	assigned := t.observeLeader(ref.GetPreferredEndpoint(), from, true)
	t.mu.Lock()
	if opts.Pool == BatchPool {
		t.assigned = assigned
	}
	stay := t.assigned != nil && t.assigned == t.leader
	t.mu.Unlock()
	if !stay {
		t.observeLeader(ref.GetLeader(), from, !opts.Sticky)
	}
}

// observeLeader adopts the leader named by a successful response, and returns it if it did. The current endpoint
// works, while the leader's own address may be unreachable, for example behind a load balancer. An unverified
// address is therefore probed first (HF-11.7), or ignored unless mayProbe.
func (t *Transport) observeLeader(leader string, from *Endpoint, mayProbe bool) *Endpoint {
	if t.cfg.Generic != nil { // the response to some RPCs depends on the node, so calls stay where they are
		return nil
	}
	ep := t.resolveLeader(leader, from)
	if ep == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if ep.reachable.Load() {
		t.leader = ep
		return ep
	}
	if mayProbe {
		t.startProbeLocked(ep)
	}
	return nil
}

// verifyCluster rejects a response from another cluster or from an older epoch (HF-11.7).
func (t *Transport) verifyCluster(from *Endpoint, ref *v1.ClusterRef) error {
	if ref.GetClusterId() == "" {
		return nil
	}
	t.incarnation.Pin(ref.GetClusterId())
	t.observeEpoch(ref)
	clusterID, epoch := t.incarnation.Current()
	if ref.GetClusterId() != clusterID {
		return &apierror.Error{Reason: apierror.Forked,
			Message: fmt.Sprintf("%s is in cluster %s, not %s", from.URL, ref.GetClusterId(), clusterID),
			Hint:    "check that all endpoints belong to one cluster"}
	}
	if ref.GetEpoch() < epoch {
		return &apierror.Error{Reason: apierror.Forked,
			Message: fmt.Sprintf("%s is in epoch %d, but the cluster has reached epoch %d", from.URL, ref.GetEpoch(), epoch),
			Hint:    "stop the node: it serves state from before a restore"}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lastErr = nil
	return nil
}

// observeEpoch moves the client to the epoch of a response if that is later (HF-11.20).
func (t *Transport) observeEpoch(ref *v1.ClusterRef) {
	if t.raiseEpoch(ref) && t.cfg.OnEpoch != nil {
		t.cfg.OnEpoch(ref)
	}
}

func (t *Transport) raiseEpoch(ref *v1.ClusterRef) (raised bool) {
	if !t.incarnation.Observe(ref) {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, ep := range t.knownLocked() {
		ep.monitor.ResetTerm()
	}
	return true
}

// spawn runs fn in a goroutine that Close cancels and waits for. After Close it does nothing.
func (t *Transport) spawn(fn func(context.Context)) {
	t.spawnMu.Lock()
	defer t.spawnMu.Unlock()
	if t.ctx.Err() == nil {
		t.wg.Go(func() { fn(t.ctx) })
	}
}

// Close stops the background goroutines and closes the connections.
func (t *Transport) Close() {
	defer t.closeConns()
	t.spawnMu.Lock()
	t.cancel()
	t.spawnMu.Unlock()
	t.wg.Wait()

	t.mu.Lock()
	defer t.mu.Unlock()
	for _, ep := range t.knownLocked() {
		ep.closeIdle()
	}
}
