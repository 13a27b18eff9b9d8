package transport

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/credentials"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
)

const maxTokenWait = 5 * time.Second // how long an RPC waits for a token callback

// credential is what one attempt authenticates with.
type credential struct {
	token string
	tls   *tls.Config
}

// tokenKey is the context key under which an attempt passes its token to Services.Do.
type tokenKey struct{}

func (c credential) attach(ctx context.Context) context.Context {
	if c.token == "" {
		return ctx
	}
	return context.WithValue(ctx, tokenKey{}, &c) // a pointer, because printing a context reveals strings
}

// Do implements connect.HTTPClient. It adds the attempt's token and the client's epoch to the request.
func (s *Services) Do(req *http.Request) (*http.Response, error) {
	if c, ok := req.Context().Value(tokenKey{}).(*credential); ok {
		req.Header["Authorization"] = []string{"Bearer " + c.token}
	}
	s.transport.incarnation.SetHeader(req.Header)
	return sendTracked(s.client, req)
}

// authenticated calls send with the current credential. If the server rejects it, authenticated
// refreshes the credential and, if that changes it, calls send once more (HF-11.16). The wait for a
// token is not part of send, so it never counts against an endpoint.
func (t *Transport) authenticated(ctx context.Context, opts CallOptions, send func(context.Context) error) error {
	t.AwaitAddresses(ctx)
	used, err := t.credential(ctx, opts, nil)
	for retried := false; err == nil; retried = true {
		start := time.Now()
		rejection := send(used.attach(ctx))
		if !isUnauthenticated(rejection) {
			return rejection
		}
		// A call that blocked had been accepted, and may outlive any number of credentials.
		if blocked := opts.LongRunning && time.Since(start) >= ProbeDelay; retried && !blocked {
			return rejection
		}
		rejected := used
		if used, err = t.credential(ctx, opts, &rejected); err == nil && used == rejected {
			return rejection
		}
	}
	return err
}

// credential returns the cached credential, or the newest one if rejected is not nil.
func (t *Transport) credential(ctx context.Context, opts CallOptions, rejected *credential) (c credential, err error) {
	if rejected != nil && t.cfg.TLSFiles != nil {
		t.cfg.TLSFiles.Reload()
	}
	c.tls = t.tlsConfig()
	if t.cfg.Token == nil {
		return c, nil
	}
	if credentials.MayBlock(t.cfg.Token) && t.cfg.Generic == nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, min(cmp.Or(opts.MaxTimeout, maxTokenWait), maxTokenWait))
		defer cancel()
	}
	if rejected == nil {
		c.token, err = t.cfg.Token.Token(ctx)
	} else {
		c.token, err = t.cfg.Token.Refresh(ctx, rejected.token)
	}
	if err != nil {
		e := &apierror.Error{Reason: apierror.Unauthenticated, Message: "no valid auth token", Cause: err, NotSent: true}
		t.recordError(nil, e)
		return c, e
	}
	return c, nil
}

func (t *Transport) tlsConfig() *tls.Config {
	if t.cfg.TLSFiles != nil {
		return t.cfg.TLSFiles.Config()
	}
	return t.cfg.TLS
}

func isUnauthenticated(err error) bool {
	return err != nil && apierror.From(err).Reason == apierror.Unauthenticated
}

// permittedURL is ParseEndpoint, but also rejects an address that would expose the token (HF-11.14).
func (t *Transport) permittedURL(address string) (string, error) {
	baseURL, err := ParseEndpoint(address)
	if err == nil && t.cfg.Token != nil && !t.cfg.InsecureAuth && !credentials.Confidential(baseURL) {
		return "", &apierror.Error{Reason: apierror.InvalidArgument, Field: "endpoints",
			Message: fmt.Sprintf("endpoints: %q would receive the auth token in plaintext", address),
			Hint:    `start it with "https://", or pass WithInsecureAuth if the network encrypts the traffic`}
	}
	return baseURL, err
}

// LocalPlaintext reports whether all addresses are http endpoints on this machine.
func LocalPlaintext(addresses []string) bool {
	for _, address := range addresses {
		if baseURL, err := ParseEndpoint(address); err != nil || usesTLS(baseURL) || !credentials.Confidential(baseURL) {
			return false
		}
	}
	return true
}
