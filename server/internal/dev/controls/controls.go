package controls

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"connectrpc.com/connect/v2"

	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

const (
	controlPrefix  = "/dev/"
	minSecretBytes = 16
)

// Install attaches the controls to a node that has not started. It refuses a node that could be in production.
func Install(node *serve.Config, secret string) error {
	if len(secret) < minSecretBytes {
		return fmt.Errorf("the secret of the test controls has %d bytes, but needs at least %d", len(secret), minSecretBytes)
	}
	// Without TLS, authentication and Insecure, a node listens only on loopback addresses (HF-13.2).
	if !node.Bootstrap || node.TLS.Enabled() || node.Authenticate || node.Insecure {
		return errors.New("the test controls require a single node without TLS, authentication or --insecure")
	}
	c := &controls{secret: secret}
	c.clock.connected = c.sessions.connected
	node.Hooks = c
	return nil
}

// controls implements serve.Hooks.
type controls struct {
	secret   string
	links    links
	sessions sessions
	clock    clock
}

func (c *controls) WrapLog(log proposer.Log, node *raftnode.Node, p *proposer.Proposer) proposer.Log {
	return c.clock.attach(log, node, p)
}

func (c *controls) Interceptors() []connect.ServerInterceptor {
	return []connect.ServerInterceptor{c.sessions.intercept}
}

func (c *controls) WrapHandler(running context.Context, next http.Handler) http.Handler {
	next = c.links.wrap(running, next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if name, ok := strings.CutPrefix(r.URL.Path, controlPrefix); ok {
			c.serve(w, r, name)
		} else {
			next.ServeHTTP(w, r)
		}
	})
}

func (c *controls) serve(w http.ResponseWriter, r *http.Request, name string) {
	// Browsers add an origin to every POST, so not even a page that has learned the secret gets through.
	authorized := subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte("Bearer "+c.secret)) == 1
	if !authorized || r.Method != http.MethodPost || r.Header.Get("Origin") != "" {
		http.Error(w, "a test control must be a POST with the server's secret, and not from a web page", http.StatusForbidden)
		return
	}
	var result string
	var err error
	switch query := r.URL.Query(); name {
	case "hold":
		result, err = hold(r.Context(), ownURL(r), query)
	case "release":
		err = release(r.Context(), ownURL(r), query.Get("session"))
	case "cut", "restore":
		err = c.links.set(query.Get("link"), name == "cut")
	case "advance":
		err = c.clock.advance(r.Context(), query.Get("ms"))
	default:
		err = fmt.Errorf("unknown test control %.64q", name)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = io.WriteString(w, result) // fails only if the caller disconnected
}

// ownURL returns the base URL of the port that received r.
func ownURL(r *http.Request) string {
	return fmt.Sprint("http://", r.Context().Value(http.LocalAddrContextKey))
}
