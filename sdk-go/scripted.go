//go:build holdfast_scripted

package holdfast

import (
	"net/http"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/jitter"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

// This file gives the scripted conformance driver, which is in another module, the seams of the SDK's own
// tests. It is not part of the API. The driver needs no seam for time, because it uses testing/synctest.

// FixJitter makes every random delay the middle of its range. Call it before creating a client.
func FixJitter() { jitter.Fraction = func() float64 { return 0.5 } }

// WithScript passes all requests to network, and leaves the collection of handles to [Collect].
func WithScript(network http.RoundTripper) Option {
	return func(c *config) { c.network, c.collector = network, new(session.Collector) }
}

// Collect reports h as garbage collected. Its client must have [WithScript].
func Collect(h *Handle) { h.c.cfg.collector.Collect(&h.ref) }
