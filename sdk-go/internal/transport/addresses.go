package transport

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/dial"
)

// Each address of a DNS name is an Endpoint, which dials only that address (HF-11.39). The URL keeps the
// name, and so do the Host header and the certificate check. Lookups run in the background, on first use and after
// failures. One that fails changes nothing, so no call depends on the resolver once it has responded.

const (
	minLookupInterval = time.Second
	// firstLookupWait bounds how long a slow name delays calls that another endpoint could serve.
	firstLookupWait = time.Second
)

var errNoAddress = errors.New("the name has no address")

// host is a base URL and its endpoints. Transport.mu guards the fields after name.
type host struct {
	url  string
	name string // what to resolve; empty if the URL has a single endpoint, whose connections find their own way

	endpoints  []*Endpoint   // never empty; the first has no address until a lookup has succeeded
	lookup     chan struct{} // closed when the pending lookup ends; nil if there is none
	lookupErr  error
	nextLookup time.Time
}

// hostLocked returns the host of a base URL, and creates it on first use.
func (t *Transport) hostLocked(baseURL string) *host {
	if t.hosts[baseURL] == nil {
		h := &host{url: baseURL, name: t.nameToResolve(baseURL)}
		h.endpoints = []*Endpoint{t.newEndpoint(h)}
		t.hosts[baseURL] = h
	}
	return t.hosts[baseURL]
}

// nameToResolve returns "" for a single machine, and where an HTTP proxy or the application's transport connects.
func (t *Transport) nameToResolve(baseURL string) string {
	u, err := url.Parse(baseURL)
	if err != nil || t.cfg.NewRoundTripper != nil || t.cfg.Network != nil ||
		u.Hostname() == "localhost" || net.ParseIP(u.Hostname()) != nil {
		return ""
	}
	if proxy, err := dial.Proxy(&http.Request{URL: u}); proxy != nil || err != nil {
		return ""
	}
	return u.Hostname()
}

// Endpoints returns an endpoint for each known address of the configured URLs. The caller must not modify the slice.
func (t *Transport) Endpoints() []*Endpoint { return *t.endpoints.Load() }

// listEndpointsLocked updates Endpoints. Calls stay at their endpoint if it remains.
func (t *Transport) listEndpointsLocked() {
	var endpoints []*Endpoint
	for _, h := range t.configured {
		endpoints = append(endpoints, h.endpoints...)
	}
	if old := t.endpoints.Swap(&endpoints); old != nil {
		t.next = max(slices.Index(endpoints, (*old)[t.next]), 0)
	}
}

// knownLocked returns the endpoints of all hosts, including those of leaders.
func (t *Transport) knownLocked() []*Endpoint {
	var endpoints []*Endpoint
	for _, h := range t.hosts {
		endpoints = append(endpoints, h.endpoints...)
	}
	return endpoints
}

// AwaitAddresses resolves the configured names on first use, and waits for that for up to a second.
func (t *Transport) AwaitAddresses(ctx context.Context) {
	resolved := t.firstLookups()
	select {
	case <-resolved: // cheaper than a select with two cases
		return
	default:
	}
	select {
	case <-resolved:
	case <-ctx.Done():
	case <-t.ctx.Done():
	}
}

func (t *Transport) startFirstLookups() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	var pending []<-chan struct{}
	for _, h := range t.configured {
		if h.name != "" {
			pending = append(pending, t.resolveLocked(h))
		}
	}
	resolved := make(chan struct{})
	if len(pending) == 0 {
		close(resolved)
		return resolved
	}
	t.spawn(func(ctx context.Context) {
		defer close(resolved)
		ctx, cancel := context.WithTimeout(ctx, firstLookupWait)
		defer cancel()
		for _, lookup := range pending {
			select {
			case <-lookup:
			case <-ctx.Done():
			}
		}
	})
	return resolved
}

