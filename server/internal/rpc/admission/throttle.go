package admission

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// BytesPerToken is the size of input that takes about as long to decode as a small request takes to serve.
const BytesPerToken = 1 << 10

const (
	// readsPerRound is the number of socket reads admitted per round of the Go scheduler. It is halved, down to
	// minReadsPerRound, after each round that takes longer than maxRoundTime. Raft needs several rounds for
	// a heartbeat, and about ten for a commit.
	readsPerRound    = 32
	minReadsPerRound = 4
	maxRoundTime     = 15 * time.Millisecond
	// renewalsPerTurn is the number of waiters that a lane of renewals may admit in one turn. With one, handshakes and
	// new work would keep two thirds of the CPU time while sessions expire.
	renewalsPerTurn = 8
	// connectionTokens is the cost of a new connection, apart from the tokens that its input takes.
	connectionTokens = 16
	// acceptsPerToken keeps a crowd's new goroutines from filling the run queue, but still empties the kernel's backlog quickly.
	acceptsPerToken = 8
	// staleDelay is the wait after which the client of a new connection may have given up.
	staleDelay = 500 * time.Millisecond
)

// Listener wraps l so that accepts and socket reads pass through the throttle.
//
// Put TLS on top of the throttle: tls.NewListener(t.Listener(l), config). If l itself yields
// a *tls.Conn, that connection is returned unthrottled, because net/http needs the concrete type
// to negotiate HTTP/2 and to set Request.TLS.
func (t *Throttle) Listener(l net.Listener) net.Listener {
	return &throttledListener{Listener: l, throttle: t}
}

type throttledListener struct {
	net.Listener
	throttle *Throttle
	accepts  uint
}

func (l *throttledListener) Accept() (net.Conn, error) {
	l.accepts++
	if l.accepts%acceptsPerToken == 0 {
		l.throttle.Take(context.Background(), Lane{kind: accepts}, 1)
	}
	conn, err := l.Listener.Accept()
	if _, secure := conn.(*tls.Conn); secure || err != nil {
		return conn, err
	}
	return &throttledConn{Conn: conn, throttle: l.throttle}, nil
}

type throttledConn struct {
	net.Conn
	throttle *Throttle
	onRead   func(n int) error // may be nil; an error fails the read
	started  bool              // Read has received input
	closed   atomic.Bool
	lane     atomic.Pointer[Lane] // see Expect; nil before the first request
}

// findThrottled returns the throttledConn that conn is or wraps, or nil.
func findThrottled(conn net.Conn) *throttledConn {
	if wrapper, ok := conn.(interface{ NetConn() net.Conn }); ok {
		return findThrottled(wrapper.NetConn())
	}
	throttled, _ := conn.(*throttledConn)
	return throttled
}

// Read reports the data to onRead before it waits, and drops it if the connection was evicted during
// the wait. Otherwise thousands of waiting connections could each hold memory that is not counted.
func (c *throttledConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n == 0 {
		return 0, err
	}
	if c.onRead != nil {
		if err := c.onRead(n); err != nil {
			return 0, err
		}
	}
	lane, tokens := Lane{kind: handshakes}, max(n/BytesPerToken, 1)
	if latest := c.lane.Load(); latest != nil {
		lane = *latest
	} else if !c.started {
		c.started = true
		lane.kind, tokens = connections, tokens+connectionTokens
	}
	waited := c.throttle.Take(context.Background(), lane, tokens)
	if count := c.throttle.countInput.Load(); waited > 0 && count != nil {
		(*count)(lane.Principal, tokens)
	}
	if lane.kind == connections && waited >= staleDelay {
		if hasHungUp(c.Conn) {
			return 0, io.EOF
		}
		_ = c.SetReadDeadline(time.Now().Add(handshakeTimeout)) // The wait may have used up net/http's deadline.
	}
	if c.closed.Load() {
		return 0, net.ErrClosed
	}
	return n, err
}

func (c *throttledConn) Close() error {
	c.closed.Store(true)
	return c.Conn.Close()
}

