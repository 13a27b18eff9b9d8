package transport

import (
	"cmp"
	"context"
	"crypto/tls"
	"net/http"
	"sync/atomic"
	"time"
)

const (
	// genericDialTimeout is short, because a call that is not idempotent can move to another endpoint
	// only after its dial has failed.
	genericDialTimeout = 2 * time.Second

	// Each concurrent call needs its own connection. With the default of 2, most would have to dial.
	genericIdleConns = 128

	// Calls have no attempt timeout, so only probes reveal a frozen node.
	pingProbeInterval = ProbeDelay / 2 // allows a probe after every ProbeDelay
	pingProbeTimeout  = 2 * time.Second
)

// Generic marks the transports that serve Invoke, and holds their shared state. They differ from those
// of a session in these ways:
//   - They use HTTP/1.1, which every proxy supports, and probe with HEAD requests.
//   - They follow a leader only after NOT_LEADER, and with a token only to a configured endpoint.
//   - They wait for a token for as long as the caller's context allows.
type Generic struct {
	// CertificateRequested is set once a server has asked for a client certificate.
	CertificateRequested atomic.Bool
}

func (g *Generic) configure(rt *http.Transport) {
	rt.Protocols.SetHTTP1(true)
	rt.IdleConnTimeout, rt.MaxIdleConnsPerHost = idleConnTimeout, genericIdleConns
	config := cmp.Or(rt.TLSClientConfig, &tls.Config{})
	config.NextProtos = nil // the user's configuration may offer h2
	getCertificate := config.GetClientCertificate
	config.GetClientCertificate = func(info *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		g.CertificateRequested.Store(true)
		if getCertificate != nil {
			return getCertificate(info)
		}
		for i := range config.Certificates { // as crypto/tls does without a callback
			if info.SupportsCertificate(&config.Certificates[i]) == nil {
				return &config.Certificates[i], nil
			}
		}
		return &tls.Certificate{}, nil
	}
	rt.TLSClientConfig = config
}

// Node sends HTTP requests to one endpoint, with the current credential. It is safe for concurrent use.
type Node struct {
	transport *Transport
	endpoint  *Endpoint
	routed    bool // the transport chose it, so it must be in the latest epoch (HF-11.21)
}

// Nodes returns the result of Endpoints after AwaitAddresses.
func (t *Transport) Nodes() []Node {
	t.AwaitAddresses(t.ctx)
	var nodes []Node
	for _, ep := range t.Endpoints() {
		nodes = append(nodes, Node{transport: t, endpoint: ep})
	}
	return nodes
}

// URL returns the base URL.
func (n Node) URL() string { return n.endpoint.URL }

// Do implements connect.HTTPClient.
func (n Node) Do(req *http.Request) (*http.Response, error) {
	current, err := n.transport.credential(req.Context(), CallOptions{}, nil)
	if err != nil {
		if req.Body != nil {
			_ = req.Body.Close()
		}
		return nil, err
	}
	if current.token != "" {
		req.Header.Set("Authorization", "Bearer "+current.token)
	}
	if n.routed {
		n.transport.incarnation.SetHeader(req.Header)
	}
	return sendTracked(n.endpoint.services(DataPool).client, req)
}

// ping sends a HEAD request to ep. Any HTTP status counts as a response.
func ping(ctx context.Context, ep *Endpoint) error {
	ctx, cancel := context.WithTimeout(ctx, pingProbeTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, ep.URL, nil)
	if err != nil {
		return err
	}
	resp, err := ep.services(DataPool).client.Do(req)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}