// resolveLocked schedules a lookup unless one is pending, and returns a channel that is closed when it ends.
func (t *Transport) resolveLocked(h *host) <-chan struct{} {
	if h.name == "" || h.lookup != nil {
		return h.lookup
	}
	h.lookup = make(chan struct{})
	delay := max(time.Until(h.nextLookup), 0)
	h.nextLookup = time.Now().Add(delay + minLookupInterval)
	t.spawn(func(ctx context.Context) {
		clock.Sleep(ctx, delay)
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		addrs, err := t.cfg.LookupIP(ctx, "ip", h.name)
		if err == nil && len(addrs) == 0 {
			err = errNoAddress
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		if err == nil {
			t.setAddressesLocked(h, shuffled(addrs))
		}
		close(h.lookup)
		h.lookup, h.lookupErr = nil, err
	})
	return h.lookup
}

// setAddressesLocked gives h one endpoint for each address. Those that it already has keep their health and order.
// Calls in flight at the others continue.
func (t *Transport) setAddressesLocked(h *host, addrs []netip.Addr) {
	if first := h.endpoints[0]; !first.addr.IsValid() {
		first.addr = addrs[0]
	}
	var endpoints []*Endpoint
	for _, ep := range h.endpoints {
		if slices.Contains(addrs, ep.addr) {
			endpoints = append(endpoints, ep)
		} else {
			ep.closeIdle()
		}
	}
	for _, addr := range addrs {
		if !slices.ContainsFunc(endpoints, func(ep *Endpoint) bool { return ep.addr == addr }) {
			ep := t.newEndpoint(h)
			ep.addr = addr
			ep.reachable.Store(slices.Contains(t.configured, h))
			endpoints = append(endpoints, ep)
		}
	}
	h.endpoints = endpoints
	t.listEndpointsLocked()
}

// dialer returns the dial function of an endpoint's connection pools.
func (t *Transport) dialer(ep *Endpoint) dialFunc {
	if ep.host.name == "" {
		return t.dial
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		addr, err := t.addressOf(ctx, ep)
		if err != nil {
			return nil, &net.OpError{Op: "dial", Net: network, Err: err}
		}
		_, port, _ := net.SplitHostPort(address) // net/http always includes one
		return t.dial(ctx, network, net.JoinHostPort(addr.String(), port))
	}
}

// addressOf waits for a lookup if none has succeeded yet.
func (t *Transport) addressOf(ctx context.Context, ep *Endpoint) (netip.Addr, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if ep.addr.IsValid() {
		return ep.addr, nil
	}
	lookup := t.resolveLocked(ep.host)
	t.mu.Unlock()
	var err error
	select {
	case <-lookup:
	case <-ctx.Done():
		err = ctx.Err()
	case <-t.ctx.Done():
		err = net.ErrClosed
	}
	t.mu.Lock()
	if ep.addr.IsValid() {
		return ep.addr, nil
	}
	return netip.Addr{}, errors.Join(err, ep.host.lookupErr)
}

// shuffled randomizes addrs, so that clients spread over the nodes, but keeps the system's preferred address
// family first.
func shuffled(addrs []netip.Addr) []netip.Addr {
	var preferred, others []netip.Addr
	for _, i := range rand.Perm(len(addrs)) {
		if addr := addrs[i].Unmap(); addr.Is4() == addrs[0].Unmap().Is4() {
			preferred = append(preferred, addr)
		} else {
			others = append(others, addr)
		}
	}
	return append(preferred, others...)
}

// endpointAtLocked returns the endpoint to use for a URL that from has named as its leader, or nil if all have
// failed recently. If several nodes advertise one name, the address that works is as good as any.
func (t *Transport) endpointAtLocked(baseURL string, from *Endpoint) *Endpoint {
	now, endpoints := t.cfg.Clock.Now(), t.hostLocked(baseURL).endpoints
	if from.URL == baseURL && !from.RecentlyFailed(now) {
		return from
	}
	if i := slices.IndexFunc(endpoints, func(ep *Endpoint) bool { return !ep.RecentlyFailed(now) }); i >= 0 {
		return endpoints[i]
	}
	return nil
}

// isOnlyEndpointAt reports whether a leader that advertises baseURL must be the node of ep.
func (t *Transport) isOnlyEndpointAt(ep *Endpoint, baseURL string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return ep.URL == baseURL && len(ep.host.endpoints) == 1
}
