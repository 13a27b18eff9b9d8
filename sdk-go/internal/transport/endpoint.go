package transport

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net/netip"
	"path"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/failover"
)

const (
	failureCooldown = 10 * time.Second // after a network error, an endpoint is not followed as leader

	toleratedTimeouts = 2 // before a connection is given up

	minResetInterval = time.Second      // between two resets of a connection pool
	maxResetInterval = 30 * time.Second // the interval doubles up to this while the endpoint is down
)

// PoolKind selects one of the connection pools of an endpoint.
type PoolKind int

const (
	// DataPool carries reads, watches, admin calls and detached acquires.
	DataPool PoolKind = iota
	// ControlPool carries renewals and session events, which large or slow RPCs must not delay.
	ControlPool
	// BatchPool carries Execute. With Config.NewRoundTripper it is the same pool as DataPool.
	BatchPool
	numPools
)

// Endpoint holds the connections to one address of a URL and tracks its health. It is safe for concurrent use.
type Endpoint struct {
	// URL is the normalized base URL.
	URL string

	host      *host
	tlsConfig func() *tls.Config
	breaker   *breaker
	monitor   *failover.Monitor
	reachable atomic.Bool // it was configured or has responded, and has not failed since

	// These fields are guarded by Transport.mu.
	addr           netip.Addr // not valid if host.name is empty or has never been resolved
	nextStreamMove time.Duration
	nextProbe      time.Duration
	unresponsive   chan struct{} // closed when a probe times out; created on demand

	mu            sync.Mutex
	pools         [numPools]*connPool
	resetInterval time.Duration // 0 if the endpoint has responded since the last reset
	cooldownUntil time.Duration
	timeouts      int // since the last success, up to toleratedTimeouts
}

// connPool is a replaceable set of connections to an endpoint.
type connPool struct {
	services      *Services
	newServices   func() *Services
	resetAt       time.Duration
	resetInterval time.Duration // the endpoint's interval as of resetAt; 0 if never reset
}

func (p *connPool) reset() {
	p.services.closeIdle()
	p.services = p.newServices()
}

// endpointSyntax is the grammar of HF-11.34. Its groups are the scheme, host, port and prefix.
var endpointSyntax = regexp.MustCompile(`^(?:((?i)https?)://)?([\w.-]+|\[[[:xdigit:]:.]+\])(?::(\d+))?((?:/[\w.~-]+)*)/*$`)

// ParseEndpoint normalizes an endpoint to a base URL without a trailing slash (HF-11.34).
func ParseEndpoint(address string) (string, error) {
	if m := endpointSyntax.FindStringSubmatch(strings.TrimSpace(address)); m != nil {
		scheme, host, port, prefix := strings.ToLower(cmp.Or(m[1], "http")), strings.ToLower(m[2]), m[3], m[4]
		ip, _ := netip.ParseAddr(strings.Trim(host, "[]"))
		number, err := strconv.ParseUint(cmp.Or(port, "1"), 10, 16)
		if err == nil && number > 0 && (host[0] != '[' || ip.Is6()) && (prefix == "" || path.Clean(prefix) == prefix) {
			return scheme + "://" + strings.TrimSuffix(host+":"+port, ":") + prefix, nil
		}
	}
	if at := strings.LastIndex(address, "@"); at >= 0 {
		address = "..." + address[at:] // what precedes it may be a password
	}
	return "", &apierror.Error{Reason: apierror.InvalidArgument, Field: "endpoints", Limit: "[http[s]://]HOST[:PORT][/PREFIX]",
		Message: fmt.Sprintf("endpoints: %q is not of the form [http[s]://]HOST[:PORT][/PREFIX]", address),
		Hint:    `use the form "http://127.0.0.1:7480"`}
}

func usesTLS(baseURL string) bool { return strings.HasPrefix(baseURL, "https://") }

func (t *Transport) newEndpoint(h *host) *Endpoint {
	ep := &Endpoint{URL: h.url, host: h, tlsConfig: t.tlsConfig}
	for kind := range numPools {
		if kind == BatchPool && t.cfg.NewRoundTripper != nil {
			ep.pools[kind] = ep.pools[DataPool]
			continue
		}
		newServices := func() *Services { return t.newServices(ep, kind) }
		ep.pools[kind] = &connPool{services: newServices(), newServices: newServices}
	}
	ep.monitor = t.newMonitor(ep)
	ep.breaker = newBreaker(ep.URL, func(from, to string) {
		// The caller holds mutexes that renewals need, and a log handler may block.
		t.spawn(func(context.Context) {
			t.cfg.Logger.Info("circuit breaker changed state", "endpoint", ep.URL, "from", from, "to", to)
		})
	})
	return ep
}

// services returns the clients of a pool. It first resets the pool if the TLS files have changed,
// because a connection keeps the certificate of its handshake (HF-11.15).
func (ep *Endpoint) services(kind PoolKind) *Services {
	ep.mu.Lock()
	defer ep.mu.Unlock()
	pool := ep.pools[kind]
	if pool.services.tls != ep.tlsConfig() {
		pool.reset()
	}
	return pool.services
}

func (ep *Endpoint) closeIdle() {
	for kind := range numPools {
		ep.services(kind).closeIdle()
	}
}

// recordFailure handles a network error or timeout. It resets the affected pool, so that the next RPC
// dials again; RPCs in flight keep their connections. Other pools are left
// alone and resets back off exponentially, because a node that is merely overloaded would suffer from
// thousands of clients reconnecting. For the same reason, the first two failures with mayBeSlow reset nothing.
func (ep *Endpoint) recordFailure(now time.Duration, kind PoolKind, mayBeSlow bool) {
	ep.mu.Lock()
	defer ep.mu.Unlock()
	ep.cooldownUntil = now + failureCooldown
	ep.reachable.Store(false)
	if mayBeSlow && ep.timeouts < toleratedTimeouts {
		ep.timeouts++
		return
	}

	// A success since the pool's last reset shortens its interval. Resets of other pools do not extend it.
	pool := ep.pools[kind]
	if now-pool.resetAt < min(pool.resetInterval, max(ep.resetInterval, minResetInterval)) {
		return
	}
	ep.resetInterval = min(max(2*ep.resetInterval, minResetInterval), maxResetInterval)
	pool.resetAt, pool.resetInterval = now, ep.resetInterval
	pool.reset()
}

// recordSuccess restarts the backoff of pool resets.
func (ep *Endpoint) recordSuccess() {
	ep.mu.Lock()
	defer ep.mu.Unlock()
	ep.resetInterval, ep.timeouts = 0, 0
}

// RecentlyFailed reports whether the endpoint had a network error or timeout in the last 10s.
func (ep *Endpoint) RecentlyFailed(now time.Duration) bool {
	ep.mu.Lock()
	defer ep.mu.Unlock()
	return now < ep.cooldownUntil
}

// trimBatchPools is called after each batch. Once ep has served one, it closes the idle batch
// connections to all other endpoints. Otherwise a leader change would multiply the connections, and a
// process with thousands of clients would run out of file descriptors. While batches fail, the
// connections stay open because every endpoint will be tried again soon.
func (t *Transport) trimBatchPools(ep *Endpoint, err error) {
	if err != nil {
		t.lastBatchEndpoint.Store(nil)
		return
	}
	if t.lastBatchEndpoint.Swap(ep) == ep || t.cfg.NewRoundTripper != nil {
		return
	}
	t.mu.Lock()
	known := t.knownLocked()
	t.mu.Unlock()
	for _, other := range known {
		if other != ep {
			other.services(BatchPool).closeIdle()
		}
	}
}
