package chaos

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-dev/holdfast/conformance/check"
	"github.com/holdfast-dev/holdfast/conformance/model"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// now is an instant of the machine's monotonic clock, which all processes of a run share.
func now() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &t); err != nil {
		panic(err) // Linux has it
	}
	return time.Duration(t.Nano())
}

// message is what a client process tells the harness. A call is told before it is sent, so that a client
// that is killed leaves nothing in the log of which nobody knows.
type message struct {
	ID       int // of the call within its client
	Attempts []check.Attempt
	Over     bool   // the call has returned; the attempts say what came of it
	Heard    *heard // an outcome that came by Events
	Trouble  string // something that must not be, as the client sees it
}

// heard is the outcome of a wait.
type heard struct {
	Session, Request uint64
	At               time.Duration
	Seen             check.Attempt // outcome and grant
}

// replies is what the network does with some of the answers to a client, in percent.
type replies struct{ lost, late, doubled int }

// recorder is the transport of a client: it tells the harness of each call, and lets some of them suffer.
type recorder struct {
	client string
	inner  http.RoundTripper

	shared *shared
}

// shared is what all connections of a client have in common.
type shared struct {
	mu    sync.Mutex
	out   *gob.Encoder
	calls int
	rules replies
}

func newShared(out io.Writer) *shared { return &shared{out: gob.NewEncoder(out)} }

func (s *shared) tell(m message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.out.Encode(m) // a harness that has gone takes its clients along
}

func (s *shared) next() (id int, rules replies) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls++
	return s.calls, s.rules
}

func (s *shared) suffer(rules replies) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rules = rules
}

func newRecorder(client string, s *shared) http.RoundTripper {
	return &recorder{client: client, shared: s, inner: &http.Transport{
		DialContext: (&net.Dialer{Timeout: time.Second}).DialContext, MaxIdleConnsPerHost: 16, IdleConnTimeout: 30 * time.Second,
	}}
}

var errReplyLost = errors.New("the reply was lost on its way")

// RoundTrip implements http.RoundTripper.
func (r *recorder) RoundTrip(req *http.Request) (*http.Response, error) {
	if strings.HasSuffix(req.URL.Path, "/Events") {
		return r.events(req)
	}
	kind, ok := procedures[req.URL.Path]
	if !ok {
		return r.inner.RoundTrip(req)
	}
	body, err := io.ReadAll(req.Body)
	if err != nil {
		return nil, err
	}
	_ = req.Body.Close()
	asked := kind.request()
	if err := proto.Unmarshal(body, asked); err != nil {
		return nil, err
	}
	commands := kind.commands(asked)
	id, rules := r.shared.next()
	m := message{ID: id, Attempts: make([]check.Attempt, len(commands))}
	for i, c := range commands {
		m.Attempts[i] = check.Attempt{Client: r.client, Call: now(), Command: c, WireOnly: true}
	}
	r.shared.tell(m)
	if rand.IntN(100) < rules.doubled {
		go r.again(req, body)
	}
	res, answer, err := r.send(req, body)
	m.Over = true
	for i := range m.Attempts {
		m.Attempts[i].Return = now()
	}
	if err == nil && rand.IntN(100) < rules.lost {
		r.shared.tell(m)
		return nil, errReplyLost
	}
	if err == nil && rand.IntN(100) < rules.late {
		time.Sleep(rand.N(2 * time.Second))
		for i := range m.Attempts {
			m.Attempts[i].Return = now()
		}
	}
	if err == nil {
		fill(m.Attempts, kind, res.StatusCode, answer)
	}
	r.shared.tell(m)
	return res, err
}

// send sends a call and takes its whole answer.
func (r *recorder) send(req *http.Request, body []byte) (*http.Response, []byte, error) {
	clone := req.Clone(req.Context())
	clone.Body = io.NopCloser(bytes.NewReader(body))
	res, err := r.inner.RoundTrip(clone)
	if err != nil {
		return nil, nil, err
	}
	answer, err := io.ReadAll(res.Body)
	_ = res.Body.Close()
	if err != nil {
		return nil, nil, err
	}
	res.Body = io.NopCloser(bytes.NewReader(answer))
	return res, answer, nil
}

