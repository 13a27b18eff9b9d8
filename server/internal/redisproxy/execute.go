package redisproxy

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	mathrand "math/rand/v2"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/redisproxy/wire"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// maxRuns allows a read of every key, both before and after a conflict, and a run that finds it cached.
const maxRuns = 3*maxKeys + 6

// The RPC of an effect has found that the view is out of date, and has changed nothing.
var (
	errHeld     = errors.New("another client has the lock")
	errEnded    = errors.New("the grant has ended")
	errOutdated = errors.New("the grant must be read again")
)

// errRecalling means that the node has given up waiting for the holder of a cached grant (HF-32.5). Another run would
// only wait again.
var errRecalling = errors.New("a cached grant is being recalled")

// errNotShortened means that another renewal has intervened, or that the cluster is still being upgraded to a version
// that can shorten a lease. After maxShortenings attempts, the lock is left to last longer than requested.
var errNotShortened = errors.New("the lease was not shortened")

const maxShortenings = 3

type lockService = holdfastv1connect.LockServiceClient

// execute runs a command or script until its view suffices, and applies its effect.
func (c *conn) execute(ctx context.Context, run func(*transaction) (any, error)) (any, error) {
	if err := c.verifyCluster(ctx, c.backend); err != nil {
		return nil, err
	}
	known, shortenings := view{}, 0
	guessed := "" // the name whose entry is only a guess
	for i := range maxRuns {
		t := &transaction{view: known, allowOverwrite: c.config.AllowTestCommands}
		reply, err := run(t)
		var e effect
		if err == nil {
			e, err = t.effect()
		} else if _, isReply := errors.AsType[wire.Error](err); isReply {
			err = cmp.Or(t.unverified(), err)
		}
		// A cached lock is free only for a run that acquires it, because that recalls the grant or finds it in use.
		if _, isMissing := errors.AsType[*missingError](err); !isMissing && e.kind != acquires && known.takeCached() {
			continue
		}
		// Only the RPC of an effect confirms a guess, and it does not confirm a TTL.
		unconfirmed := guessed != "" && (err != nil || e.kind == noEffect || t.usedTTL)
		if err == nil && !unconfirmed {
			err = c.apply(ctx, e)
			// A script may extend the lock that it has failed to acquire.
			unconfirmed = guessed != "" && e.kind == acquires && isRefusal(err)
			if unconfirmed {
				c.backend.tenant.grants.ContainsOrAdd(guessed, nil)
			}
		}
		if unconfirmed {
			clear(known)
			err = &missingError{guessed}
		}
		guessed = ""
		switch missing, isMissing := errors.AsType[*missingError](err); {
		case isMissing:
			if i == 0 && c.guess(known, missing.name) {
				guessed = missing.name
			} else if err := c.read(ctx, known, missing.name); err != nil {
				return nil, err
			}
		case errors.Is(err, errHeld):
			for _, name := range e.names {
				known[name] = entry{taken: true, unread: true}
			}
		case errors.Is(err, errRecalling):
			return nil, wire.Errorf("%q cannot be locked at present: a client has cached it and does not respond (SUSPENDED)", e.names[0])
		case errors.Is(err, errEnded), errors.Is(err, errOutdated):
			clear(known)
		case errors.Is(err, errNotShortened):
			shortenings++
			if shortenings == maxShortenings {
				return reply, nil
			}
			clear(known)
		default:
			return reply, err
		}
	}
	return nil, wire.Errorf("the command had no effect, because its keys kept changing; try again")
}

// guess adds a name to the view without a read: with the grant that the proxy remembers, or else as free. That saves
// a round trip, and an overloaded cluster refuses reads but not renewals or releases.
func (c *conn) guess(known view, name string) bool {
	g, remembered := c.backend.tenant.grants.Get(name)
	switch {
	case !remembered:
		known[name] = entry{}
	case g == nil: // a client is polling, and a read costs less than a refused acquire
		return false
	default:
		for _, other := range g.names {
			known[other] = entry{taken: true, grant: g}
		}
	}
	return true
}

// read adds a name to the view, and with it the other names of its grant.
func (c *conn) read(ctx context.Context, known view, name string) error {
	req := &v1.GetLockRequest{Namespace: c.config.Namespace, Name: name}
	resp, err := callLockService(ctx, c, lockService.GetLock, req)
	if err != nil {
		return err
	}
	e := entryOf(resp)
	// An acquire that has been refused stays refused, even if only a waiter was in its way.
	e.taken = e.taken || known[name].taken
	known[name] = e
	if e.grant != nil {
		for _, other := range e.grant.names {
			known[other] = e
		}
	}
	return nil
}

func (c *conn) apply(ctx context.Context, e effect) error {
	switch e.kind { //exhaustive:enforce
	case noEffect:
	case acquires:
		return c.acquire(ctx, e)
	case renews:
		return c.renew(ctx, e)
	case releases:
		return c.release(ctx, e.grant, false)
	case overwrites:
		if err := c.release(ctx, e.grant, false); err != nil {
			return err
		}
		return c.acquire(ctx, e)
	}
	return nil
}

