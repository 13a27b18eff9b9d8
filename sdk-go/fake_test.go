package holdfast

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
)

// fakeCluster is an in-memory server with fault injection. All its hosts share one simplified lock
// table: flat names, modes S and X, and a FIFO queue. It serves over net.Pipe, so it works in a
// synctest bubble.
type fakeCluster struct {
	holdfastv1connect.UnimplementedLockServiceHandler
	holdfastv1connect.UnimplementedSessionServiceHandler

	t     *testing.T
	start time.Time

	mu               sync.Mutex
	clusterID        string
	epoch            uint32
	leader           string // reported in every response
	index            uint64
	lastGrant        int64
	lastSess         uint64
	sessions         map[uint64]*fakeSession
	nonces           map[string]*v1.OpenSessionResponse
	grants           map[int64]*fakeGrant
	queue            []*fakeWait
	changed          chan struct{} // closed and replaced at every change
	stopped          chan struct{} // closed when the test is over
	breaks           chan struct{} // closed and replaced to break all streams
	endStream        chan struct{} // a send ends one event stream without an error
	calls            map[string]int
	executed         []*v1.ExecuteRequest
	opened           []*v1.OpenSessionRequest
	closed           []*v1.CloseSessionRequest
	implicitSessions map[string]uint64    // implicit sessions by their nonces
	acquired         []*v1.AcquireRequest // without a session
	released         []*v1.ReleaseRequest // without a session
	script           func(fakeCall) fault
	hosts            map[string]*pipeListener
	down             map[string]bool
	compacted        bool // the next resumed stream fails with COMPACTED
	dials            map[string]int
	watched          []*v1.WatchLocksResponse // initial events of every watch
	muted            bool                     // new streams stall after their first message
}

// fakeCall identifies an RPC that has reached a host.
type fakeCall struct {
	host, method string
	n            int // 1 for the first call of this method, 2 for the second, and so on
}

// fault describes how to disrupt a call. The zero value serves it normally.
type fault struct {
	err             error // return this error without executing the call
	dropResponse    bool  // execute the call, then break the connection
	hang            bool  // neither execute nor respond
	requestDelay    time.Duration
	responseDelay   time.Duration
	onResponse      func()        // runs after responseDelay, with fakeCluster.mu held
	disconnectAfter time.Duration // break the connection if the call takes this long
}

type fakeSession struct {
	ttl         time.Duration
	deadline    int64
	ended       v1.EndReason
	results     map[uint64]*v1.OperationResult
	evictedUpTo uint64 // requests up to this ID without a result are stale
	waits       map[uint64]*fakeWait
	events      []*v1.EventsResponse
}

type fakeGrant struct {
	session         uint64
	owner           string
	claims          []*v1.Claim
	token           int64
	depth           uint32
	lease           time.Duration
	leaseDeadline   int64
	maxHoldDeadline int64
	metadata        string
}

type fakeWait struct {
	session  uint64
	request  uint64
	acquire  *v1.AcquireRequest
	convert  *v1.ConvertRequest
	deadline int64
}

func newFakeCluster(t *testing.T) *fakeCluster {
	return &fakeCluster{t: t, start: time.Now(), clusterID: "c1", epoch: 1, lastGrant: 1 << 48,
		sessions: make(map[uint64]*fakeSession), nonces: make(map[string]*v1.OpenSessionResponse),
		grants: make(map[int64]*fakeGrant), changed: make(chan struct{}), endStream: make(chan struct{}),
		breaks: make(chan struct{}), stopped: make(chan struct{}), calls: make(map[string]int),
		implicitSessions: make(map[string]uint64), hosts: make(map[string]*pipeListener), down: make(map[string]bool), dials: make(map[string]int)}
}

// fakeClock follows the virtual time of the synctest bubble.
type fakeClock struct{ start time.Time }

func (c fakeClock) Now() time.Duration { return time.Since(c.start) + time.Hour }

