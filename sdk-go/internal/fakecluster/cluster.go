// Package fakecluster is an in-memory server with fault injection, for the tests of the API and of the session.
package fakecluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// Cluster is a set of hosts that share one simplified lock table: flat names, modes S and X, and a FIFO
// queue. It serves over net.Pipe, so it works in a synctest bubble. Mu guards the fields below it.
type Cluster struct {
	holdfastv1connect.UnimplementedLockServiceHandler
	holdfastv1connect.UnimplementedSessionServiceHandler
	holdfastv1connect.UnimplementedClusterServiceHandler

	t     *testing.T
	start time.Time

	Mu               sync.Mutex
	ClusterID        string
	Epoch            uint32
	Leader           string // reported in every response
	Term             uint64 // reported in every response; see Elect
	index            uint64
	LastGrant        int64
	lastSess         uint64
	Sessions         map[uint64]*fakeSession
	nonces           map[string]*v1.OpenSessionResponse
	Grants           map[int64]*fakeGrant
	queue            []*fakeWait
	changed          chan struct{} // closed and replaced at every change
	stopped          chan struct{} // closed when the test is over
	breaks           chan struct{} // closed and replaced to break all streams
	EndStream        chan struct{} // a send ends one event stream without an error
	Calls            map[string]int
	executed         []*v1.ExecuteRequest
	Opened           []*v1.OpenSessionRequest
	Closed           []*v1.CloseSessionRequest
	implicitSessions map[string]uint64    // implicit sessions by their nonces
	Acquired         []*v1.AcquireRequest // without a session
	released         []*v1.ReleaseRequest // without a session
	Script           func(Call) Fault
	Hosts            map[string]*pipeListener
	Down             map[string]bool
	Compacted        bool // the next resumed stream fails with COMPACTED
	Dials            map[string]int
	Watched          []*v1.WatchLocksResponse // initial events of every watch
	Muted            bool                     // new streams stall after their first message
	NeverMarks       bool                     // like a server without cached locks
}

// Call identifies an RPC that has reached a host.
type Call struct {
	Host, Method string
	N            int // 1 for the first call of this method, 2 for the second, and so on
}

// Fault describes how to disrupt a call. The zero value serves it normally.
type Fault struct {
	Err             error // return this error without executing the call
	DropResponse    bool  // execute the call, then break the connection
	Hang            bool  // neither execute nor respond
	RequestDelay    time.Duration
	ResponseDelay   time.Duration
	OnResponse      func()        // runs after responseDelay, with Cluster.Mu held
	DisconnectAfter time.Duration // break the connection if the call takes this long
	Body            []byte        // execute the call, then respond with these bytes
}

type fakeSession struct {
	ttl         time.Duration
	deadline    int64
	ended       v1.EndReason
	results     map[uint64]*v1.OperationResult
	evictedUpTo uint64 // requests up to this ID without a result are stale
	waits       map[uint64]*fakeWait
	Events      []*v1.EventsResponse
}

type fakeGrant struct {
	session         uint64
	owner           string
	claims          []*v1.Claim
	token           int64
	Depth           uint32
	lease           time.Duration
	leaseDeadline   int64
	maxHoldDeadline int64
	metadata        string
	cached          bool
	notice          *v1.ReleaseNotice
}

type fakeWait struct {
	session  uint64
	request  uint64
	acquire  *v1.AcquireRequest
	convert  *v1.ConvertRequest
	deadline int64 // 0 until it is queued
}

// New returns a cluster without hosts.
func New(t *testing.T) *Cluster {
	return &Cluster{t: t, start: time.Now(), ClusterID: "c1", Epoch: 1, LastGrant: 1 << 48,
		Sessions: make(map[uint64]*fakeSession), nonces: make(map[string]*v1.OpenSessionResponse),
		Grants: make(map[int64]*fakeGrant), changed: make(chan struct{}), EndStream: make(chan struct{}),
		breaks: make(chan struct{}), stopped: make(chan struct{}), Calls: make(map[string]int),
		implicitSessions: make(map[string]uint64), Hosts: make(map[string]*pipeListener), Down: make(map[string]bool), Dials: make(map[string]int)}
}

// Clock follows the virtual time of the synctest bubble.
type Clock struct{ Start time.Time }

func (c Clock) Now() time.Duration { return time.Since(c.Start) + time.Hour }

// Clock returns a clock that reads one hour when the cluster is created.
func (f *Cluster) Clock() Clock { return Clock{f.start} }

// Serve starts a host.
func (f *Cluster) Serve(host string) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	if f.Hosts[host] != nil {
		return
	}
	mux := http.NewServeMux()
	services := connect.NewServer()
	holdfastv1connect.RegisterLockServiceHandler(services, f)
	holdfastv1connect.RegisterSessionServiceHandler(services, f)
	holdfastv1connect.RegisterClusterServiceHandler(services, f)
	connecthttp.Mount(mux, services)
	l := &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.serveWithFaults(host, mux, w, r)
	})}
	f.Hosts[host] = l
	go func() { _ = srv.Serve(l) }()
	f.t.Cleanup(func() { _ = srv.Close() })
}

