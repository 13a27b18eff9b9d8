package holdfast

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

// Option configures a Client.
type Option func(*config)

type config struct {
	endpoints    []string
	namespace    string
	ttl          time.Duration
	metadata     string
	callTimeout  time.Duration
	safetyMargin time.Duration
	followLeader bool
	tls          *tls.Config
	auth         authConfig
	newTransport func() http.RoundTripper
	logger       *slog.Logger
	omitNames    bool
	tracer       trace.TracerProvider
	meter        metric.MeterProvider

	// Only tests replace these.
	clock     clock.Clock
	dial      func(ctx context.Context, network, address string) (net.Conn, error)
	network   http.RoundTripper
	collector *session.Collector
}

// Endpoints adds the base URLs of cluster nodes, in the form [http[s]://]HOST[:PORT][/PREFIX] (HF-11.34).
// The scheme defaults to http. A host name may resolve to several nodes, and is resolved again after failures.
func Endpoints(urls ...string) Option {
	return func(c *config) { c.endpoints = append(c.endpoints, urls...) }
}

// WithNamespace sets the namespace (default: "default"). Locks in different namespaces are
// independent.
func WithNamespace(name string) Option { return func(c *config) { c.namespace = name } }

// WithTTL sets how long the session survives without a renewal, from 1s to 24h (default: 30s). The
// client renews it every third of the TTL (HF-11.1). With less than 5s, locks may be lost during a
// leader failover.
func WithTTL(ttl time.Duration) Option { return func(c *config) { c.ttl = ttl } }

// WithClientMetadata attaches up to 4 KiB of text to the session. It identifies the client in
// [SessionInfo], [HolderInfo] and the console. The default names the program, host and process, as
// in "billing, app-1, pid 42". An empty text sends none (HF-11.19).
func WithClientMetadata(text string) Option { return func(c *config) { c.metadata = text } }

// WithCallTimeout sets the timeout, including retries, of calls that do not wait for a lock and
// whose context has no deadline. Examples are TryAcquire, reads and opening the session. Zero
// selects the default of 10s. Releases have at least 5s, and [Admin] calls at least 30s.
func WithCallTimeout(d time.Duration) Option { return func(c *config) { c.callTimeout = d } }

// WithSafetyMargin makes locks expire locally d earlier (default: 0). This leaves time to stop the
// work before the server can grant the lock to another client (HF-11.2). d must be less than half
// the TTL.
func WithSafetyMargin(d time.Duration) Option { return func(c *config) { c.safetyMargin = d } }

// WithLeaderFollowing sets whether the client connects directly to the leader's advertised address
// (default: true). An advertised address that is not among the endpoints is probed before it
// replaces a working one (HF-11.7). Disable it if all traffic must pass through a proxy.
func WithLeaderFollowing(follow bool) Option { return func(c *config) { c.followLeader = follow } }

// WithTLS sets the TLS configuration (default: see [WithTLSFiles]). Unless conf is nil, every endpoint
// must start with "https://", or New returns ErrInvalidArgument (HF-11.11).
func WithTLS(conf *tls.Config) Option { return func(c *config) { c.tls = conf } }

// WithTransport replaces the default HTTP transports, which use HTTP/1.1 for batches of lock
// operations and HTTP/2 for everything else. The replacement is responsible for its own TLS
// configuration and for resolving names, so each URL is a single endpoint.
//
// newTransport is called for each connection pool, and again when a pool is reset after a failure.
// It should return a new RoundTripper each time, so that renewals never share a connection with
// slow calls.
func WithTransport(newTransport func() http.RoundTripper) Option {
	return func(c *config) { c.newTransport = newTransport }
}

// WithLogger sets the logger for overdue renewals, lost sessions, circuit breaker changes, and two
// likely bugs: a long wait for a lock of the same client (HF-11.5), and locks that outlast Close. By
// default, only those two are logged, to [slog.Default].
//
// A blocked handler delays Close, but not renewals or loss notifications.
func WithLogger(l *slog.Logger) Option { return func(c *config) { c.logger = l } }

// WithTracerProvider sets the OpenTelemetry tracer provider (default: the global provider).
func WithTracerProvider(p trace.TracerProvider) Option { return func(c *config) { c.tracer = p } }