func withClock(clk clock.Clock) Option { return func(c *config) { c.clock = clk } }

// client starts the hosts (default: "n1") and returns a client that tries them in reverse order.
func (f *fakeCluster) client(hosts []string, opts ...Option) *Client {
	f.t.Helper()
	if len(hosts) == 0 {
		hosts = []string{"n1"}
	}
	for _, h := range hosts {
		f.serve(h)
		opts = append([]Option{Endpoints("http://" + h)}, opts...)
	}
	opts = append([]Option{WithTransport(f.transport), withClock(fakeClock{f.start}), WithLogger(slog.New(slog.DiscardHandler))}, opts...)
	c, err := New(opts...)
	if err != nil {
		f.t.Fatal(err)
	}
	return c
}

// serve starts a host.
func (f *fakeCluster) serve(host string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.hosts[host] != nil {
		return
	}
	mux := http.NewServeMux()
	mux.Handle(holdfastv1connect.NewLockServiceHandler(f))
	mux.Handle(holdfastv1connect.NewSessionServiceHandler(f))
	l := &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.serveWithFaults(host, mux, w, r)
	})}
	f.hosts[host] = l
	go func() { _ = srv.Serve(l) }()
	f.t.Cleanup(func() { _ = srv.Close() })
}

// stop closes the clients and stops all hosts. It must be called inside the synctest bubble.
func (f *fakeCluster) stop(c ...*Client) {
	for _, one := range c {
		if err := one.Close(context.Background(), ReleaseLocks()); err != nil {
			f.t.Errorf("close: %v", err)
		}
	}
	close(f.stopped)
	f.mu.Lock()
	defer f.mu.Unlock()
	close(f.breaks)
	f.breaks = make(chan struct{})
	for _, l := range f.hosts {
		_ = l.Close()
	}
}

func (f *fakeCluster) transport() http.RoundTripper {
	return &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			host, _, _ := strings.Cut(addr, ":")
			f.mu.Lock()
			f.dials[host]++
			l, down := f.hosts[host], f.down[host]
			f.mu.Unlock()
			if l == nil || down {
				return nil, fmt.Errorf("dial %s: connection refused", host)
			}
			ours, theirs := net.Pipe()
			select {
			case l.conns <- theirs:
				return ours, nil
			case <-l.closed:
				return nil, errors.New("connection refused")
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}}
}

type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error   { l.once.Do(func() { close(l.closed) }); return nil }
func (l *pipeListener) Addr() net.Addr { return &net.UnixAddr{Name: "pipe"} }

// serveWithFaults serves one call with the fault that the script chooses.
func (f *fakeCluster) serveWithFaults(host string, mux http.Handler, w http.ResponseWriter, r *http.Request) {
	method := r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:]
	f.mu.Lock()
	f.calls[method]++
	c := fakeCall{host: host, method: method, n: f.calls[method]}
	var ft fault
	if f.script != nil {
		ft = f.script(c)
	}
	f.mu.Unlock()
	f.delay(ft.requestDelay)
	switch {
	case ft.hang:
		select {
		case <-r.Context().Done():
		case <-f.stopped:
		}
		panic(http.ErrAbortHandler)
	case ft.err != nil:
		_, _ = io.Copy(io.Discard, r.Body) // otherwise the client may see a write error instead
		_ = connect.NewErrorWriter().Write(w, r, ft.err)
		return
	case !ft.dropResponse && ft.responseDelay == 0 && ft.disconnectAfter == 0:
		mux.ServeHTTP(w, r)
		return
	}
	ctx := context.WithoutCancel(r.Context())
	if ft.disconnectAfter > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, ft.disconnectAfter)
		defer cancel()
	}
	rec := httptest.NewRecorder()
	rec.Body = new(bytes.Buffer)
	mux.ServeHTTP(rec, r.WithContext(ctx))
	if ft.dropResponse || ctx.Err() != nil {
		panic(http.ErrAbortHandler)
	}
	f.delay(ft.responseDelay)
	if ft.onResponse != nil {
		f.mu.Lock()
		ft.onResponse()
		f.mu.Unlock()
	}
	for k, v := range rec.Header() {
		w.Header()[k] = v
	}
	w.WriteHeader(rec.Code)
	_, _ = w.Write(rec.Body.Bytes())
}

