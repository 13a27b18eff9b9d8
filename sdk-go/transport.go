package holdfast

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"github.com/holdfast-dev/holdfast/proto/failover"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

const (
	attemptTimeout = 3 * time.Second  // a node without a quorum says so within 2 s
	readLongest    = 5 * time.Second  // half of the call timeout: the other half is for another node
	leaderHops     = 3                // how often in a row NOT_LEADER is followed at once
	drawEvery      = 10 * time.Second // at most, since a node that answers calls may refuse streams
)

// callKind says how a call is made.
type callKind struct {
	control bool          // on the connection of renewals and events, which nothing large or long can block
	batch   bool          // on a connection of batches
	bypass  bool          // past the circuit breakers, and not counted by them
	bounded bool          // by the call timeout, if the caller gives no deadline
	long    bool          // an attempt does not run out of time soon, so its node is checked meanwhile
	aside   bool          // how long it takes says nothing about the service
	lane    lane          // in which its attempts take turns, if it is retried
	timeout time.Duration // of one attempt, the first
	longest time.Duration // of any attempt; 0: no other bound
	awaited func() bool   // whether a caller waits for the stream; nil: always
}

var (
	readCall  = callKind{bounded: true, lane: readLane, timeout: attemptTimeout, longest: readLongest}
	adminCall = callKind{bounded: true, long: true, timeout: 30 * time.Second}
)

// timing is when an attempt that was answered began, and how long it took.
type timing struct{ sent, took time.Duration }

// transport finds a node to ask: the leader if its address is known, else the endpoints in turn,
// past those whose breaker is open.
type transport struct {
	clock       clock
	log         *slog.Logger
	callTimeout time.Duration
	follow      bool
	newHTTP     func(plain bool) http.RoundTripper
	dialBatches dialer // where there is no TLS; nil: they have no connections of their own
	hangUp      func() // closes the connections of defaultHTTP, also those that are in use
	slow        slowness
	turns       turns
	answering   atomic.Pointer[node]    // who has answered last
	batchesAt   atomic.Pointer[node]    // who has answered the last batch; nil if that has failed
	events      atomic.Pointer[reading] // nil between two streams
	checking    context.Context         // ends with close
	endChecks   context.CancelFunc
	checks      sync.WaitGroup // and lines of the log
	logging     sync.Mutex     // none of those begins while checking ends

	mu        sync.Mutex
	nodes     []*node // the endpoints given
	leader    *node   // where the leader is, as last heard
	learned   map[string]*node
	next      int
	clusterID string
	epoch     uint32
	last      error // of the attempts since the last answer, the one that says most; nil if there was none
	lastFrom  *node // whose it is
}

// reading is a stream of the events of a session.
type reading struct {
	node  *node
	leave context.CancelFunc
}

func newTransport(cfg *config) (*transport, error) {
	if len(cfg.endpoints) == 0 {
		return nil, &Error{Reason: ReasonInvalidArgument, Field: "endpoints",
			Message: "endpoints: none given", Hint: `holdfast.Endpoints("http://127.0.0.1:7480")`}
	}
	t := &transport{clock: cfg.clock, log: cfg.logger, callTimeout: cfg.callTimeout,
		follow: cfg.followLeader, dialBatches: cfg.dialBatches, learned: make(map[string]*node), turns: newTurns()}
	if cfg.transport == nil && cfg.dialBatches == nil {
		t.dialBatches = dialTCP
	}
	life, hangUp := context.WithCancel(context.Background())
	t.hangUp = hangUp
	t.checking, t.endChecks = context.WithCancel(life)
	t.newHTTP = func(plain bool) http.RoundTripper {
		if cfg.transport != nil {
			return cfg.transport()
		}
		return defaultHTTP(cfg, plain, dialUntil(life))
	}
	for _, e := range cfg.endpoints {
		base, err := parseEndpoint(e)
		if err != nil {
			return nil, err
		}
		if cfg.tls != nil && !strings.HasPrefix(base, "https://") {
			return nil, &Error{Reason: ReasonInvalidArgument, Field: "endpoints",
				Message: fmt.Sprintf("endpoints: %q would connect in plaintext although TLS is configured", e),
				Hint:    `start it with "https://", or remove WithTLS`}
		}
		if t.learned[base] == nil {
			n := t.nodeLocked(base)
			n.reachable.Store(true)
			t.nodes = append(t.nodes, n)
		}
	}
	return t, nil
}

// parseEndpoint makes a base URL of what a person may write: host:port, or a URL without a path.
func parseEndpoint(e string) (string, error) {
	text := strings.TrimSpace(e)
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" ||
		u.RawQuery != "" || u.Fragment != "" || u.User != nil {
		return "", &Error{Reason: ReasonInvalidArgument, Field: "endpoints",
			Message: fmt.Sprintf("endpoints: %q is not a base URL", e),
			Hint:    `such as "http://127.0.0.1:7480"`, cause: err}
	}
	base := url.URL{Scheme: u.Scheme, Host: u.Host, Path: strings.TrimRight(u.Path, "/")}
	return base.String(), nil
}