// CloseWrite lets net/http half-close the connection, so that a TCP reset does not discard the last
// response.
func (c *throttledConn) CloseWrite() error { return closeWrite(c.Conn) }

func closeWrite(c net.Conn) error {
	if conn, ok := c.(interface{ CloseWrite() error }); ok {
		return conn.CloseWrite()
	}
	return nil
}

// Throttle admits a burst of goroutines 32 at a time. The zero value is ready to use.
//
// The Go scheduler has no priorities. If 10,000 requests arrive together, a Raft heartbeat queues
// behind 10,000 runnable goroutines, and the followers replace a leader that is merely busy. The
// throttle keeps the run queue short by blocking the excess goroutines.
//
// It is a token bucket that is refilled once per scheduler round instead of by a clock. Tokens are not
// returned, so a slow request does not delay others. The connection and stream limits bound its queues.
//
// The lanes receive one token each in turn. For example, a principal that has queued 10,000 requests delays another's
// request by one token. A lane of renewals keeps its turn for up to renewalsPerTurn tokens while each of them admits a
// waiter, so that bulk input gains nothing there.
//
// Each lane is a FIFO, except that of new connections. If a crowd were served in order, each of its clients would have
// timed out and dialed another node before its turn, and no response would reach anybody.
type Throttle struct {
	oldest, oldestConnection atomic.Pointer[waiter] // see Delay and ConnectionDelay; may be nil

	countInput atomic.Pointer[func(principal string, tokens int)] // may be nil

	mu        sync.Mutex
	withheld  int                // tokens of each round that are not issued, because rounds have been slow
	taken     int                // tokens of this round; all of them whenever turns is not empty
	waiters   map[Lane][]*waiter // no element is empty
	turns     []Lane             // the keys of waiters, in the order of their next token
	inTurn    int                // tokens that turns[0] has received in its current turn
	refilling bool               // whether refillLoop is running
}

// Lane selects a queue of a Throttle.
type Lane struct {
	Principal string
	// Renewals keeps renewals of sessions and leases from waiting behind their principal's other requests.
	Renewals bool

	kind laneKind
}

type laneKind uint8

const (
	ordinary    laneKind = iota
	newcomers            // requests of clients that have no session yet
	accepts              // the listener
	connections          // the first input of each connection
	handshakes           // further input before the first request
	rejections           // requests whose sender is unknown
)

type waiter struct {
	since    time.Time
	missing  int             // tokens; guarded by Throttle.mu
	gone     <-chan struct{} // closed if the waiter has given up
	admitted chan struct{}
}

// age returns 0 for a nil waiter.
func (w *waiter) age() time.Duration {
	if w == nil {
		return 0
	}
	return time.Since(w.since)
}

// Delay returns the longest time for which a queued request has been waiting. Newcomers and rejections do not count,
// so that they are no reason to slow down the clients that have a session.
func (t *Throttle) Delay() time.Duration { return t.oldest.Load().age() }

// ConnectionDelay returns the longest time for which a new connection has been waiting.
func (t *Throttle) ConnectionDelay() time.Duration { return t.oldestConnection.Load().age() }

// OnQueuedInput sets a function that is called for each socket read that had to wait. Input costs CPU time even if it
// never becomes a request. The principal is empty before a connection's first request.
func (t *Throttle) OnQueuedInput(count func(principal string, tokens int)) {
	t.countInput.Store(&count)
}

// Purpose is what a request tells about its client.
type Purpose uint8

// The purposes of requests.
const (
	Work       Purpose = iota
	Renewal            // of a session or a lease
	Events             // a session's event stream, which shares a connection with its renewals
	NewSession         // OpenSession
	Lookup             // GetLock, with which a new client starts at each node (HF-11.13)
)