// delay sleeps, at most until the test is over.
func (f *fakeCluster) delay(d time.Duration) {
	select {
	case <-time.After(d):
	case <-f.stopped:
	}
}

func (f *fakeCluster) now() int64 { return 1_000_000 + time.Since(f.start).Milliseconds() }
func (f *fakeCluster) ref() *v1.ClusterRef {
	return &v1.ClusterRef{ClusterId: f.clusterID, Epoch: f.epoch, Leader: f.leader}
}

func (f *fakeCluster) advance() *v1.Stamp {
	f.index++
	close(f.changed)
	f.changed = make(chan struct{})
	f.expire()
	return f.stamp()
}

func (f *fakeCluster) stamp() *v1.Stamp { return &v1.Stamp{Index: f.index, TimeMs: f.now()} }

// expire ends the sessions and grants whose deadlines have passed.
func (f *fakeCluster) expire() {
	for id, s := range f.sessions {
		if s.ended == 0 && s.deadline <= f.now() {
			f.endSession(id, v1.EndReason_END_REASON_SESSION_EXPIRED)
		}
	}
	for id, g := range f.grants {
		if g.leaseDeadline > 0 && g.leaseDeadline <= f.now() {
			f.endGrant(id, v1.EndReason_END_REASON_LEASE_EXPIRED, "")
		}
		if g.maxHoldDeadline > 0 && g.maxHoldDeadline <= f.now() {
			f.endGrant(id, v1.EndReason_END_REASON_MAX_HOLD_REACHED, "")
		}
	}
}

func (f *fakeCluster) endSession(id uint64, reason v1.EndReason) {
	s := f.sessions[id]
	if s == nil || s.ended != 0 {
		return
	}
	s.ended = reason
	var rest []*fakeWait
	for _, w := range f.queue {
		if w.session != id {
			rest = append(rest, w)
		}
	}
	f.queue = rest
	for gid, g := range f.grants {
		if g.session == id {
			delete(f.grants, gid)
		}
	}
	f.emit(id, &v1.EventsResponse{Kind: v1.SessionEventKind_SESSION_EVENT_KIND_ENDED, Ended: reason})
	f.grantNext()
}

func (f *fakeCluster) endGrant(id int64, reason v1.EndReason, detail string) {
	g := f.grants[id]
	if g == nil {
		return
	}
	delete(f.grants, id)
	f.emit(g.session, &v1.EventsResponse{Kind: v1.SessionEventKind_SESSION_EVENT_KIND_LOST,
		Grant: &v1.Grant{Id: id, Token: g.token}, Ended: reason, Detail: detail})
	f.grantNext()
}

func (f *fakeCluster) emit(session uint64, e *v1.EventsResponse) {
	s := f.sessions[session]
	e.Stamp, e.Cluster = f.stamp(), f.ref()
	e.Cursor = strconv.Itoa(len(s.events) + 1)
	s.events = append(s.events, e)
}

func (f *fakeCluster) OpenSession(_ context.Context, r *v1.OpenSessionRequest) (*v1.OpenSessionResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	stamp := f.advance()
	f.opened = append(f.opened, proto.CloneOf(r))
	if old := f.nonces[r.GetNonce()]; old != nil {
		return old, nil
	}
	f.lastSess++
	s := &fakeSession{ttl: r.GetTtl().AsDuration(), results: make(map[uint64]*v1.OperationResult),
		waits: make(map[uint64]*fakeWait)}
	s.deadline = f.now() + s.ttl.Milliseconds()
	f.sessions[f.lastSess] = s
	out := &v1.OpenSessionResponse{SessionId: f.lastSess, Ttl: r.GetTtl(), Stamp: stamp,
		Deadlines: &v1.Deadlines{SessionMs: s.deadline}, Cluster: f.ref()}
	f.nonces[r.GetNonce()] = out
	return out, nil
}

