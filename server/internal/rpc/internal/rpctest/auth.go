package rpctest

import (
	"net/http"
	"sync"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth/authn"
)

// The only API token of an Auth. It may lock the prefix "billing" in the default namespace.
const (
	Principal = "token:billing"
	TokenID   = "0123456789abcdef"
)

// Auth is an enabled Guard over a real lock table. A request authenticates by sending Principal or
// policy.AdminPrincipal as its Authorization header.
type Auth struct {
	Guard *guard.Guard
	Table locktable.Table

	mu      sync.Mutex
	denials []guard.Denial
}

func NewAuth() *Auth {
	a := &Auth{Table: locktable.New()}
	a.Guard = guard.New(guard.Config{Authenticator: a, State: a.state, OnDenied: a.record})
	rule := policy.Rule{Actions: []string{"lock"}, Namespace: lockcmd.DefaultNamespace, Prefix: "billing"}
	role := policy.Role{Name: "billing", Subjects: []string{Principal}, Rules: []policy.Rule{rule}}
	a.Apply(&lockcmd.CreateToken{ID: TokenID, Name: "billing"}, &lockcmd.SetPolicy{Policy: policy.Document{Roles: []policy.Role{role}}})
	return a
}

// Apply applies one log entry.
func (a *Auth) Apply(commands ...lockcmd.Command) lockcmd.Effects {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.Table.Apply(lockcmd.Batch{Index: a.Table.Index() + 1, Version: 1, Commands: commands})
}

// Denials returns the denials that were reported since the last call.
func (a *Auth) Denials() (denials []guard.Denial) {
	a.mu.Lock()
	defer a.mu.Unlock()
	denials, a.denials = a.denials, nil
	return denials
}

func (a *Auth) Authenticate(r *http.Request) (*auth.Identity, error) {
	switch r.Header.Get("Authorization") {
	case Principal:
		return &auth.Identity{Principal: Principal, Method: auth.MethodToken, CredentialID: TokenID}, nil
	case policy.AdminPrincipal:
		return &auth.Identity{Principal: policy.AdminPrincipal, Groups: []string{policy.AdminGroup}}, nil
	}
	return nil, authn.ErrNoCredentials
}

func (a *Auth) Revalidate(r *http.Request) (*auth.Identity, error) { return a.Authenticate(r) }

func (a *Auth) state() (*lockcmd.AdmissionState, <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.Table.AdmissionState(), nil
}

func (a *Auth) record(d guard.Denial) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.denials = append(a.denials, d)
}
