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

// now reads the host's monotonic clock, which is comparable across processes.
func now() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &t); err != nil {
		panic(err) // CLOCK_MONOTONIC is always available on Linux
	}
	return time.Duration(t.Nano())
}

// message is a record sent from a client process to the harness. Each call is reported before it is
// sent and again when it returns, so the history includes the in-flight calls of killed clients.
type message struct {
	ID        int // identifies the call within its client process
	Attempts  []check.Attempt
	Returned  bool          // the call has returned and Attempts holds its results
	Event     *outcomeEvent // an outcome received on the Events stream
	Use       *registerUse  // a completed use of the registers
	LockUse   *lockUse      // a completed use of a lock in cachedNamespace
	Violation string        // a violation detected by the client
}

// outcomeEvent is the outcome of a queued request.
type outcomeEvent struct {
	Session, Request uint64
	At               time.Duration
	Attempt          check.Attempt // outcome and grant
}

// faultRates holds the percentages of responses to drop or delay, and of requests to duplicate.
type faultRates struct{ lost, delayed, duplicated int }

// recorder is an HTTP transport that reports each call to the harness and injects message faults.
type recorder struct {
	client string
	inner  http.RoundTripper

	reporter *reporter
}

// reporter sends records to the harness. All recorders of a client process share one.
type reporter struct {
	mu    sync.Mutex
	out   *gob.Encoder
	calls int
	rates faultRates
}

func newReporter(out io.Writer) *reporter { return &reporter{out: gob.NewEncoder(out)} }

func (s *reporter) report(m message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.out.Encode(m) // fails only if the harness exited, which also stops the client
}

func (s *reporter) nextCall() (id int, rates faultRates) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls++
	return s.calls, s.rates
}

func (s *reporter) setRates(rates faultRates) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rates = rates
}

func (c *client) newRecorder() http.RoundTripper {
	return &recorder{client: c.config.Name, reporter: c.reporter, inner: &http.Transport{
		TLSClientConfig: c.tls, TLSHandshakeTimeout: 5 * time.Second,
		DialContext: (&net.Dialer{Timeout: time.Second}).DialContext, MaxIdleConnsPerHost: 16, IdleConnTimeout: 30 * time.Second,
	}}
}

var errResponseLost = errors.New("injected fault: response lost")

// RoundTrip implements http.RoundTripper.
func (r *recorder) RoundTrip(req *http.Request) (*http.Response, error) {
	if strings.HasSuffix(req.URL.Path, "/Events") {
		return r.events(req)
	}
	proc, ok := procedures[req.URL.Path]
	if !ok {
		return r.inner.RoundTrip(req)
	}
	body, err := io.ReadAll(req.Body)
	if err != nil {
		return nil, err
	}
	_ = req.Body.Close()
	request := proc.request()
	if err := proto.Unmarshal(body, request); err != nil {
		return nil, err
	}
	commands := proc.commands(request)
	id, rates := r.reporter.nextCall()
	m := message{ID: id, Attempts: make([]check.Attempt, len(commands))}
	for i, c := range commands {
		m.Attempts[i] = check.Attempt{Client: r.client, Call: now(), Command: c, WireOnly: true}
	}
	r.reporter.report(m)
	if rand.IntN(100) < rates.duplicated {
		go r.sendDuplicate(req, body)
	}
	res, response, err := r.send(req, body)
	m.Returned = true
	for i := range m.Attempts {
		m.Attempts[i].Return = now()
	}
	if err == nil && rand.IntN(100) < rates.lost {
		r.reporter.report(m)
		return nil, errResponseLost
	}
	if err == nil && rand.IntN(100) < rates.delayed {
		time.Sleep(rand.N(2 * time.Second))
		for i := range m.Attempts {
			m.Attempts[i].Return = now()
		}
	}
	if err == nil {
		fillResults(m.Attempts, proc, res.StatusCode, response)
	}
	r.reporter.report(m)
	return res, err
}

