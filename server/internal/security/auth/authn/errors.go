package authn

import (
	"errors"
	"fmt"
	"time"
)

// Errors returned by Authenticate, for use with errors.Is.
var (
	// ErrNoCredentials means that the request has neither a bearer token nor a client certificate.
	ErrNoCredentials = errors.New("no credentials: a bearer token or a client certificate is required")
	// ErrInvalid means that the credential is malformed, forged, expired or revoked.
	ErrInvalid = errors.New("invalid credentials")
	// ErrUnavailable means that the credential may be valid, but this node cannot verify it now.
	// The caller should retry, preferably on another node.
	ErrUnavailable = errors.New("cannot verify credentials right now")
)

var (
	errExpired      = invalid("the credential expired")
	errUnknownToken = invalid("the token is unknown or has been revoked")
)

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvalid, fmt.Sprintf(format, args...))
}

func unavailable(reason string) error { return fmt.Errorf("%w: %s", ErrUnavailable, reason) }

func expired(at time.Time) error {
	return fmt.Errorf("%w at %s", errExpired, at.UTC().Format(time.RFC3339))
}