// Stop stops all hosts. It must be called inside the synctest bubble.
func (f *Cluster) Stop() {
	close(f.stopped)
	f.Mu.Lock()
	defer f.Mu.Unlock()
	close(f.breaks)
	f.breaks = make(chan struct{})
	for _, l := range f.Hosts {
		_ = l.Close()
	}
}

// Transport returns a new RoundTripper that reaches the hosts.
func (f *Cluster) Transport() http.RoundTripper {
	return &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			host, _, _ := strings.Cut(addr, ":")
			f.Mu.Lock()
			f.Dials[host]++
			l, down := f.Hosts[host], f.Down[host]
			f.Mu.Unlock()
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
func (f *Cluster) serveWithFaults(host string, mux http.Handler, w http.ResponseWriter, r *http.Request) {
	method := r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:]
	f.Mu.Lock()
	f.Calls[method]++
	c := Call{Host: host, Method: method, N: f.Calls[method]}
	var ft Fault
	if f.Script != nil {
		ft = f.Script(c)
	}
	f.Mu.Unlock()
	f.delay(ft.RequestDelay)
	switch {
	case ft.Hang:
		select {
		case <-r.Context().Done():
		case <-f.stopped:
		}
		panic(http.ErrAbortHandler)
	case ft.Err != nil:
		_, _ = io.Copy(io.Discard, r.Body) // otherwise the client may see a write error instead
		_ = connecthttp.NewErrorWriter().Write(w, r, ft.Err)
		return
	case !ft.DropResponse && ft.ResponseDelay == 0 && ft.DisconnectAfter == 0 && ft.Body == nil:
		mux.ServeHTTP(w, r)
		return
	}
	ctx := context.WithoutCancel(r.Context())
	if ft.DisconnectAfter > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, ft.DisconnectAfter)
		defer cancel()
	}
	rec := httptest.NewRecorder()
	rec.Body = new(bytes.Buffer)
	mux.ServeHTTP(rec, r.WithContext(ctx))
	if ft.DropResponse || ctx.Err() != nil {
		panic(http.ErrAbortHandler)
	}
	f.delay(ft.ResponseDelay)
	if ft.OnResponse != nil {
		f.Mu.Lock()
		ft.OnResponse()
		f.Mu.Unlock()
	}
	if ft.Body != nil {
		rec.Body = bytes.NewBuffer(ft.Body)
		rec.Header().Del("Content-Length")
	}
	for k, v := range rec.Header() {
		w.Header()[k] = v
	}
	w.WriteHeader(rec.Code)
	_, _ = w.Write(rec.Body.Bytes())
}

// delay sleeps, at most until the test is over.
func (f *Cluster) delay(d time.Duration) {
	select {
	case <-time.After(d):
	case <-f.stopped:
	}
}

func (f *Cluster) now() int64 { return 1_000_000 + time.Since(f.start).Milliseconds() }
func (f *Cluster) ref() *v1.ClusterRef {
	return &v1.ClusterRef{ClusterId: f.ClusterID, Epoch: f.Epoch, Leader: f.Leader, Term: f.Term}
}

func (f *Cluster) Advance() *v1.Stamp {
	f.index++
	close(f.changed)
	f.changed = make(chan struct{})
	f.expire()
	return f.stamp()
}

func (f *Cluster) stamp() *v1.Stamp { return &v1.Stamp{Index: f.index, TimeMs: f.now()} }

// expire ends the sessions and grants whose deadlines have passed.
func (f *Cluster) expire() {
	for id, s := range f.Sessions {
		if s.ended == 0 && s.deadline <= f.now() {
			f.endSession(id, v1.EndReason_END_REASON_SESSION_EXPIRED)
		}
	}
	for id, g := range f.Grants {
		if g.leaseDeadline > 0 && g.leaseDeadline <= f.now() {
			f.EndGrant(id, v1.EndReason_END_REASON_LEASE_EXPIRED, "")
		}
		if g.maxHoldDeadline > 0 && g.maxHoldDeadline <= f.now() {
			f.EndGrant(id, v1.EndReason_END_REASON_MAX_HOLD_REACHED, "")
		}
	}
}

func (f *Cluster) endSession(id uint64, reason v1.EndReason) {
	s := f.Sessions[id]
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
	for gid, g := range f.Grants {
		if g.session == id {
			delete(f.Grants, gid)
		}
	}
	f.emit(id, &v1.EventsResponse{Kind: v1.SessionEventKind_SESSION_EVENT_KIND_ENDED, Ended: reason})
	f.grantNext()
}