// touchSession renews and returns a session, or fails if it is not live.
func (f *fakeCluster) touchSession(id uint64) (*fakeSession, error) {
	s := f.sessions[id]
	if s == nil {
		return nil, wireError(connect.CodeNotFound, &v1.Error{Message: "session is not known",
			Reason: v1.ErrorReason_ERROR_REASON_SESSION_NOT_FOUND})
	}
	if s.ended != 0 {
		return nil, wireError(connect.CodeFailedPrecondition, &v1.Error{Ended: s.ended,
			Reason: v1.ErrorReason_ERROR_REASON_SESSION_EXPIRED, Message: "session has ended"})
	}
	s.deadline = f.now() + s.ttl.Milliseconds()
	return s, nil
}

func (f *fakeCluster) RenewSession(_ context.Context, r *v1.RenewSessionRequest) (*v1.RenewSessionResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	stamp := f.advance()
	s, err := f.touchSession(r.GetSessionId())
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(s.results, func(id uint64, _ *v1.OperationResult) bool { return id <= r.GetAcked() })
	return &v1.RenewSessionResponse{Stamp: stamp, Cluster: f.ref(),
		Deadlines: &v1.Deadlines{SessionMs: s.deadline}}, nil
}

func (f *fakeCluster) CloseSession(_ context.Context, r *v1.CloseSessionRequest) (*v1.CloseSessionResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	stamp := f.advance()
	f.closed = append(f.closed, r)
	if _, err := f.touchSession(r.GetSessionId()); err != nil {
		return nil, err
	}
	f.endSession(r.GetSessionId(), v1.EndReason_END_REASON_CLOSED)
	return &v1.CloseSessionResponse{Stamp: stamp, Cluster: f.ref()}, nil
}

func (f *fakeCluster) Events(ctx context.Context, r *v1.EventsRequest, out *connect.ServerStream[v1.EventsResponse]) error {
	f.mu.Lock()
	s := f.sessions[r.GetSessionId()]
	next := 0
	if s != nil {
		next = len(s.events)
	}
	if r.GetCursor() != "" {
		next, _ = strconv.Atoi(r.GetCursor())
		if f.compacted {
			f.compacted = false
			f.mu.Unlock()
			return wireError(connect.CodeOutOfRange, &v1.Error{Message: "events are gone",
				Reason: v1.ErrorReason_ERROR_REASON_COMPACTED})
		}
	}
	state := &v1.EventsResponse{Kind: v1.SessionEventKind_SESSION_EVENT_KIND_STATE,
		Stamp: f.stamp(), Cluster: f.ref(), Cursor: strconv.Itoa(next)}
	breaks, muted := f.breaks, f.muted
	f.mu.Unlock()
	if err := out.Send(state); err != nil {
		return err
	}
	if muted {
		select {
		case <-ctx.Done():
		case <-f.stopped:
		}
		return ctx.Err()
	}
	for {
		f.mu.Lock()
		var send []*v1.EventsResponse
		if s != nil {
			send = s.events[min(next, len(s.events)):]
			next = len(s.events)
		}
		changed := f.changed
		f.mu.Unlock()
		for _, e := range send {
			if err := out.Send(e); err != nil {
				return err
			}
		}
		select {
		case <-changed:
		case <-time.After(10 * time.Second):
			if err := out.Send(state); err != nil {
				return err
			}
		case <-f.endStream:
			return nil
		case <-breaks:
			return connect.NewError(connect.CodeUnavailable, errors.New("stream broken"))
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