// again sends a call once more, as a network may, some time later. Nobody waits for the answer.
func (r *recorder) again(req *http.Request, body []byte) {
	var m message
	kind := procedures[req.URL.Path]
	asked := kind.request()
	if proto.Unmarshal(body, asked) != nil {
		return
	}
	time.Sleep(rand.N(time.Second))
	m.ID, _ = r.shared.next()
	for _, c := range kind.commands(asked) {
		m.Attempts = append(m.Attempts, check.Attempt{Client: r.client, Call: now(), Command: c, WireOnly: true})
	}
	r.shared.tell(m)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(req.Context()), 5*time.Second)
	defer cancel()
	res, answer, err := r.send(req.Clone(ctx), body)
	m.Over = true
	for i := range m.Attempts {
		m.Attempts[i].Return = now()
	}
	if err == nil {
		_ = res.Body.Close()
		fill(m.Attempts, kind, res.StatusCode, answer)
	}
	r.shared.tell(m)
}

// fill notes what an answer says.
func fill(attempts []check.Attempt, kind procedure, status int, answer []byte) {
	commands := commandsOf(attempts)
	var all []seen
	if status == http.StatusOK {
		said := kind.response()
		if proto.Unmarshal(answer, said) == nil {
			all = kind.results(said, commands)
		}
	} else if e := errorIn(answer); e != nil {
		for _, c := range commands {
			all = append(all, refusedBy(e, c, 0))
		}
	}
	for i, s := range all {
		attempts[i].Status, attempts[i].Time, attempts[i].Result = s.fate, s.time, s.result
	}
}

// events lets a stream of events through, and notes the outcomes in it.
func (r *recorder) events(req *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(req.Body)
	if err != nil {
		return nil, err
	}
	_ = req.Body.Close()
	req = req.Clone(req.Context())
	req.Body = io.NopCloser(bytes.NewReader(body))
	res, err := r.inner.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	var asked v1.EventsRequest
	if len(body) >= 5 && proto.Unmarshal(body[5:], &asked) == nil {
		res.Body = &listener{ReadCloser: res.Body, recorder: r, session: asked.GetSessionId()}
	}
	return res, nil
}

// listener reads along in a stream: each message has five bytes before it, flags and length.
type listener struct {
	io.ReadCloser
	recorder *recorder
	session  uint64
	pending  []byte
}

func (l *listener) Read(p []byte) (int, error) {
	n, err := l.ReadCloser.Read(p)
	l.pending = append(l.pending, p[:n]...)
	for len(l.pending) >= 5 {
		end := 5 + int(binary.BigEndian.Uint32(l.pending[1:5]))
		if len(l.pending) < end {
			break
		}
		var event v1.EventsResponse
		if l.pending[0] == 0 && proto.Unmarshal(l.pending[5:end], &event) == nil {
			l.note(&event)
		}
		l.pending = l.pending[end:]
	}
	return n, err
}

func (l *listener) note(e *v1.EventsResponse) {
	if e.GetKind() != v1.SessionEventKind_SESSION_EVENT_KIND_OUTCOME {
		return
	}
	a := check.Attempt{Client: l.recorder.client, Status: check.Completed, Time: e.GetStamp().GetTimeMs()}
	a.Result.At, a.Result.Outcome = at(e.GetStamp()), word(e.GetOutcome(), "OUTCOME_")
	a.Result.Grant, a.Result.Ended = grantOf(e.GetGrant()), word(e.GetEnded(), "END_REASON_")
	l.recorder.shared.tell(message{Heard: &heard{Session: l.session, Request: e.GetRequestId(), At: now(), Seen: a}})
}

func commandsOf(attempts []check.Attempt) (list []model.Command) {
	for _, a := range attempts {
		list = append(list, a.Command)
	}
	return list
}
