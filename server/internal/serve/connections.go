package serve

import (
	"log/slog"
	"math"
	"net"
	"net/http"
	"sync"
	"syscall"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/rpc"
)

// A node that cannot open a file for its snapshot stops, and one that cannot dial its peers does not lead. So callers
// do not get all that it may open (HF-10.6).
const (
	filesKept        = 512 // for the disk, the peer port and the admin port
	adminConnections = 128
	warnEvery        = 10 * time.Second
)

// clientConnections is how many of them a node takes. The limit may be raised while it runs.
func clientConnections() int64 {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return math.MaxInt32
	}
	files := int64(min(limit.Cur, math.MaxInt32))
	return max(files-filesKept, files/2)
}

// connectionLimit bounds the connections of a port, by files and by memory. For one too many it closes one that has been idle
// for long, so that a program that forgets its connections keeps nobody out. If none is idle it closes the new one, whose caller
// tries another node at once. In the queue of the listener it would wait until its time is over.
type connectionLimit struct {
	port   string
	most   func() int64
	budget *rpc.Budget
	log    *slog.Logger
	warned time.Time // for the goroutine that accepts

	mu        sync.Mutex
	idleSince map[net.Conn]time.Time // of all that are open; zero if it is in use
}

const (
	idleLeast  = time.Second // for less, a connection is only between two calls
	idleSample = 100         // connections among which the one is looked for that has been idle for longest
)

func newConnectionLimit(port string, most func() int64, budget *rpc.Budget, log *slog.Logger) *connectionLimit {
	l := &connectionLimit{port: port, most: most, budget: budget, log: log, idleSince: map[net.Conn]time.Time{}}
	budget.CloseIdle = l.closeIdle
	return l
}

// count is the ConnState of an HTTP server.
func (l *connectionLimit) count(c net.Conn, state http.ConnState) {
	if state != http.StateNew {
		l.note(c, state)
		return
	}
	open, fits := l.admit(c)
	if fits {
		return
	}
	if !l.closeIdle() {
		l.note(c, http.StateClosed)
		_ = c.Close()
	}
	if time.Since(l.warned) >= warnEvery {
		l.warned = time.Now()
		l.log.Warn("connections are closed: there are too many", "port", l.port, "open", open, "most_by_files", l.most(),
			"hint", "for clients, raise the limit of open files (ulimit -n, LimitNOFILE) if it is reached, or else that of memory")
	}
}

// admit counts a new connection.
func (l *connectionLimit) admit(c net.Conn) (open int, fits bool) {
	most := l.most()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.idleSince[c] = time.Time{}
	return len(l.idleSince), l.budget.Connections(+1) && int64(len(l.idleSince)) <= most
}

// closeIdle tells whether there was a connection to close.
func (l *connectionLimit) closeIdle() bool {
	var idle net.Conn
	oldest, looked := time.Now().Add(-idleLeast), 0
	l.mu.Lock()
	for c, since := range l.idleSince {
		if !since.IsZero() && since.Before(oldest) {
			idle, oldest = c, since
		}
		if looked++; looked == idleSample {
			break
		}
	}
	if idle == nil {
		l.mu.Unlock()
		return false
	}
	l.forget(idle)
	l.mu.Unlock()
	_ = idle.Close()
	return true
}

func (l *connectionLimit) note(c net.Conn, state http.ConnState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch _, open := l.idleSince[c]; {
	case !open: // it was one too many
	case state == http.StateClosed:
		l.forget(c)
	case state == http.StateIdle:
		l.idleSince[c] = time.Now()
	default:
		l.idleSince[c] = time.Time{}
	}
}

func (l *connectionLimit) forget(c net.Conn) {
	delete(l.idleSince, c)
	l.budget.Connections(-1)
}
