package serve

import (
	"log/slog"
	"math"
	"net"
	"net/http"
	"sync/atomic"
	"syscall"
	"time"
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

// connectionLimit closes the connections that are too many as soon as they are accepted, so that their callers try another
// node at once. In the queue of the listener they would wait until their time is over.
type connectionLimit struct {
	port string
	most func() int64
	log  *slog.Logger

	open   atomic.Int64
	warned time.Time // for the goroutine that accepts
}

// count is the ConnState of an HTTP server.
func (l *connectionLimit) count(c net.Conn, state http.ConnState) {
	if state == http.StateClosed {
		l.open.Add(-1)
	}
	if state != http.StateNew {
		return
	}
	if most := l.most(); l.open.Add(1) > most {
		_ = c.Close()
		if time.Since(l.warned) >= warnEvery {
			l.warned = time.Now()
			l.log.Warn("new connections are closed: there are too many", "port", l.port, "most", most,
				"hint", "for clients, raise the limit of open files (ulimit -n, LimitNOFILE)")
		}
	}
}
