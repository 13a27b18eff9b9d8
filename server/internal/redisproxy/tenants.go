package redisproxy

import (
	"container/list"
	"context"
	"crypto/sha256"
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect/v2"
	lru "github.com/hashicorp/golang-lru/v2"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/credentials"
	"github.com/holdfast-dev/holdfast/server/internal/redisproxy/script"
	"github.com/holdfast-dev/holdfast/server/internal/redisproxy/wire"
)

const (
	maxScripts = 128 // for each principal
	// maxCalls are in progress for each principal. More would only queue in the cluster, ahead of other principals.
	maxCalls = 128
	// maxGrants are remembered for each principal. A grant counts once for each of its names, which must not
	// be longer than maxRememberedBytes together.
	maxGrants          = 1024
	maxRememberedBytes = 1024
	// maxIdleBackends are kept for clients that connect for every request, as PHP programs do.
	maxIdleBackends = 64
	// maxNewCredentials are verified at a time, but each counts for at most maxVerificationTurn, because a node
	// delays its rejections by 1 s during a flood (HF-16.9). A queue of 10,000 connections thus takes 6 s.
	maxNewCredentials   = 16
	maxVerificationTurn = 10 * time.Millisecond
)

var (
	errNoAuth    = wire.Error("NOAUTH Authentication required. The password is a Holdfast API token or JWT")
	errWrongPass = wire.Error("WRONGPASS invalid username-password pair. The password is a Holdfast API token or JWT")
	// ErrOpenCluster means that the proxy requires authentication, but the cluster does not perform it.
	ErrOpenCluster = errors.New("the cluster does not authenticate its clients")
)

// tenant is the state of one principal. Principals share none, so that they cannot displace each other.
type tenant struct {
	principal string
	scripts   *lru.Cache[string, *script.Script] // by SHA-1
	// interpreters has an element for each script that is being compiled or run, which bounds their memory
	// and leaves half of the CPUs to other principals.
	interpreters chan struct{}
	calls        chan struct{} // see maxCalls
	renewals     chan struct{} // like calls, so that an extension does not wait behind acquires
	// grants has the locks that the principal has taken or extended here, by name. They may have ended.
	// nil marks a name that was wrongly guessed to be free.
	grants *lru.Cache[string, *grant]
	turn   sync.Locker // see yield

	// Guarded by Server.mu.
	conns    list.List // of *conn, oldest first
	backends int
}

// backend sends the RPCs of all connections that have presented the same credential.
type backend struct {
	id           [sha256.Size]byte // of the credential
	client       *holdfast.RPCClient
	services     sync.Map // holdfast.Node to lockService
	tenant       *tenant
	stopWatching context.CancelFunc
	users        int // guarded by Server.mu

	inCluster atomic.Bool // verifyCluster has passed, and no other cluster has responded since
}

func (b *backend) lockService(n holdfast.Node) lockService {
	service, ok := b.services.Load(n)
	if !ok {
		service, _ = b.services.LoadOrStore(n, holdfastv1connect.NewLockServiceClient(n.Client()))
	}
	return service.(lockService)
}

// interpret calls f when the tenant has an interpreter to spare.
func (t *tenant) interpret(ctx context.Context, f func() error) error {
	select {
	case t.interpreters <- struct{}{}:
		defer func() { <-t.interpreters }()
		return f()
	case <-ctx.Done():
		return wire.Errorf("the script had no effect, because too many others were waiting to run")
	}
}

// yield schedules the tenant's busy connections round-robin. The Go scheduler would otherwise give 10 ms to each one
// with a full pipeline, so that 300 of them would stall every other client for seconds.
func (t *tenant) yield() {
	t.turn.Lock()
	defer t.turn.Unlock()
	runtime.Gosched()
}

// startCall waits until the tenant may send an RPC. done may be called more than once.
func (t *tenant) startCall(ctx context.Context, isRenewal bool) (done func(), err error) {
	calls := t.calls
	if isRenewal {
		calls = t.renewals
	}
	select {
	case calls <- struct{}{}:
		return sync.OnceFunc(func() { <-calls }), nil
	case <-ctx.Done():
		return nil, wire.Errorf("the command timed out behind %d others of the same principal", maxCalls)
	}
}

// authenticate has the cluster verify a credential, which may be empty. The caller must release the backend.
func (s *Server) authenticate(ctx context.Context, credential string) (*backend, error) {
	id := sha256.Sum256([]byte(credential))
	if b := s.retain(id); b != nil {
		done, err := b.tenant.startCall(ctx, false)
		if err == nil {
			_, err = s.identify(ctx, b.client)
			done()
		}
		if err != nil {
			s.releaseBackend(b)
			return nil, err
		}
		return b, nil
	}
	select {
	case s.newCredentials <- struct{}{}:
		endTurn := sync.OnceFunc(func() { <-s.newCredentials })
		defer endTurn()
		defer time.AfterFunc(maxVerificationTurn, endTurn).Stop()
	case <-ctx.Done():
		return nil, wire.Errorf("too many clients are waiting to authenticate; try again")
	}
	if b := s.retain(id); b != nil { // verified while this call was waiting
		return b, nil
	}
	verifier, err := s.verifier(credential)
	if err != nil {
		return nil, wire.Error("WRONGPASS the password cannot be used as a Holdfast credential: " + err.Error())
	}
	identity, err := s.identify(context.WithValue(ctx, contextToken{}, credential), verifier)
	if err != nil {
		return nil, err
	}
	client, err := s.newClient(credential)
	if err != nil {
		return nil, err
	}
	b := &backend{id: id, client: client, users: 1}
	if err := s.verifyCluster(ctx, b); err != nil {
		client.Close()
		return nil, err
	}
	return s.register(b, identity), nil
}