func (f *Cluster) EndGrant(id int64, reason v1.EndReason, detail string) {
	g := f.Grants[id]
	if g == nil {
		return
	}
	delete(f.Grants, id)
	f.emit(g.session, &v1.EventsResponse{Kind: v1.SessionEventKind_SESSION_EVENT_KIND_LOST,
		Grant: &v1.Grant{Id: id, Token: g.token}, Ended: reason, Detail: detail})
	f.grantNext()
}

func (f *Cluster) emit(session uint64, e *v1.EventsResponse) {
	s := f.Sessions[session]
	e.Stamp, e.Cluster = f.stamp(), f.ref()
	e.Cursor = strconv.Itoa(len(s.Events) + 1)
	s.Events = append(s.Events, e)
}

func (f *Cluster) OpenSession(_ context.Context, r *v1.OpenSessionRequest) (*v1.OpenSessionResponse, error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	stamp := f.Advance()
	f.Opened = append(f.Opened, proto.CloneOf(r))
	if old := f.nonces[r.GetNonce()]; old != nil {
		return old, nil
	}
	f.lastSess++
	s := &fakeSession{ttl: r.GetTtl().AsDuration(), results: make(map[uint64]*v1.OperationResult),
		waits: make(map[uint64]*fakeWait)}
	s.deadline = f.now() + s.ttl.Milliseconds()
	f.Sessions[f.lastSess] = s
	out := &v1.OpenSessionResponse{SessionId: f.lastSess, Ttl: r.GetTtl(), Stamp: stamp,
		Deadlines: &v1.Deadlines{SessionMs: s.deadline}, Cluster: f.ref()}
	f.nonces[r.GetNonce()] = out
	return out, nil
}

// touchSession renews and returns a session, or fails if it is not live.
func (f *Cluster) touchSession(id uint64) (*fakeSession, error) {
	s := f.Sessions[id]
	if s == nil {
		return nil, WireError(connect.CodeNotFound, &v1.Error{Message: "session is not known",
			Reason: v1.ErrorReason_ERROR_REASON_SESSION_NOT_FOUND})
	}
	if s.ended != 0 {
		return nil, WireError(connect.CodeFailedPrecondition, &v1.Error{Ended: s.ended,
			Reason: v1.ErrorReason_ERROR_REASON_SESSION_EXPIRED, Message: "session has ended"})
	}
	s.deadline = f.now() + s.ttl.Milliseconds()
	return s, nil
}

func (f *Cluster) RenewSession(_ context.Context, r *v1.RenewSessionRequest) (*v1.RenewSessionResponse, error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	stamp := f.Advance()
	s, err := f.touchSession(r.GetSessionId())
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(s.results, func(id uint64, _ *v1.OperationResult) bool { return id <= r.GetAcked() })
	return &v1.RenewSessionResponse{Stamp: stamp, Cluster: f.ref(),
		Deadlines: &v1.Deadlines{SessionMs: s.deadline}}, nil
}

func (f *Cluster) CloseSession(_ context.Context, r *v1.CloseSessionRequest) (*v1.CloseSessionResponse, error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	stamp := f.Advance()
	f.Closed = append(f.Closed, r)
	if _, err := f.touchSession(r.GetSessionId()); err != nil {
		return nil, err
	}
	f.endSession(r.GetSessionId(), v1.EndReason_END_REASON_CLOSED)
	return &v1.CloseSessionResponse{Stamp: stamp, Cluster: f.ref()}, nil
}

func (f *Cluster) Events(ctx context.Context, r *v1.EventsRequest, out holdfastv1connect.SessionServiceEventsServerStream) error {
	f.Mu.Lock()
	s := f.Sessions[r.GetSessionId()]
	next := 0
	if s != nil {
		next = len(s.Events)
	}
	if r.GetCursor() != "" {
		next, _ = strconv.Atoi(r.GetCursor())
		if f.Compacted {
			f.Compacted = false
			f.Mu.Unlock()
			return WireError(connect.CodeOutOfRange, &v1.Error{Message: "events are gone",
				Reason: v1.ErrorReason_ERROR_REASON_COMPACTED})
		}
	}
	state := &v1.EventsResponse{Kind: v1.SessionEventKind_SESSION_EVENT_KIND_STATE,
		Stamp: f.stamp(), Cluster: f.ref(), Cursor: strconv.Itoa(next)}
	breaks, muted := f.breaks, f.Muted
	f.Mu.Unlock()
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
		f.Mu.Lock()
		var send []*v1.EventsResponse
		if s != nil {
			send = s.Events[min(next, len(s.Events)):]
			next = len(s.Events)
		}
		changed := f.changed
		f.Mu.Unlock()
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
		case <-f.EndStream:
			return nil
		case <-breaks:
			return connect.NewError(connect.CodeUnavailable, "stream broken")
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
