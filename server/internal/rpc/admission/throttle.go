package admission

import (
	"crypto/tls"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
)

// readsPerRound is the number of socket reads admitted per round of the Go scheduler.
const readsPerRound = 32

// ThrottledListener wraps l so that a burst of requests is admitted 32 socket reads at a time.
//
// The Go scheduler has no priorities. If 10,000 requests arrive together, a Raft heartbeat queues
// behind 10,000 runnable goroutines, and the followers replace a leader that is merely busy. The
// throttle keeps the run queue short by blocking the excess goroutines.
//
// Put TLS on top of the throttle: tls.NewListener(ThrottledListener(l), config). If l itself yields
// a *tls.Conn, that connection is returned unthrottled, because net/http needs the concrete type
// to negotiate HTTP/2 and to set Request.TLS.
func ThrottledListener(l net.Listener) net.Listener {
	return throttledListener{l, &readThrottle{tokens: readsPerRound}}
}

type throttledListener struct {
	net.Listener
	throttle *readThrottle
}

func (l throttledListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if _, ok := conn.(*tls.Conn); ok {
		return conn, nil
	}
	return &throttledConn{Conn: conn, throttle: l.throttle}, nil
}

type throttledConn struct {
	net.Conn
	throttle *readThrottle
	onRead   func(n int) error // may be nil; an error fails the read
	closed   atomic.Bool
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
	c.throttle.wait()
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

// readThrottle is a FIFO token bucket that is refilled once per scheduler round instead of by a
// clock. Tokens are not returned, so a slow request does not delay others.
type readThrottle struct {
	mu        sync.Mutex
	tokens    int             // zero whenever waiters is not empty
	waiters   []chan struct{} // each is closed to admit one goroutine
	refilling bool            // whether refillLoop is running
}

// wait takes a token, blocking until one is available.
func (t *readThrottle) wait() {
	t.mu.Lock()
	if !t.refilling {
		t.refilling = true
		go t.refillLoop()
	}
	if t.tokens > 0 {
		t.tokens--
		t.mu.Unlock()
		return
	}
	admitted := make(chan struct{})
	t.waiters = append(t.waiters, admitted)
	t.mu.Unlock()
	<-admitted
}

// refillLoop yields to the other runnable goroutines and then refills the bucket. It exits after a
// round in which no token was taken.
func (t *readThrottle) refillLoop() {
	for active := true; active; {
		runtime.Gosched()
		t.mu.Lock()
		n := min(len(t.waiters), readsPerRound)
		for _, admitted := range t.waiters[:n] {
			close(admitted)
		}
		t.waiters = t.waiters[n:]
		active = t.tokens < readsPerRound
		t.tokens = readsPerRound - n
		t.refilling = active
		t.mu.Unlock()
	}
}
