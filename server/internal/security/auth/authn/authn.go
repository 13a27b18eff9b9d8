// Package authn determines the identity of a caller from an API token, the admin token, an OIDC
// token or a client certificate (HF-14). It does not decide what the caller may do.
package authn

import (
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/policy/slips"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth"
	"github.com/holdfast-dev/holdfast/server/internal/wallclock"
)

const (
	maxSubjectBytes = policy.MaxSubjectBytes
	maxBearerBytes  = 16 << 10
)

// Config configures an Authenticator. All fields are optional.
type Config struct {
	// Tokens holds the API tokens. If it is nil, API tokens are rejected.
	Tokens TokenStore
	// AdminToken is the bearer token of the principal system:admin.
	AdminToken string
	// AdminTokenFile is an alternative to AdminToken that is reloaded when it changes.
	AdminTokenFile string
	// Admins are the principals and groups that belong to the group system:admins.
	Admins []string
	// Providers are the trusted OIDC providers.
	Providers []ProviderConfig
	// KeyCache stores the providers' public keys across restarts.
	KeyCache KeyCache
	// IsNodeCertificate identifies the certificates of nodes, which are rejected.
	IsNodeCertificate func(*x509.Certificate) bool
	// AllowStale selects the requests that must work without a quorum, such as status requests.
	// For these, the local copy of the API tokens may be arbitrarily old (HF-14.4).
	AllowStale func(*http.Request) bool
	Clock      *wallclock.Clock
	Logger     *slog.Logger
}

// Authenticator verifies the credentials of requests. It is safe for concurrent use.
type Authenticator struct {
	config  Config
	admin   *adminToken
	tokens  *tokenVerifier
	oidc    *oidcVerifier
	metrics *metrics

	cancel context.CancelFunc
	tasks  sync.WaitGroup
}

// New returns an Authenticator, which the caller must close. It fails if the configuration or a file
// that it names is invalid. It does not wait for OIDC providers or for the cluster.
func New(config Config) (*Authenticator, error) {
	a, err := build(config)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	a.cancel = cancel
	if config.AdminTokenFile != "" {
		a.tasks.Go(func() { a.admin.watch(ctx) })
	}
	if config.Tokens != nil {
		a.tasks.Go(func() { a.tokens.refresher.run(ctx) })
	}
	for _, p := range a.oidc.providers {
		a.tasks.Go(func() { p.keys.refresher.run(ctx) })
	}
	return a, nil
}

// Validate returns the error that New would return. It reads files but makes no requests.
func (c Config) Validate() error {
	_, err := build(c)
	return err
}

func build(config Config) (*Authenticator, error) {
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	if err := validateAdmins(config.Admins); err != nil {
		return nil, err
	}
	a := &Authenticator{config: config, tokens: newTokenVerifier(config.Tokens, config.Clock), metrics: newMetrics()}
	var err error
	if a.admin, err = newAdminToken(config); err != nil {
		return nil, err
	}
	if a.oidc, err = newOIDCVerifier(config, a.metrics); err != nil {
		return nil, err
	}
	return a, nil
}

// Close stops the background tasks and waits for them.
func (a *Authenticator) Close() {
	a.cancel()
	a.tasks.Wait()
}

// Authenticate returns the identity of the caller. It does not read the request body. If the request
// has an Authorization header, the client certificate is ignored (HF-14.1).
//
// It may block for a few seconds to catch up with the leader or to fetch a provider's keys. Every
// error matches exactly one of ErrNoCredentials, ErrInvalid and ErrUnavailable. Error messages
// contain no secrets and can be returned to the caller.
func (a *Authenticator) Authenticate(r *http.Request) (*auth.Identity, error) {
	id, method, err := a.identify(r, true)
	a.metrics.observe(method, err)
	return id, err
}

// Revalidate checks again a request that Authenticate has accepted, such as an open stream. It uses
// only local state, never blocks, and is not counted in the metrics.
func (a *Authenticator) Revalidate(r *http.Request) (*auth.Identity, error) {
	id, _, err := a.identify(r, false)
	return id, err
}

func (a *Authenticator) identify(r *http.Request, mayBlock bool) (*auth.Identity, auth.Method, error) {
	id, method, err := a.verify(r, mayBlock)
	if err != nil {
		return nil, method, err
	}
	return a.withAdminGroup(id), method, nil
}

func (a *Authenticator) verify(r *http.Request, mayBlock bool) (*auth.Identity, auth.Method, error) {
	header := r.Header["Authorization"]
	if len(header) == 0 {
		if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
			return nil, methodNone, ErrNoCredentials
		}
		id, err := a.verifyCertificate(r.TLS)
		if err == nil {
			err = checkExpiry(id.Expiry, a.config.Clock.Read())
		}
		return id, auth.MethodCertificate, err
	}
	bearer, err := parseBearer(header)
	switch {
	case err != nil:
		return nil, auth.MethodToken, err
	case strings.HasPrefix(bearer, TokenPrefix):
		allowStale := a.config.AllowStale != nil && a.config.AllowStale(r)
		id, err := a.tokens.verify(r.Context(), bearer, mayBlock, allowStale)
		return id, auth.MethodToken, err
	}
	hash := hashToken(bearer)
	switch {
	case a.admin.matches(hash):
		return adminIdentity, auth.MethodToken, nil
	case strings.Count(bearer, ".") == 2:
		id, err := a.oidc.verify(r.Context(), bearer, hash, mayBlock)
		return id, auth.MethodOIDC, err
	}
	return nil, auth.MethodToken, errUnknownToken
}

func parseBearer(header []string) (string, error) {
	scheme, token, _ := strings.Cut(header[0], " ")
	token = strings.TrimLeft(token, " ")
	switch {
	case len(header) > 1:
		return "", invalid("the request has more than one Authorization header")
	case !strings.EqualFold(scheme, "Bearer") || token == "":
		return "", invalid(`the Authorization header must have the form "Bearer TOKEN"`)
	case len(token) > maxBearerBytes:
		return "", invalid("the bearer token is longer than %d bytes", maxBearerBytes)
	}
	return token, nil
}

// withAdminGroup returns a copy of id in the admin group if Config.Admins selects it, or else id.
func (a *Authenticator) withAdminGroup(id *auth.Identity) *auth.Identity {
	for _, subject := range a.config.Admins {
		if _, member := slices.BinarySearch(id.Groups, subject); member || subject == id.Principal {
			admin := *id
			admin.Groups = append(slices.Clip(id.Groups), policy.AdminGroup) // sorts after every "group:"
			return &admin
		}
	}
	return id
}

func validateAdmins(admins []string) error {
	prefixes := []string{"token:", "cert:", "spiffe://", "oidc:", "group:"}
	for i, subject := range admins {
		known := slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(subject, p) && subject != p })
		if !known || !validSubject(subject) || strings.HasSuffix(subject, "*") {
			return fmt.Errorf("auth.admins[%d] must be one principal or group, without wildcards, that starts with one of %s",
				i, strings.Join(prefixes, " "))
		}
		if err := slips.Subject(subject); err != nil {
			return fmt.Errorf("auth.admins[%d] %w", i, err)
		}
	}
	return nil
}

// validSubject reports whether a principal or group is safe to replicate, log and print.
func validSubject(s string) bool {
	return len(s) <= maxSubjectBytes && !strings.ContainsFunc(s, func(r rune) bool {
		// JSON decoding maps all invalid UTF-8 to RuneError, which would merge distinct subjects.
		return r == utf8.RuneError || !unicode.IsPrint(r)
	})
}