// WithTraceLockNames sets whether the client's spans contain lock names (default: true, HF-22.5).
func WithTraceLockNames(include bool) Option { return func(c *config) { c.omitNames = !include } }

// WithMeterProvider sets the OpenTelemetry meter provider (default: the global provider).
func WithMeterProvider(p metric.MeterProvider) Option { return func(c *config) { c.meter = p } }

// AcquireOption configures an acquire.
type AcquireOption interface{ applyToAcquire(*acquireConfig) }

// DetachedOption configures [Client.AcquireDetached].
type DetachedOption interface{ applyToDetached(*acquireConfig) }

// ConvertOption configures [Handle.Upgrade] and [Handle.Convert].
type ConvertOption interface{ applyToConvert(*acquireConfig) }

// RenewOption configures [Handle.Renew].
type RenewOption interface{ applyToRenew(*acquireConfig) }

// GrantOption configures an acquire, detached or not.
type GrantOption interface {
	AcquireOption
	DetachedOption
}

// WaitOption configures an acquire, detached or not, or a conversion.
type WaitOption interface {
	GrantOption
	ConvertOption
}

// LeaseOption configures an acquire, detached or not, or a renewal.
type LeaseOption interface {
	GrantOption
	RenewOption
}

// lockOption implements all of the interfaces above. The result type of each constructor limits its use.
type lockOption func(*acquireConfig)

func (o lockOption) applyToAcquire(c *acquireConfig)  { o(c) }
func (o lockOption) applyToDetached(c *acquireConfig) { o(c) }
func (o lockOption) applyToConvert(c *acquireConfig)  { o(c) }
func (o lockOption) applyToRenew(c *acquireConfig)    { o(c) }

type acquireConfig struct {
	session.Options // Parents is from WithParentGrants, until setGrants replaces it

	cached      bool // from WithCached; the cache decides whether Options.Cached is set
	owner       *Owner
	parent      *Handle
	nonce       string
	detachedTTL time.Duration
}

// WithWaitLimit limits the time spent in the wait queue, up to 24h. When it expires, the call
// returns [ErrWaitLimit]. With 0, the call returns [ErrHeld] instead of waiting. [ErrSuspended]
// replaces both if the service holds the request back. By default the call waits until its context is
// done.
func WithWaitLimit(d time.Duration) WaitOption {
	return lockOption(func(c *acquireConfig) { c.WaitLimit, c.HasLimit = d, true })
}

// WithPriority sets the priority in the wait queue, from -100 to 100 (default: 0). Higher
// priorities are granted first.
func WithPriority(p int) WaitOption {
	return lockOption(func(c *acquireConfig) { c.Priority = clampInt32(p) })
}

// WithLease makes the grant expire after d, from 100ms to 30 days, unless [Handle.Renew] is called
// (HF-2.5). The client does not renew leases automatically. Call Renew from the work loop, so that
// a hung worker loses the lock even though its process is alive.
func WithLease(d time.Duration) LeaseOption {
	return lockOption(func(c *acquireConfig) { c.Lease = d })
}

// WithMaxHold makes the grant expire after d, from 100ms to 30 days, regardless of renewals. By
// default there is no limit.
func WithMaxHold(d time.Duration) GrantOption {
	return lockOption(func(c *acquireConfig) { c.MaxHold = d })
}

// WithMinHold keeps the lock taken until d after it was granted, up to 30 days, even if it is released
// or its holder dies sooner (default: 0, HF-11.26). Release does not wait for that. Use it with
// [Lock.TryAcquire] so that a short scheduled job runs only once although its hosts' clocks differ.
// Re-entry ignores the option.
func WithMinHold(d time.Duration) LeaseOption {
	return lockOption(func(c *acquireConfig) { c.MinHold = d })
}

// WithNotifyContention signals [Handle.ReleaseRequested] when another owner waits for the lock
// (HF-11.27). Re-entry ignores the option.
func WithNotifyContention() AcquireOption {
	return lockOption(func(c *acquireConfig) { c.NotifyContention = true })
}

// WithLockDelay keeps the lock unavailable for d, up to 60s, if the grant ends uncleanly, for
// example by expiry (default: 0). The delay gives the former holder time to notice the loss.
func WithLockDelay(d time.Duration) GrantOption {
	return lockOption(func(c *acquireConfig) { c.LockDelay = d })
}