// nodeLocked returns the node of a base URL, making it if it is new.
func (t *transport) nodeLocked(base string) *node {
	if n := t.learned[base]; n != nil {
		return n
	}
	plain := strings.HasPrefix(base, "http://")
	overHTTP := func() *clients { return &clients{http: t.newHTTP(plain), base: base} }
	n := &node{url: base, control: newWay(overHTTP), data: newWay(overHTTP)}
	n.batches, n.monitor = n.data, t.newMonitor(n)
	if plain && t.dialBatches != nil {
		n.batches = newWay(func() *clients {
			c := overHTTP()
			c.direct = newDirect(base, t.dialBatches)
			return c
		})
	}
	n.breaker = newBreaker(base, func(from, to string) {
		t.logging.Lock()
		defer t.logging.Unlock()
		if t.checking.Err() == nil { // beside the caller, whose mutexes renewals need
			t.checks.Go(func() { t.log.Info("circuit breaker", "endpoint", base, "from", from, "to", to) })
		}
	})
	t.learned[base] = n
	return n
}

// pick chooses the node for the next attempt and asks its breaker: the leader, else the endpoints
// in turn. A call that bypasses the breakers prefers a node whose breaker is closed all the same.
func (t *transport) pick(bypass bool) (*node, func(verdict), error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	candidates := make([]*node, 0, len(t.nodes)+1)
	if t.leader != nil && t.leader.trusted(t.clock.Now()) {
		candidates = append(candidates, t.leader)
	}
	for i := range t.nodes {
		candidates = append(candidates, t.nodes[(t.next+i)%len(t.nodes)])
	}
	for _, n := range candidates {
		if bypass {
			if n.breaker.state() == "closed" {
				return n, func(verdict) {}, nil
			}
			continue
		}
		if report, ok := n.breaker.allow(); ok {
			return n, report, nil
		}
	}
	if bypass {
		return candidates[0], func(verdict) {}, nil
	}
	return nil, nil, &Error{Reason: ReasonCircuitOpen, cause: t.last,
		Message: "the circuit breakers of all endpoints are open"}
}

// note keeps a failure at n for those who give up.
func (t *transport) note(n *node, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	// A node that answers knows more than a broken connection to another one.
	if t.last == nil || t.lastFrom == n || !unreached(asError(err)) {
		t.last, t.lastFrom = err, n
	}
}