func (c *conn) lease(e effect) (time.Duration, error) {
	ttl := cmp.Or(e.ttl, c.config.DefaultTTL)
	if ttl == 0 {
		return 0, wire.Errorf("a lock needs a TTL, or a crash of its holder would leave it taken forever. " +
			"Set one in the client (in redis-py, timeout=), or start the proxy with --default-ttl")
	}
	return max(ttl, minLease), nil
}

func (c *conn) acquire(ctx context.Context, e effect) error {
	lease, err := c.lease(e)
	if err != nil {
		return err
	}
	var defaultTTL time.Duration
	if e.ttl == 0 {
		defaultTTL = lease
	}
	req := &v1.AcquireRequest{
		Namespace: c.config.Namespace, Nonce: rand.Text(), Owner: c.address, Metadata: encodeMetadata(c.address, e.value, defaultTTL),
		// The TTL of the implicit session cannot change, and is the limit of every later extension.
		Lease: durationpb.New(lease), Ttl: durationpb.New(min(max(2*lease, c.config.MaxExtension), MaxTTL)),
	}
	for _, name := range e.names {
		req.Claims = append(req.Claims, &v1.Claim{Name: name})
	}
	resp, err := callLockService(ctx, c, lockService.Acquire, req)
	switch {
	case err != nil:
		return err
	case resp.GetOutcome() == v1.Outcome_OUTCOME_HELD:
		return errHeld
	case resp.GetRecalling():
		return errRecalling
	case resp.GetOutcome() == v1.Outcome_OUTCOME_SUSPENDED: // nobody else is doing the work (HF-4.14)
		return wire.Errorf("%q cannot be locked at present: %s (SUSPENDED)", e.names[0], resp.GetDetail())
	case resp.GetOutcome() != v1.Outcome_OUTCOME_GRANTED || resp.GetEnded() != v1.EndReason_END_REASON_UNSPECIFIED:
		return wire.Errorf("the request for %q ended before the proxy learned its result; try again", e.names[0])
	case !lasts(resp.GetGrant(), resp.GetStamp(), lease):
		err := c.release(ctx, &grant{id: resp.GetGrant().GetId(), session: resp.GetSessionId()}, true)
		if err != nil && !errors.Is(err, errEnded) {
			return err
		}
		return wire.Errorf("%q was not locked, because the max_hold of its lock policy is %s and the TTL is %s",
			e.names[0], timeLeft(resp.GetGrant(), resp.GetStamp()), lease)
	}
	c.remember(&grant{id: resp.GetGrant().GetId(), token: resp.GetGrant().GetToken(), session: resp.GetSessionId(), names: e.names, value: e.value})
	return nil
}

// remember notes what cannot change about a grant of the connection's principal.
func (c *conn) remember(g *grant) {
	if len(g.names) > 1 && len(strings.Join(g.names, "")) > maxRememberedBytes {
		return
	}
	immutable := &grant{id: g.id, token: g.token, session: g.session, names: g.names, value: g.value}
	for _, name := range g.names {
		c.backend.tenant.grants.Add(name, immutable)
	}
}

func (c *conn) renew(ctx context.Context, e effect) error {
	lease, err := c.lease(e)
	if err != nil {
		return err
	}
	req := &v1.RenewRequest{Namespace: c.config.Namespace, GrantId: e.grant.id, SessionId: e.grant.session, Lease: durationpb.New(lease)}
	resp, err := callLockService(ctx, c, lockService.Renew, req)
	switch {
	case hasEnded(err):
		return errEnded
	case err != nil:
		return err
	case lasts(resp.GetGrant(), resp.GetStamp(), lease):
		c.remember(e.grant)
		// The keys of a grant share its lease, so a command has to shorten all of them.
		if e.ttl != 0 && len(e.names) == len(e.grant.names) && outlasts(resp, lease) {
			return c.shorten(ctx, e.grant, resp, lease)
		}
		return nil
	}
	cause := "an operator or a lock policy has limited its hold time"
	if endOf(resp.GetGrant()) == resp.GetGrant().GetDeadlines().GetSessionMs() {
		cause = "that exceeds both twice its first TTL and the proxy's --max-extension"
	}
	return wire.Errorf("cannot extend %q to %s, because %s; it expires in %s", e.names[0], lease, cause, timeLeft(resp.GetGrant(), resp.GetStamp()))
}

// shorten brings the end of a lease forward, after a renewal that has set its duration (HF-28.3).
func (c *conn) shorten(ctx context.Context, g *grant, renewal *v1.RenewResponse, lease time.Duration) error {
	// A script may have derived its TTL from the one that it read, and must not undo an extension that it has not seen.
	if renewal.GetGrant().GetDeadlines().GetLeaseMs() != g.leaseEnd {
		return errOutdated
	}
	req := &v1.RenewRequest{Namespace: c.config.Namespace, GrantId: g.id, SessionId: g.session, ShortenAfter: renewal.GetStamp().GetIndex()}
	resp, err := callLockService(ctx, c, lockService.Renew, req)
	switch {
	case hasEnded(err):
		return errEnded
	case apierror.Detail(err).GetField() == "version", err == nil && outlasts(resp, lease):
		return errNotShortened
	}
	return err
}