// Admit waits for the turn of an HTTP/2 request, of which one socket read can start hundreds. It also makes the further
// input of the connection wait in the request's lane. Input has to be queued before it is parsed, but is probably of the
// same principal and purpose.
//
// A session's HTTP/2 connection stays in a lane of renewals. Otherwise one read or poll on it would put its next renewal
// behind a crowd.
func (t *Throttle) Admit(r *http.Request, principal string, purpose Purpose) {
	lane := Lane{Principal: principal, Renewals: purpose == Renewal}
	if e := exchangeFrom(r.Context()); e != nil {
		if c := findThrottled(e.conn.socket); c != nil {
			previous := c.lane.Load()
			if purpose == NewSession || purpose == Lookup && previous == nil {
				lane.kind = newcomers
			}
			input := lane
			if purpose == Events || previous != nil && previous.Renewals && r.ProtoMajor > 1 {
				input = Lane{Principal: principal, Renewals: true}
			}
			c.lane.Store(&input)
		}
	}
	if r.ProtoMajor > 1 {
		t.Take(context.Background(), lane, 1)
	}
}

// Take blocks until it has received the given number of tokens or ctx is done, and returns how long that
// took. A token stands for the CPU time of a small request.
func (t *Throttle) Take(ctx context.Context, lane Lane, tokens int) time.Duration {
	if tokens == 0 {
		return 0
	}
	t.mu.Lock()
	t.startRefillLocked()
	available := min(tokens, readsPerRound-t.withheld-t.taken)
	t.taken += available
	if available == tokens {
		t.mu.Unlock()
		return 0
	}
	w := &waiter{time.Now(), tokens - available, ctx.Done(), make(chan struct{})}
	if t.waiters == nil {
		t.waiters = map[Lane][]*waiter{}
	}
	if t.waiters[lane] == nil {
		t.turns = append(t.turns, lane)
	}
	t.waiters[lane] = append(t.waiters[lane], w)
	switch lane.kind {
	case ordinary:
		t.oldest.CompareAndSwap(nil, w)
	case connections:
		t.oldestConnection.CompareAndSwap(nil, w)
	}
	t.mu.Unlock()
	select {
	case <-w.admitted:
	case <-w.gone:
	}
	return time.Since(w.since)
}

// issueLocked hands out up to limit tokens, and returns their number.
func (t *Throttle) issueLocked(limit int) (issued int) {
	for issued < limit && len(t.turns) > 0 {
		lane := t.turns[0]
		queue := t.waiters[lane]
		w, rest := queue[0], queue[1:]
		if last := len(queue) - 1; lane.kind == connections {
			w, rest = queue[last], queue[:last]
		}
		select {
		case <-w.gone:
			w.missing = 0
		default:
			w.missing--
			issued++
		}
		if w.missing == 0 {
			close(w.admitted)
			queue = rest
		}
		t.inTurn++
		if lane.Renewals && w.missing == 0 && len(queue) > 0 && t.inTurn < renewalsPerTurn {
			t.waiters[lane] = queue
			continue
		}
		t.turns, t.inTurn = t.turns[1:], 0
		if len(queue) == 0 {
			delete(t.waiters, lane)
		} else {
			t.waiters[lane], t.turns = queue, append(t.turns, lane)
		}
	}
	var oldest, oldestConnection *waiter
	for lane, queue := range t.waiters {
		if lane.kind == connections {
			oldestConnection = queue[0]
		} else if lane.kind == ordinary && (oldest == nil || queue[0].since.Before(oldest.since)) {
			oldest = queue[0]
		}
	}
	t.oldest.Store(oldest)
	t.oldestConnection.Store(oldestConnection)
	return issued
}

func (t *Throttle) startRefillLocked() {
	if !t.refilling {
		t.refilling = true
		go t.refillLoop()
	}
}

// refillLoop yields to the other runnable goroutines and then refills the bucket. It exits after a
// round in which no token was taken.
func (t *Throttle) refillLoop() {
	for active := true; active; {
		start := time.Now()
		runtime.Gosched()
		slow := time.Since(start) > maxRoundTime
		t.mu.Lock()
		tokens := min(readsPerRound-t.withheld+1, readsPerRound)
		if slow {
			tokens = max(tokens/2, minReadsPerRound)
		}
		t.withheld = readsPerRound - tokens
		n := t.issueLocked(tokens)
		active = t.taken > 0
		t.taken, t.refilling = n, active
		t.mu.Unlock()
	}
}
