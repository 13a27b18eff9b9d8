// Package auth defines the identity of an authenticated caller.
package auth

import (
	"context"
	"time"
)

// Method is a way of authenticating.
type Method string

// Authentication methods.
const (
	MethodToken       Method = "token"
	MethodCertificate Method = "certificate"
	MethodOIDC        Method = "oidc"
)

// Identity describes an authenticated caller. It is immutable. The zero value is the anonymous
// caller of a node on which authentication is disabled.
type Identity struct {
	// Principal names the caller and owns its sessions. It stays the same when the caller's
	// credential is rotated.
	Principal string
	// Groups are the caller's groups, sorted and in the form that roles use as subjects.
	Groups []string
	// GroupsOmitted means that the caller has groups which its provider left out of the token.
	GroupsOmitted bool
	Method        Method
	// CredentialID identifies the credential without revealing it. It is the ID of an API token or
	// the serial number of a certificate, and may be empty.
	CredentialID string
	// Expiry is the time at which the credential expires, or zero if it does not.
	Expiry time.Time
}

type identityKey struct{}

// NewContext returns a context that carries the caller's identity.
func NewContext(ctx context.Context, id *Identity) context.Context {
	return context.WithValue(ctx, identityKey{}, id)
}

// FromContext returns the identity that NewContext stored, or nil if the request has not passed
// through authentication.
func FromContext(ctx context.Context) *Identity {
	id, _ := ctx.Value(identityKey{}).(*Identity)
	return id
}
