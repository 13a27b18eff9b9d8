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
	// A connection is accepted for every acceptCost reads that a round allows, or for every busyAcceptCost
	// while reads are queued. That is about half of the CPU time. New connections are never stopped
	// altogether, because a holder may need one to renew its session.
	acceptCost     = 4
	busyAcceptCost = 12
	// maxBacklogAge is the age at which a connection is closed instead of accepted, once crowdSize connections
	// in a row have been older than a fifth of it. Its client would soon give up and try another node, so
	// that several nodes would each do a handshake for it in vain.
	maxBacklogAge = 500 * time.Millisecond
	crowdSize     = 64
	// staleDelay is the delay from which a connection is checked before its input is used.
	staleDelay = 500 * time.Millisecond
)

// Listener wraps l so that accepts and socket reads pass through the throttle. Connections that are not
// accepted yet wait in the kernel, at no cost to the node.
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
	credit   int // in reads
	late     int // consecutive connections that have waited in the backlog
}

func (l *throttledListener) Accept() (net.Conn, error) {
	for l.credit <= 0 {
		l.credit += l.throttle.awaitRound()
	}
	if l.throttle.Delay() > 0 {
		l.credit -= busyAcceptCost
	} else {
		l.credit -= acceptCost
	}
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if _, ok := conn.(*tls.Conn); ok {
			return conn, nil
		}
		if !l.refuses(idleTime(conn)) {
			return &throttledConn{Conn: conn, throttle: l.throttle}, nil
		}
		l.throttle.refused.Add(1)
		_ = conn.Close()
	}
}

func (l *throttledListener) refuses(age time.Duration) bool {
	l.late++
	if age < maxBacklogAge/5 {
		l.late = 0
	}
	return l.late > crowdSize && age > maxBacklogAge
}

type throttledConn struct {
	net.Conn
	throttle *Throttle
	onRead   func(n int) error // may be nil; an error fails the read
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
	lane := Lane{sockets: true}
	if latest := c.lane.Load(); latest != nil {
		lane = *latest
	}
	tokens := max(n/BytesPerToken, 1)
	waited := c.throttle.Take(context.Background(), lane, tokens)
	if count := c.throttle.countInput.Load(); waited > 0 && count != nil {
		(*count)(lane.Principal, tokens)
	}
	if waited >= staleDelay && hasHungUp(c.Conn) {
		return 0, io.EOF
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
// Each Lane is a FIFO, and the lanes receive one token each in turn. For example, a principal that has queued
// 10,000 requests delays another's request by one token. A lane of renewals keeps its turn for up to renewalsPerTurn
// tokens while each of them admits a waiter, so that bulk input gains nothing there.
type Throttle struct {
	oldest  atomic.Pointer[waiter] // see Delay; may be nil
	refused atomic.Uint64          // connections that were closed because they had waited too long

	countInput atomic.Pointer[func(principal string, tokens int)] // may be nil

	mu        sync.Mutex
	withheld  int                // tokens of each round that are not issued, because rounds have been slow
	taken     int                // tokens of this round; all of them whenever turns is not empty
	waiters   map[Lane][]*waiter // no element is empty
	turns     []Lane             // the keys of waiters, in the order of their next token
	inTurn    int                // tokens that turns[0] has received in its current turn
	refilling bool               // whether refillLoop is running
	nextRound chan struct{}      // closed by the next refill; nil unless awaitRound needs it
}

// Lane selects a queue of a Throttle.
type Lane struct {
	Principal string
	// Renewals keeps renewals of sessions and leases from waiting behind their principal's other requests.
	Renewals bool

	// The senders of a connection's first input and of rejected requests are unknown.
	sockets, rejections bool
}

type waiter struct {
	since    time.Time
	missing  int             // tokens; guarded by Throttle.mu
	gone     <-chan struct{} // closed if the waiter has given up
	admitted chan struct{}
}

// Delay returns the longest time for which a queued goroutine has been waiting, or 0 if there is none.
// Rejected requests do not count.
func (t *Throttle) Delay() time.Duration {
	if w := t.oldest.Load(); w != nil {
		return time.Since(w.since)
	}
	return 0
}

// OnQueuedInput sets a function that is called for each socket read that had to wait. Input costs CPU time even if it
// never becomes a request. The principal is empty before a connection's first request.
func (t *Throttle) OnQueuedInput(count func(principal string, tokens int)) {
	t.countInput.Store(&count)
}

// Expect makes the further input of the request's connection wait in a lane. It has to be queued before it is
// parsed, but is probably of the same principal and kind.
//
// An HTTP/2 connection that has been expected to carry renewals stays in a lane of renewals. Otherwise one read or poll
// on a session's connection would put its next renewal behind a crowd. Each request also waits in its own lane.
func Expect(r *http.Request, lane Lane) {
	if e := exchangeFrom(r.Context()); e != nil {
		if c := findThrottled(e.conn.socket); c != nil {
			if previous := c.lane.Load(); previous != nil && previous.Renewals && r.ProtoMajor > 1 {
				lane.Renewals = true
			}
			c.lane.Store(&lane)
		}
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
	if !lane.rejections {
		t.oldest.CompareAndSwap(nil, w)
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
		w := queue[0]
		select {
		case <-w.gone:
			w.missing = 0
		default:
			w.missing--
			issued++
		}
		if w.missing == 0 {
			close(w.admitted)
			queue = queue[1:]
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
	var oldest *waiter
	for lane, queue := range t.waiters {
		if !lane.rejections && (oldest == nil || queue[0].since.Before(oldest.since)) {
			oldest = queue[0]
		}
	}
	t.oldest.Store(oldest)
	return issued
}

// awaitRound blocks until the next refill, and returns the number of reads that it allows.
func (t *Throttle) awaitRound() int {
	t.mu.Lock()
	t.startRefillLocked()
	if t.nextRound == nil {
		t.nextRound = make(chan struct{})
	}
	round, tokens := t.nextRound, readsPerRound-t.withheld
	t.mu.Unlock()
	<-round
	return tokens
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
		if t.nextRound != nil {
			close(t.nextRound)
			t.nextRound = nil
		}
		active = t.taken > 0
		t.taken, t.refilling = n, active
		t.mu.Unlock()
	}
}