// send performs the request and buffers the response body.
func (r *recorder) send(req *http.Request, body []byte) (*http.Response, []byte, error) {
	clone := req.Clone(req.Context())
	clone.Body = io.NopCloser(bytes.NewReader(body))
	res, err := r.inner.RoundTrip(clone)
	if err != nil {
		return nil, nil, err
	}
	response, err := io.ReadAll(res.Body)
	_ = res.Body.Close()
	if err != nil {
		return nil, nil, err
	}
	res.Body = io.NopCloser(bytes.NewReader(response))
	return res, response, nil
}

// sendDuplicate resends a request after up to a second. The response is recorded but does not reach
// the SDK.
func (r *recorder) sendDuplicate(req *http.Request, body []byte) {
	var m message
	proc := procedures[req.URL.Path]
	request := proc.request()
	if proto.Unmarshal(body, request) != nil {
		return
	}
	time.Sleep(rand.N(time.Second))
	m.ID, _ = r.reporter.nextCall()
	for _, c := range proc.commands(request) {
		m.Attempts = append(m.Attempts, check.Attempt{Client: r.client, Call: now(), Command: c, WireOnly: true})
	}
	r.reporter.report(m)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(req.Context()), 5*time.Second)
	defer cancel()
	res, response, err := r.send(req.Clone(ctx), body)
	m.Returned = true
	for i := range m.Attempts {
		m.Attempts[i].Return = now()
	}
	if err == nil {
		_ = res.Body.Close()
		fillResults(m.Attempts, proc, res.StatusCode, response)
	}
	r.reporter.report(m)
}

// fillResults decodes a response into attempts. If decoding fails, their status remains unknown.
func fillResults(attempts []check.Attempt, proc procedure, status int, response []byte) {
	commands := commandsOf(attempts)
	var all []observation
	if status == http.StatusOK {
		decoded := proc.response()
		if proto.Unmarshal(response, decoded) == nil {
			all = proc.results(decoded, commands)
		}
	} else if e := decodeError(response); e != nil {
		for _, c := range commands {
			all = append(all, observeError(e, c, 0))
		}
	}
	for i, s := range all {
		attempts[i].Status, attempts[i].Time, attempts[i].Result = s.status, s.time, s.result
	}
}

// events opens an Events stream and records the outcomes that the SDK reads from it.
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
	var request v1.EventsRequest
	if len(body) >= 5 && proto.Unmarshal(body[5:], &request) == nil {
		res.Body = &eventTap{ReadCloser: res.Body, recorder: r, session: request.GetSessionId()}
	}
	return res, nil
}

// eventTap decodes a Connect stream as it is read. Each message has a five-byte prefix: one byte of
// flags and a big-endian length.
type eventTap struct {
	io.ReadCloser
	recorder *recorder
	session  uint64
	pending  []byte
}

func (l *eventTap) Read(p []byte) (int, error) {
	n, err := l.ReadCloser.Read(p)
	l.pending = append(l.pending, p[:n]...)
	for len(l.pending) >= 5 {
		end := 5 + int(binary.BigEndian.Uint32(l.pending[1:5]))
		if len(l.pending) < end {
			break
		}
		var event v1.EventsResponse
		if l.pending[0] == 0 && proto.Unmarshal(l.pending[5:end], &event) == nil {
			l.record(&event)
		}
		l.pending = l.pending[end:]
	}
	return n, err
}

func (l *eventTap) record(e *v1.EventsResponse) {
	if e.GetKind() != v1.SessionEventKind_SESSION_EVENT_KIND_OUTCOME {
		return
	}
	a := check.Attempt{Client: l.recorder.client, Status: check.Completed, Time: e.GetStamp().GetTimeMs()}
	a.Result.At, a.Result.Outcome = indexOf(e.GetStamp()), enumName(e.GetOutcome(), "OUTCOME_")
	a.Result.Grant, a.Result.Ended = grantOf(e.GetGrant()), enumName(e.GetEnded(), "END_REASON_")
	l.recorder.reporter.report(message{Event: &outcomeEvent{Session: l.session, Request: e.GetRequestId(), At: now(), Attempt: a}})
}

func commandsOf(attempts []check.Attempt) (list []model.Command) {
	for _, a := range attempts {
		list = append(list, a.Command)
	}
	return list
}
