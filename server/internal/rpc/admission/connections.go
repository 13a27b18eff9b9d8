package admission

import (
	"log/slog"
	"math"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// reservedFiles is the number of file descriptors set aside for storage, the peer port and the
	// admin port. Without them a node could neither write a snapshot nor dial its peers (HF-10.6).
	reservedFiles = 512
	// minIdleTime protects connections that are merely between two requests from being closed.
	minIdleTime = time.Second
	// idleSampleSize is the number of connections examined to find the one idle for longest.
	idleSampleSize = 100
	warnInterval   = 10 * time.Second
)

// MaxClientConnections returns the number of client connections that the current RLIMIT_NOFILE
// allows. An operator can raise that limit while the node is running.
func MaxClientConnections() int64 {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return math.MaxInt32
	}
	files := int64(min(limit.Cur, math.MaxInt32))
	return max(files-reservedFiles, files/2)
}

type connectionCounters struct {
	open                                  atomic.Int64
	attempts, rejected, handshakeFailures atomic.Uint64
}

// ConnectionStats describes the connections that are charged to a Budget.
type ConnectionStats struct {
	Open              int64
	Attempts          uint64 // total accepted from the kernel, including the failures below
	Rejected          uint64 // total closed immediately because of the ConnectionLimit
	HandshakeFailures uint64 // total that sent data but did not complete a TLS handshake
}

// ConnectionStats returns the current counters.
func (b *Budget) ConnectionStats() ConnectionStats {
	c := &b.connections
	return ConnectionStats{c.open.Load(), c.attempts.Load(), c.rejected.Load(), c.handshakeFailures.Load()}
}

// ConnectionLimit bounds the connections of one port by count and by memory.
//
// At the limit, a new connection replaces an idle one, so a client that leaks connections cannot
// lock others out. If none is idle, the new connection is closed. Its client can then fail over
// immediately instead of timing out in the listen backlog.
type ConnectionLimit struct {
	port        string
	maxConns    func() int64
	budget      *Budget
	logger      *slog.Logger
	lastWarning time.Time // used only by the accepting goroutine

	mu        sync.Mutex
	idleSince map[net.Conn]time.Time // all open connections; the zero time means active
}

// NewConnectionLimit returns a limit of maxConns() connections, which are also charged to budget.
// port names the port in log messages. A budget can have only one ConnectionLimit.
func NewConnectionLimit(port string, maxConns func() int64, budget *Budget, logger *slog.Logger) *ConnectionLimit {
	l := &ConnectionLimit{port: port, maxConns: maxConns, budget: budget, logger: logger, idleSince: map[net.Conn]time.Time{}}
	budget.closeIdle, budget.maxConnections = l.closeIdle, maxConns
	return l
}

// Install applies the limit to a server that has not started yet, and returns the listener that it
// must serve. server.HTTP2 must not be nil. For TLS, pass a TLS listener on top of Throttle.Listener.
func (l *ConnectionLimit) Install(server *http.Server, listener net.Listener) net.Listener {
	server.ConnState = l.onConnState
	server.Handler = withExchange(server.Handler)
	server.DisableGeneralOptionsHandler = true // it would bypass withExchange
	server.Protocols.SetUnencryptedHTTP2(true) // see conn
	server.HTTP2.MaxConcurrentStreams = l.budget.maxStreamsPerConnection()
	server.HTTP2.MaxReadFrameSize = maxFrameBytes
	return meteredListener{listener, l.budget}
}

func (l *ConnectionLimit) onConnState(conn net.Conn, state http.ConnState) {
	if state != http.StateNew {
		l.setState(conn, state)
		return
	}
	l.budget.connections.attempts.Add(1)
	open, withinLimit := l.add(conn)
	if withinLimit {
		return
	}
	if !l.closeIdle() {
		l.budget.connections.rejected.Add(1)
		l.setState(conn, http.StateClosed)
		abort(conn)
	}
	if time.Since(l.lastWarning) >= warnInterval {
		l.lastWarning = time.Now()
		l.logger.Warn("connection limit reached; closing connections",
			"port", l.port, "open", open, "max_connections", l.maxConns(),
			"hint", "for the client port, raise the open file limit (ulimit -n, LimitNOFILE) "+
				"if max_connections is reached, and the memory limit otherwise")
	}
}

// add registers a new connection, even if it exceeds the limit.
func (l *ConnectionLimit) add(conn net.Conn) (open int, withinLimit bool) {
	maxConns := l.maxConns()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.idleSince[conn] = time.Now() // idle until the first request header is complete
	return len(l.idleSince), l.budget.addConnections(+1) && int64(len(l.idleSince)) <= maxConns
}

// closeIdle closes the longest-idle connection in a random sample and reports whether it found one.
func (l *ConnectionLimit) closeIdle() bool {
	var idle net.Conn
	oldest, sampled := time.Now().Add(-minIdleTime), 0
	l.mu.Lock()
	for conn, since := range l.idleSince {
		if !since.IsZero() && since.Before(oldest) {
			idle, oldest = conn, since
		}
		sampled++
		if sampled == idleSampleSize {
			break
		}
	}
	if idle == nil {
		l.mu.Unlock()
		return false
	}
	l.removeLocked(idle)
	l.mu.Unlock()
	abort(idle)
	return true
}

func (l *ConnectionLimit) setState(conn net.Conn, state http.ConnState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch _, open := l.idleSince[conn]; {
	case !open: // The limit has already closed and removed this connection.
	case state == http.StateClosed:
		l.removeLocked(conn)
	case state == http.StateIdle:
		if c, ok := conn.(interface{ becameIdle() }); ok {
			c.becameIdle()
		}
		l.idleSince[conn] = time.Now()
	default:
		l.idleSince[conn] = time.Time{}
	}
}

func (l *ConnectionLimit) removeLocked(closed net.Conn) {
	delete(l.idleSince, closed)
	if c, ok := closed.(*conn); ok {
		c.release()
	}
	l.budget.addConnections(-1)
}
