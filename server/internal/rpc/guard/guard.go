// Package guard makes the access control decisions that the lock table does not make: it admits
// requests, authorizes reads and cluster actions, and ends long-running calls whose access is
// withdrawn (HF-15.5 to HF-15.10).
//
// Its decisions use this node's copy of the policy. A caller that needs the latest policy must wait
// for a read barrier first.
package guard

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth"
)

// Authenticator is implemented by *authn.Authenticator.
type Authenticator interface {
	Authenticate(*http.Request) (*auth.Identity, error)
	Revalidate(*http.Request) (*auth.Identity, error)
}

// Config configures a Guard. The zero value disables authentication, which allows everything.
type Config struct {
	Authenticator Authenticator
	// State returns the policy and API tokens that this node has applied, and a channel that is closed
	// when they change. A change must be visible before the results and events of its log entry are.
	// The default is the state of a new cluster.
	State func() (*lockcmd.AdmissionState, <-chan struct{})
	// OnDenied, if set, is called once for every denial that the Guard makes. It runs on the
	// request path, so it must be safe for concurrent use and must not block.
	OnDenied func(Denial)
}

// Guard enforces access control on one node. It is safe for concurrent use.
type Guard struct {
	config  Config
	denials *prometheus.CounterVec

	mu       sync.Mutex
	trackers map[*Tracker]struct{}
}

var (
	anonymous     = &auth.Identity{}
	errNoIdentity = errors.New("the request has no authenticated identity")
)

// New returns a Guard. The caller must also call Run.
func New(config Config) *Guard {
	if config.State == nil {
		empty := lockcmd.NewAdmissionState()
		config.State = func() (*lockcmd.AdmissionState, <-chan struct{}) { return empty, nil }
	}
	return &Guard{config: config, denials: newDenialCounter(), trackers: map[*Tracker]struct{}{}}
}

// Enabled reports whether callers are authenticated.
func (g *Guard) Enabled() bool { return g.config.Authenticator != nil }

// Policy returns the policy that this node has applied.
func (g *Guard) Policy() *policy.Policy { return g.AdmissionState().Policy }

// AdmissionState returns the policy, API tokens and placements that this node has applied.
func (g *Guard) AdmissionState() *lockcmd.AdmissionState {
	state, _ := g.config.State()
	return state
}

type requestKey struct{}

// WithRequest returns r's context with a reference to r, from which denials take the method and the
// remote address.
func WithRequest(r *http.Request) context.Context {
	return context.WithValue(r.Context(), requestKey{}, r)
}

func requestFrom(ctx context.Context) *http.Request {
	r, _ := ctx.Value(requestKey{}).(*http.Request)
	return r
}

// Authenticate verifies the credential of r without reading its body, and returns a context that
// carries the caller's identity. It fails with UNAUTHENTICATED, or with NO_QUORUM if this node cannot
// verify the credential now.
func (g *Guard) Authenticate(r *http.Request) (context.Context, *v1.Error) {
	if !g.Enabled() {
		return r.Context(), nil
	}
	ctx := WithRequest(r)
	id, err := g.config.Authenticator.Authenticate(r)
	if err == nil && (id == nil || id.Principal == "") {
		err = errNoIdentity
	}
	if err != nil {
		return nil, g.rejectCredential(ctx, nil, err)
	}
	return auth.NewContext(ctx, id), nil
}

// Caller returns the identity in ctx, or the anonymous identity if there is none.
func Caller(ctx context.Context) *auth.Identity {
	if id := auth.FromContext(ctx); id != nil {
		return id
	}
	return anonymous
}

// Requirement is the access that a call needs. The zero value needs only a valid credential.
type Requirement struct {
	Action policy.Action
	// Namespace and Name select the locks of a lock action. An empty Name is the whole namespace.
	Namespace, Name string
	// Partial accepts access to any name at or below Name. The call must then filter its results.
	Partial bool
}

// readsNamespace reports whether the call needs this cluster to serve r.Namespace.
func (r Requirement) readsNamespace() bool {
	return r.Action == policy.Read && r.Namespace != "" && r.Namespace != policy.Wildcard
}

// MetBy reports whether access is sufficient.
func (r Requirement) MetBy(access *policy.Access) bool {
	switch {
	case r.Action == 0:
		return true
	case r.Partial:
		return access.AllowsAny(r.Action, r.Namespace, r.Name)
	}
	return access.Allows(r.Action, r.Namespace, r.Name)
}

// Authorize returns the caller's access if it meets the requirement. It fails with PERMISSION_DENIED
// if not, with UNAUTHENTICATED if the caller's API token has been revoked since Authenticate, and with
// NAMESPACE_UNAVAILABLE if the cluster does not serve the namespace.
func (g *Guard) Authorize(ctx context.Context, need Requirement) (*policy.Access, *v1.Error) {
	return g.AuthorizeAt(ctx, g.AdmissionState(), need)
}

// AuthorizeAt is like Authorize, but uses the given policy and API tokens.
func (g *Guard) AuthorizeAt(ctx context.Context, state *lockcmd.AdmissionState, need Requirement) (*policy.Access, *v1.Error) {
	id := Caller(ctx)
	if err := g.checkCredential(state, id.Principal, tokenID(id)); err != nil {
		return nil, g.rejectCredential(ctx, id, err)
	}
	if need.readsNamespace() && !state.Serves(need.Namespace) { // A redirect needs no role (HF-30.10).
		return nil, apierror.NotServed(need.Namespace)
	}
	access := state.Policy.For(id.Principal, id.Groups)
	if !need.MetBy(access) {
		return nil, g.Deny(ctx, need, id.Principal+" is not allowed to "+need.describe())
	}
	return access, nil
}

// checkCredential repeats the checks of an authenticated identity that depend on replicated state.
// The empty principal is allowed everything, so it must never pass while authentication is enabled.
func (g *Guard) checkCredential(state *lockcmd.AdmissionState, principal, tokenID string) error {
	switch {
	case !g.Enabled():
		return nil
	case principal == "":
		return errNoIdentity
	case tokenID == "":
		return nil
	}
	if _, found := state.Tokens.Get(tokenID); !found {
		return errors.New("the token has been revoked")
	}
	return nil
}

// NeedsFreshState reports whether the caller's access depends on the policy or the API tokens. It
// does not for the administrators in the node's configuration, who can thus work without a quorum.
func (g *Guard) NeedsFreshState(ctx context.Context) bool {
	id := Caller(ctx)
	return g.Enabled() && (tokenID(id) != "" || !slices.Contains(id.Groups, policy.AdminGroup))
}

// tokenID returns the ID of the caller's API token, or "" for any other credential.
func tokenID(id *auth.Identity) string {
	if id.Method != auth.MethodToken {
		return ""
	}
	return id.CredentialID
}