// advance makes the next attempt go elsewhere after a failure at n.
func (t *transport) advance(n *node, err error) {
	t.note(n, err)
	if !retryable(err) {
		n.reachable.Store(false) // or the next answer that names it as the leader would lead back there
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leaveLocked(n)
}

func (t *transport) leaveLocked(n *node) {
	if t.leader == n {
		t.leader = nil
	}
	if t.nodes[t.next%len(t.nodes)] == n {
		t.next = (t.next + 1) % len(t.nodes)
	}
}

// named is the node that another one calls the leader; nil if it is not to be followed.
func (t *transport) named(leader string, from *node) *node {
	if leader == "" || !t.follow {
		return nil
	}
	base, err := parseEndpoint(leader)
	if err != nil || strings.HasPrefix(from.url, "https://") && !strings.HasPrefix(base, "https://") {
		return nil // an answer does not talk us out of encryption
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := t.nodeLocked(base); n.trusted(t.clock.Now()) {
		return n
	}
	return nil
}

// sentTo notes the leader that a refusal names, and says whether that is news worth following at once.
func (t *transport) sentTo(leader string, from *node) bool {
	n := t.named(leader, from)
	if n == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leader = n
	return n != from
}

// heard notes the leader that an answer names. Who has answered will again, so no call is risked on an address that
// may lead nowhere, as those behind a load balancer do: it is checked first, by a call that nobody waits for (HF-11.7).
func (t *transport) heard(leader string, from *node) {
	n := t.named(leader, from)
	if n == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if n.reachable.Load() {
		t.leader = n
	} else {
		t.checkLocked(n)
	}
}

// drawEvents ends their stream if another node has answered last, and that leads or the stream's has failed.
// A follower tells of grants later than the leader, and a node that stands still tells of none (HF-11.7).
func (t *transport) drawEvents() {
	n, stream := t.answering.Load(), t.events.Load()
	if stream != nil {
		stream.node.monitor.Wake()
	}
	if n == nil || stream == nil || stream.node == n {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := t.clock.Now(); now >= n.drawsAt && (t.leader == n || !stream.node.trusted(now)) {
		n.drawsAt = now + drawEvery
		stream.leave()
	}
}

// batchEnded closes the idle connections of batches to all other nodes, once n has answered one. Else a change of the
// leader doubles or trebles them for a while, and a process with thousands of clients runs out of files. While
// nobody answers they stay: each node is asked again soon.
func (t *transport) batchEnded(n *node, err error) {
	if err != nil {
		t.batchesAt.Store(nil)
		return
	}
	if t.batchesAt.Swap(n) == n {
		return
	}
	t.mu.Lock()
	known := slices.Collect(maps.Values(t.learned))
	t.mu.Unlock()
	for _, other := range known {
		if d := other.clients(callKind{batch: true}).direct; other != n && d != nil {
			d.closeIdle()
		}
	}
}

// accept refuses an answer of another cluster or of an older epoch (HF-11.7).
func (t *transport) accept(from *node, ref *v1.ClusterRef) error {
	if ref.GetClusterId() == "" {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.clusterID == "" {
		t.clusterID, t.epoch = ref.GetClusterId(), ref.GetEpoch()
	}
	if ref.GetClusterId() != t.clusterID {
		return &Error{Reason: ReasonForked, Message: fmt.Sprintf("%s is in cluster %s, not %s",
			from.url, ref.GetClusterId(), t.clusterID), Hint: "do all endpoints belong to one cluster?"}
	}
	if ref.GetEpoch() < t.epoch {
		return &Error{Reason: ReasonForked, Message: fmt.Sprintf("the answer is from epoch %d, after one "+
			"from epoch %d", ref.GetEpoch(), t.epoch), Hint: "a node serves a history that was replaced"}
	}
	t.epoch, t.last = ref.GetEpoch(), nil
	return nil
}

func (t *transport) lastError() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.last
}

func (t *transport) close() {
	defer t.hangUp()
	t.mu.Lock()
	t.logging.Lock()
	t.endChecks()
	t.logging.Unlock()
	t.mu.Unlock()
	t.checks.Wait()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, n := range t.learned {
		n.mu.Lock()
		for _, w := range n.ways() {
			w.closeIdle()
		}
		n.mu.Unlock()
	}
}

// once makes one attempt at the best node, and follows NOT_LEADER to the address it names.
func once[T any](ctx context.Context, t *transport, k callKind,
	f func(context.Context, *clients) (T, error)) (answer T, at timing, err error) {
	for hop := 0; ; hop++ {
		n, report, err := t.pick(k.bypass)
		if err != nil {
			return answer, timing{}, err
		}
		answer, at, err = attempt(ctx, t, n, k, f)
		report(judge(err, ctx.Err() != nil))
		e := asError(err)
		switch {
		case err == nil:
			return answer, at, nil
		case ctx.Err() != nil:
			t.doubt(n)
			return answer, timing{}, err
		case !retryable(err) && !turnedAway(err):
			return answer, timing{}, err
		case e.Reason == ReasonRateLimited:
			t.note(n, err)
			return answer, timing{}, err
		case e.Reason == ReasonNotLeader && t.sentTo(e.leader, n) && hop < leaderHops:
			continue
		}
		t.advance(n, err)
		return answer, timing{}, err
	}
}

// attempt makes one call to one node.
func attempt[T any](ctx context.Context, t *transport, n *node, k callKind,
	f func(context.Context, *clients) (T, error)) (T, timing, error) {
	level := t.slow.level.Load()
	timeout := k.attempt(level)
	callCtx, cancel := withOptionalTimeout(ctx, timeout)
	defer cancel()
	var tracked *failover.Call
	if !k.aside {
		tracked = n.monitor.Track(cancel, nil)
		defer n.monitor.Untrack(tracked)
	}
	sent := t.clock.Now()
	var answer T
	var err error
	if k.long {
		answer, err = attended(callCtx, t, n, k, f)
	} else {
		answer, err = f(callCtx, n.clients(k))
	}
	at := timing{sent: sent, took: t.clock.Now() - sent}
	if k.batch {
		t.batchEnded(n, err)
	}
	if err != nil && tracked.Aborted() {
		err = n.missedElection()
	} else if ranOut := callCtx.Err() != nil && ctx.Err() == nil; !k.aside && (err == nil || ranOut) {
		t.slow.note(level, at.took, timeout)
	}
	if err == nil {
		n.answered()
		if answered, ok := any(answer).(interface{ GetCluster() *v1.ClusterRef }); ok {
			if err := t.accept(n, answered.GetCluster()); err != nil {
				return answer, at, err
			}
			n.reachable.Store(true)
			t.heard(answered.GetCluster().GetLeader(), n)
			t.answering.Store(n)
			n.monitor.Observe(answered.GetCluster().GetTerm())
		}
		return answer, at, nil
	}
	e := callError(err)
	if ctx.Err() == nil && unreached(e) {
		n.failed(t.clock.Now(), k)
	}
	return answer, at, e
}

func withOptionalTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if timeout > 0 {
		return context.WithTimeout(ctx, timeout)
	}
	return context.WithCancel(ctx)
}

// unreached says whether an error is not the server's word, but that of the way to it.
func unreached(e *Error) bool {
	if e.cause == nil {
		return false
	}
	var ce *connect.Error
	return !errors.As(e.cause, &ce) || ce.Code() == connect.CodeUnavailable ||
		ce.Code() == connect.CodeDeadlineExceeded
}
