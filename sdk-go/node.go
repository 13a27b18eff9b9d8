package holdfast

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"github.com/holdfast-dev/holdfast/proto/failover"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

const (
	leaderDistrust = 10 * time.Second
	responseBytes  = 64 << 20
	redialFirst    = time.Second      // until an endpoint's connections may be given up again,
	redialMost     = 30 * time.Second // doubling to this while the endpoint answers nothing
)

// node is one endpoint: its breaker and its connections.
type node struct {
	url       string
	breaker   *breaker
	monitor   *failover.Monitor
	silent    atomic.Bool   // nothing was answered since connections were given up
	reachable atomic.Bool   // it was given or has answered, and has not failed since
	drawsAt   time.Duration // when it may draw the events again; guarded by the transport
	checkAt   time.Duration // when it may be checked again; likewise
	isSilent  chan struct{} // closed when a check finds that; nil if nobody wants to know; likewise

	mu         sync.Mutex
	control    *way
	data       *way
	batches    *way          // data, if they have no connections of their own
	redialWait time.Duration // between the last two times that connections were given up; 0 if it has answered since
	distrusted time.Duration // until when its address is not followed
}

// way is the connections to a node for one kind of call.
type way struct {
	*clients
	newClients func() *clients
	givenUpAt  time.Duration // the last time
	pause      time.Duration // that began then; 0 if they never were
}

func newWay(newClients func() *clients) *way {
	return &way{clients: newClients(), newClients: newClients}
}

func (n *node) ways() [3]*way { return [...]*way{n.control, n.data, n.batches} }

// redial gives up the connections; the next call makes new ones, resolving the name again. Calls under way go on
// over the old ones.
func (w *way) redial() {
	w.closeIdle()
	w.clients = w.newClients()
}

func (n *node) clients(k callKind) *clients {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.wayLocked(k).clients
}

func (n *node) wayLocked(k callKind) *way {
	switch {
	case k.control:
		return n.control
	case k.batch:
		return n.batches
	}
	return n.data
}

// failed notes a transport error at the node: its name is resolved again before the next call of this kind. The
// connections of the others stay, as what was late for one may be on time for them. And a node that is only slow
// is not helped by thousands of clients that dial it again and again, so connections are given up less and less
// often while it does not answer.
func (n *node) failed(now time.Duration, k callKind) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.distrusted = now + leaderDistrust
	n.reachable.Store(false)
	w := n.wayLocked(k)
	if pause := min(w.pause, max(n.redialWait, redialFirst)); now-w.givenUpAt >= pause { // an answer has cut it short
		n.redialWait = min(max(2*n.redialWait, redialFirst), redialMost)
		w.givenUpAt, w.pause = now, n.redialWait
		n.silent.Store(true)
		w.redial()
	}
}

// answered notes that the endpoint has answered: if it fails again, that is a new failure.
func (n *node) answered() {
	if !n.silent.Load() {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.silent.Store(false)
	n.redialWait = 0
}

func (n *node) trusted(now time.Duration) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return now >= n.distrusted
}

// clients are the services of one node over one kind of connection, each made when it is first called:
// an idle session calls very few of their methods.
type clients struct {
	http     http.RoundTripper
	direct   *direct // for batches, where there is no TLS
	base     string
	locks    lazily[holdfastv1connect.LockServiceClient]
	sessions lazily[holdfastv1connect.SessionServiceClient]
	clusters lazily[holdfastv1connect.ClusterServiceClient]
	admins   lazily[holdfastv1connect.AdminServiceClient]
	batches  lazily[*connect.Client[batch, answer]]
}

var connectOptions = connect.WithClientOptions(
	connect.WithCodec(encoding{}),
	connect.WithReadMaxBytes(responseBytes),
	connect.WithAcceptCompression("gzip", nil, nil), // do not ask for it: messages are small
)

type lazily[T any] struct {
	once sync.Once
	made T
}

func (l *lazily[T]) of(c *clients, newClient func(connect.HTTPClient, string, ...connect.ClientOption) T) T {
	l.once.Do(func() { l.made = newClient(&http.Client{Transport: c.http}, c.base, connectOptions) })
	return l.made
}

func (c *clients) lock() holdfastv1connect.LockServiceClient {
	return c.locks.of(c, holdfastv1connect.NewLockServiceClient)
}

func (c *clients) session() holdfastv1connect.SessionServiceClient {
	return c.sessions.of(c, holdfastv1connect.NewSessionServiceClient)
}

func (c *clients) cluster() holdfastv1connect.ClusterServiceClient {
	return c.clusters.of(c, holdfastv1connect.NewClusterServiceClient)
}

func (c *clients) admin() holdfastv1connect.AdminServiceClient {
	return c.admins.of(c, holdfastv1connect.NewAdminServiceClient)
}

// execute sends a batch. Its answer is good until the batch is reset.
func (c *clients) execute(ctx context.Context, b *batch) (_ *v1.ExecuteResponse, err error) {
	var a *answer
	if c.direct != nil {
		a, err = c.direct.execute(ctx, b)
	}
	if c.direct == nil || errors.Is(err, errRedirected) {
		a, err = executeBy(ctx, c.batches.of(c, newBatchClient), b)
	}
	if err != nil {
		return nil, err
	}
	b.answer = a.Answer
	return &b.answer.Message, nil
}

func executeBy(ctx context.Context, client *connect.Client[batch, answer], b *batch) (*answer, error) {
	response, err := client.CallUnary(ctx, connect.NewRequest(b))
	if err != nil {
		return nil, err
	}
	return response.Msg, nil
}

func newBatchClient(h connect.HTTPClient, base string, opts ...connect.ClientOption) *connect.Client[batch, answer] {
	return connect.NewClient[batch, answer](h, base+holdfastv1connect.LockServiceExecuteProcedure, opts...)
}

func (c *clients) closeIdle() {
	if c.direct != nil {
		c.direct.close()
	}
	if h, ok := c.http.(interface{ CloseIdleConnections() }); ok {
		h.CloseIdleConnections()
	}
}