// release ends a grant. unused means that no client has been told about it.
func (c *conn) release(ctx context.Context, g *grant, unused bool) error {
	for _, name := range g.names {
		c.backend.tenant.grants.Remove(name)
	}
	// An implicit session has no counter of request IDs, because any proxy may use it.
	req := &v1.ReleaseRequest{Namespace: c.config.Namespace, GrantId: g.id, SessionId: g.session,
		RequestId: 1<<32 + mathrand.Uint64N(1<<62), WaiveMinHold: unused}
	repeated := false
	_, err := callLockService(ctx, c, func(s lockService, ctx context.Context, req *v1.ReleaseRequest) (*v1.ReleaseResponse, error) {
		repeated = holdfast.MayHaveExecuted(ctx)
		return s.Release(ctx, req)
	}, req)
	switch {
	case hasEnded(err) && repeated:
		return apierror.ToConnect(&v1.Error{Reason: v1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN,
			Message: "the lock has ended, but it is unknown whether this command released it"})
	case hasEnded(err):
		return errEnded
	}
	return err
}

// flush releases the locks of all Redis clients in the namespace.
func (c *conn) flush(ctx context.Context) error {
	req := &v1.ListLocksRequest{Namespace: c.config.Namespace}
	for {
		page, err := callLockService(ctx, c, lockService.ListLocks, req)
		if err != nil {
			return err
		}
		for _, lock := range page.GetLocks() {
			if g := entryOf(&v1.GetLockResponse{Lock: lock, Stamp: page.GetStamp()}).grant; g != nil {
				if err := c.release(ctx, g, false); err != nil && !errors.Is(err, errEnded) {
					return err
				}
			}
		}
		req.PageToken = page.GetNextPageToken()
		if req.GetPageToken() == "" {
			return nil
		}
	}
}

// callLockService retries an RPC until ctx is done. Each of the proxy's RPCs is safe to repeat.
func callLockService[Req any, Resp interface{ GetCluster() *v1.ClusterRef }](ctx context.Context, c *conn,
	method func(lockService, context.Context, *Req) (Resp, error), req *Req,
) (resp Resp, err error) {
	b := c.backend
	_, isRenewal := any(req).(*v1.RenewRequest)
	done, err := b.tenant.startCall(ctx, isRenewal)
	if err != nil {
		return resp, err
	}
	defer done()
	resp, err = holdfast.Call(ctx, b.client, holdfast.CallOptions{Idempotent: true}, func(ctx context.Context, n holdfast.Node) (Resp, error) {
		defer done() // a release must not wait for the retries of throttled acquires
		resp, err := method(b.lockService(n), ctx, req)
		if err != nil {
			return resp, err
		}
		return resp, c.epochs.observe(n, resp.GetCluster())
	})
	if errors.Is(err, holdfast.ErrForked) { // that cluster has executed the request, and must get no more
		b.inCluster.Store(false)
	}
	return resp, err
}

// isRefusal reports whether an acquire has failed and is known to hold nothing.
func isRefusal(err error) bool {
	_, isReply := errors.AsType[wire.Error](err)
	detail := apierror.Detail(err)
	return isReply || errors.Is(err, errHeld) || detail != nil && detail.GetReason() != v1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN
}

func hasEnded(err error) bool {
	switch apierror.Detail(err).GetReason() {
	case v1.ErrorReason_ERROR_REASON_NOT_HOLDER, v1.ErrorReason_ERROR_REASON_SESSION_EXPIRED, v1.ErrorReason_ERROR_REASON_SESSION_NOT_FOUND:
		return true
	}
	return false
}

// errorReply converts any error to a reply. It never uses a code after which clients retry by themselves, such
// as TRYAGAIN: the retry of an acquire that had succeeded would report that the lock is taken.
func errorReply(err error) wire.Error {
	if reply, ok := errors.AsType[wire.Error](err); ok {
		return reply
	}
	if errors.Is(err, holdfast.ErrForked) {
		return wire.Error("ERR " + err.Error() + "; correct the proxy's --endpoints, or restart the proxy if the cluster has been replaced (FORKED)")
	}
	detail := apierror.Detail(err)
	if detail == nil {
		return wire.Error("ERR no response from the Holdfast cluster: " + err.Error())
	}
	code := "ERR"
	switch connect.CodeOf(err) {
	case connect.CodeUnauthenticated:
		code = "NOAUTH"
	case connect.CodePermissionDenied:
		code = "NOPERM"
	}
	return wire.Error(code + " " + detail.GetMessage() + " (" + strings.TrimPrefix(detail.GetReason().String(), "ERROR_REASON_") + ")")
}