// WithDeadlockAction sets what happens if the request is chosen as a deadlock victim (default:
// [AbortWait]).
func WithDeadlockAction(a DeadlockAction) WaitOption {
	return lockOption(func(c *acquireConfig) { c.OnDeadlock = deadlockActionToProto(a) })
}

// WithOwner acquires for an explicit owner, whose acquires share its locks and do not exclude each other
// (HF-11.5). By default, or if o is nil, every acquire is a new owner. The acquire returns
// [ErrInvalidArgument] if the owner belongs to another client.
func WithOwner(o *Owner) AcquireOption {
	return lockOption(func(c *acquireConfig) { c.owner = o })
}

// WithParent enters the lock of h, and the locks that h has entered, from any goroutine (HF-11.5). The
// acquire does not wait for them, but still excludes other acquires with the same parent. A nil h has
// no effect. The acquire returns [ErrInvalidArgument] if h belongs to another client, and a [*LostError]
// if one of these locks is lost before it is granted.
func WithParent(h *Handle) AcquireOption {
	return lockOption(func(c *acquireConfig) { c.parent = h })
}

// InBackground makes an acquire wait like an unrelated caller, even for the handles that enclose its
// context (HF-11.5). Releasing a handle cancels its context, so use [context.WithoutCancel] to wait
// for that release. Combined with a parent or an owner, the acquire returns [ErrInvalidArgument].
func InBackground() AcquireOption {
	return lockOption(func(c *acquireConfig) { c.Background = true })
}

// WithParentGrants is like [WithParent] for grants that other processes hold (HF-5.4). List their
// parents too, at most 256 in all. The acquire returns a [*LostError] if one of them ends before it is
// granted (HF-5.6). The client does not notice a later loss, and renews none of them; see [Client.Under].
func WithParentGrants(parents ...GrantRef) GrantOption {
	return lockOption(func(c *acquireConfig) {
		for _, p := range parents {
			c.Parents = append(c.Parents, session.GrantRef(p))
		}
	})
}

// WithMetadata attaches up to 4 KiB of text to the request. It appears in [HolderInfo] and
// [WaiterInfo].
func WithMetadata(text string) GrantOption {
	return lockOption(func(c *acquireConfig) { c.Metadata = text })
}

// WithDetachedTTL sets how long a grant from [Client.AcquireDetached] survives without a renewal
// (default: 30s).
func WithDetachedTTL(d time.Duration) DetachedOption {
	return lockOption(func(c *acquireConfig) { c.detachedTTL = d })
}

// WithNonce sets the idempotency key of [Client.AcquireDetached] (default: random). Calls with the
// same nonce count as one request, even from different processes.
func WithNonce(nonce string) DetachedOption {
	return lockOption(func(c *acquireConfig) { c.nonce = nonce })
}

// ListOption configures a listing.
type ListOption interface{ applyToList(*readConfig) }

// ReadOption configures a read or a listing.
type ReadOption interface {
	ListOption
	applyToRead(*readConfig)
}

// WatchOption configures [Client.WatchLocks].
type WatchOption interface{ applyToWatch(*readConfig) }

type readOption func(*readConfig)

func (o readOption) applyToList(c *readConfig)  { o(c) }
func (o readOption) applyToRead(c *readConfig)  { o(c) }
func (o readOption) applyToWatch(c *readConfig) { o(c) }

type readConfig struct {
	stale    bool
	pageSize int
	cursor   string
}

// Stale lets a node serve the read from its local state, which may lag behind the leader. Stale
// reads work without a quorum. By default, reads are linearizable.
func Stale() ReadOption { return readOption(func(c *readConfig) { c.stale = true }) }

// PageSize sets the number of entries that a listing fetches per request, from 1 to 1000 (default:
// 1000).
func PageSize(n int) ListOption { return readOption(func(c *readConfig) { c.pageSize = n }) }

// FromCursor makes WatchLocks resume after the event that carried the cursor.
func FromCursor(cursor string) WatchOption {
	return readOption(func(c *readConfig) { c.cursor = cursor })
}

// configure applies opts to a zero configuration.
func configure[C, O any](opts []O, apply func(O, *C)) (cfg C) {
	for _, opt := range opts {
		apply(opt, &cfg)
	}
	return cfg
}