// contextToken is a source of the token that the context of a call has under this key.
type contextToken struct{}

func (contextToken) Token(ctx context.Context) (string, error) {
	token, _ := ctx.Value(contextToken{}).(string)
	return token, nil
}

func (contextToken) Refresh(_ context.Context, rejected string) (string, error) { return rejected, nil }

// verifier returns a shared client for a new credential, so that a guess does not cost a TLS handshake. The empty
// credential has its own, because a client with a source of tokens refuses endpoints that would expose them.
func (s *Server) verifier(credential string) (*holdfast.RPCClient, error) {
	var source credentials.TokenSource
	if credential != "" {
		if _, err := credentials.Static(credential); err != nil {
			return nil, err
		}
		source = contextToken{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.verifiers[source] == nil {
		client, err := holdfast.NewRPCClient(append(slices.Clone(s.config.Cluster), holdfast.WithAuthTokenSource(source))...)
		if err != nil {
			return nil, err
		}
		s.verifiers[source] = client
	}
	return s.verifiers[source], nil
}

func (s *Server) newClient(credential string) (*holdfast.RPCClient, error) {
	return holdfast.NewRPCClient(append(slices.Clone(s.config.Cluster), holdfast.WithAuthToken(credential))...)
}

// identify returns the identity of a client.
func (s *Server) identify(ctx context.Context, client *holdfast.RPCClient) (*v1.WhoAmIResponse, error) {
	resp, err := holdfast.Call(ctx, client, holdfast.CallOptions{Idempotent: true},
		func(ctx context.Context, n holdfast.Node) (*v1.WhoAmIResponse, error) {
			return holdfastv1connect.NewAuthServiceClient(n.Client()).WhoAmI(ctx, &v1.WhoAmIRequest{})
		})
	switch {
	case connect.CodeOf(err) == connect.CodeUnauthenticated:
		return nil, errWrongPass
	case err == nil && s.config.RequireAuth && resp.GetPrincipal() == "":
		return nil, ErrOpenCluster
	}
	return resp, err
}

// CheckCluster returns ErrOpenCluster if no client could authenticate as Config.RequireAuth demands, and
// another error if the cluster does not respond within timeout.
func (s *Server) CheckCluster(ctx context.Context, timeout time.Duration) error {
	client, err := s.newClient("")
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if _, err := s.identify(ctx, client); !errors.Is(err, errWrongPass) {
		return err
	}
	return nil
}

func (s *Server) retain(id [sha256.Size]byte) *backend {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.retainLocked(id)
}

func (s *Server) retainLocked(id [sha256.Size]byte) *backend {
	b := s.backends[id]
	if b != nil {
		b.users++
		s.idle = slices.DeleteFunc(s.idle, func(other *backend) bool { return other == b })
	}
	return b
}

// register adds b, unless a concurrent call has added a backend for the same credential.
func (s *Server) register(b *backend, identity *v1.WhoAmIResponse) *backend {
	principal := identity.GetPrincipal()
	s.mu.Lock()
	defer s.mu.Unlock()
	if existing := s.retainLocked(b.id); existing != nil {
		b.client.Close()
		return existing
	}
	b.tenant = s.tenants[principal]
	if b.tenant == nil {
		scripts, _ := lru.New[string, *script.Script](maxScripts) // fails only if the size is not positive
		grants, _ := lru.New[string, *grant](maxGrants)
		b.tenant = &tenant{principal: principal, turn: new(sync.Mutex), scripts: scripts, grants: grants,
			calls: make(chan struct{}, maxCalls), renewals: make(chan struct{}, maxCalls),
			interpreters: make(chan struct{}, max(runtime.GOMAXPROCS(0)/2, 1))}
	}
	b.tenant.backends++
	s.backends[b.id], s.tenants[principal] = b, b.tenant
	ctx, cancel := context.WithCancel(context.Background())
	b.stopWatching = cancel
	go s.watchCredential(ctx, b, identity.GetExpireTime().AsTime())
	return b
}

func (s *Server) releaseBackend(b *backend) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b.users--
	if b.users == 0 {
		s.idle = append(s.idle, b)
	}
	s.closeIdleLocked(maxIdleBackends)
}

// closeIdleLocked closes all but the most recently used idle backends.
func (s *Server) closeIdleLocked(keep int) {
	for len(s.idle) > keep {
		b := s.idle[0]
		s.idle = slices.Delete(s.idle, 0, 1)
		b.stopWatching()
		b.client.Close()
		delete(s.backends, b.id)
		b.tenant.backends--
		if b.tenant.backends == 0 {
			delete(s.tenants, b.tenant.principal)
		}
	}
}
