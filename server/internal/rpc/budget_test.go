package rpc

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// underWayFor gives a budget with room for so many calls under way, and less than one more.
func underWayFor(calls int64) *Budget {
	return NewBudget((calls*callBytes + callBytes/2) * 100 / underWayPercent)
}

// awaitUnderWay waits until so many transfers are, and nothing else is counted.
func (b *Budget) awaitUnderWay(t *testing.T, want int) {
	t.Helper()
	tick, over := time.Tick(time.Millisecond), time.After(10*time.Second)
	for {
		b.mu.Lock()
		got, counted := b.underWay.Len(), b.bytes
		b.mu.Unlock()
		if got == want && (got > 0 || counted == 0) {
			return
		}
		select {
		case <-tick:
		case <-over:
			t.Fatalf("%d transfers of %d bytes are under way, not %d", got, counted, want)
		}
	}
}

// said calls, and gives all that came back.
func said(client *http.Client, r *http.Request) string {
	response, err := client.Do(r)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	return fmt.Sprint(response.Header, response.Trailer, string(body), err)
}

// HF-10.6 Four hundred requests that stopped half way had a node with 512 MiB killed.
func TestTheOldestRequestGivesWay(t *testing.T) {
	for _, call := range []struct {
		path, contentType string
		body              []byte // one that is refused when it has come
	}{
		{acquirePath, "application/json", []byte("{}")},
		{acquirePath, "application/grpc", framed(&v1.AcquireRequest{Owner: "o"})},
		{holdfastv1connect.LockServiceExecuteProcedure, "application/proto", []byte{2 << 3, 1}},
		{holdfastv1connect.SessionServiceEventsProcedure, connectStreamType, framed(&v1.EventsRequest{})},
	} {
		for _, version := range []int{1, 2} {
			t.Run(fmt.Sprintf("%s by HTTP %d", call.contentType, version), func(t *testing.T) {
				budget := underWayFor(2)
				s := New(Config{Node: unreachable{}, Observer: silent{}, Logger: slog.New(slog.DiscardHandler), Budget: budget})
				url, client := served(t, NewHTTPServer(s.Handler()), version)
				begin := func() (rest *io.PipeWriter, answer chan string) {
					body, rest := io.Pipe()
					t.Cleanup(func() { _ = rest.Close() })
					r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, url+call.path, body)
					r.ContentLength = int64(len(call.body))
					r.Header.Set("Content-Type", call.contentType)
					answer = make(chan string, 1)
					go func() { answer <- said(client, r) }()
					return rest, answer
				}
				_, oldest := begin()
				budget.awaitUnderWay(t, 1)
				rest, second := begin()
				budget.awaitUnderWay(t, 2)
				last, third := begin()
				if got := <-oldest; !strings.Contains(got, "the oldest") || budget.Shed() != 1 {
					t.Errorf("%d calls were shed, and the oldest got %s", budget.Shed(), got)
				}
				for rest, answer := range map[*io.PipeWriter]chan string{rest: second, last: third} {
					_, _ = rest.Write(call.body)
					_ = rest.Close()
					if got := <-answer; !strings.Contains(got, "missing") {
						t.Errorf("a newer one got %s", got)
					}
				}
				budget.awaitUnderWay(t, 0)
			})
		}
	}
}

// HF-10.6 Streams that were tried again and again took the place of one idle connection after the other, until no session could
// be renewed.
func TestStreamsLeaveRoomForConnectionsThatComeBack(t *testing.T) {
	const renewing = 5
	budget, open := NewBudget(100*callBytes), 0
	budget.CloseIdle = func() bool {
		if open == 0 {
			return false
		}
		open--
		budget.Connections(-1)
		return true
	}
	for streams := range 100 {
		for ; open < renewing; open++ {
			if !budget.Connections(+1) {
				t.Fatalf("no connection after %d tries at a stream", streams)
			}
		}
		if refusal := budget.stay(callBytes); (refusal == nil) != (streams < stayingPercent) {
			t.Errorf("stream %d: %v", streams, refusal)
		}
	}
}

// HF-10.6 A call keeps its head, of which one with 3,200 fields takes 260 KB. That takes the room of streams for as long as the call
// lasts, and no call is refused for it that does not stay.
func TestALongHeadIsCounted(t *testing.T) {
	long := strings.Repeat("a", 16<<10)
	for what, lengthen := range map[string]func(*http.Request){
		"a value": func(r *http.Request) { r.Header.Set("Cookie", long) },
		"a name":  func(r *http.Request) { r.Header.Set(long, "") },
		"fields":  func(r *http.Request) { r.Header["X"] = make([]string, 400) },
		"a query": func(r *http.Request) { r.RequestURI += "?" + long },
		"a host":  func(r *http.Request) { r.Host = long },
	} {
		budget := NewBudget((callBytes + 1<<10) * 100 / stayingPercent)
		var roomy []bool
		d := answering(budget, func(http.ResponseWriter, *http.Request) {
			refusal := budget.stay(callBytes)
			if roomy = append(roomy, refusal == nil); refusal == nil {
				budget.leave(callBytes)
			}
		})
		for _, change := range []func(*http.Request){lengthen, func(*http.Request) {}} {
			r := httptest.NewRequest(http.MethodPost, "/", nil)
			r.Header.Set("Content-Type", "application/proto")
			change(r)
			d.ServeHTTP(httptest.NewRecorder(), r)
		}
		if !slices.Equal(roomy, []bool{false, true}) {
			t.Errorf("%s: room for a stream with it, and after it: %v", what, roomy)
		}
	}
}

// answering gives a door with one method.
func answering(budget *Budget, method http.HandlerFunc) *door {
	return &door{node: unreachable{}, budget: budget, methods: map[string]http.Handler{"/": method}}
}

// HF-10.6 An answer that its caller did not read was kept for ever.
func TestTheOldestAnswerGivesWay(t *testing.T) {
	answer := bytes.Repeat([]byte("x"), 32<<20) // more than sockets take
	for _, version := range []int{1, 2} {
		budget, written := underWayFor(2), make(chan error, 1)
		d := answering(budget, func(w http.ResponseWriter, _ *http.Request) {
			_, err := w.Write(answer)
			written <- err
		})
		url, client := served(t, NewHTTPServer(d), version)
		var bodies [2]io.Reader
		for i := range bodies {
			response, err := client.Post(url, "application/proto", nil)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = response.Body.Close() })
			bodies[i] = response.Body
		}
		if <-written == nil {
			t.Errorf("HTTP/%d: an answer was written that nobody reads", version)
		}
		for i, whole := range []bool{false, true} {
			if n, err := io.Copy(io.Discard, bodies[i]); (err == nil) != whole || (int(n) == len(answer)) != whole {
				t.Errorf("HTTP/%d: answer %d has %d bytes, and ends with %v", version, i, n, err)
			}
		}
		budget.awaitUnderWay(t, 0)
	}
}

// allBusy gives turns of which none is free.
func allBusy(t *testing.T, budget *Budget) *turns {
	t.Helper()
	turns := newTurns(budget, "things to do")
	for range cap(turns.busy) {
		if refusal := turns.take(t.Context(), 0); refusal != nil {
			t.Fatal(refusal)
		}
	}
	return turns
}

func TestWaitingForATurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget := underWayFor(2)
		turns := allBusy(t, budget)
		var ends [3]chan string
		for i := range ends {
			ends[i] = make(chan string, 1)
			go func(start time.Time) {
				refusal := turns.take(t.Context(), 0)
				ends[i] <- fmt.Sprintln(refusal.GetMessage(), "after", time.Since(start))
			}(time.Now())
			synctest.Wait()
		}
		time.AfterFunc(time.Second, turns.giveBack)
		for i, want := range []string{"the oldest after 0s\n", " after 1s\n", "too many things to do for 2s after 2s\n"} {
			if got := <-ends[i]; !strings.HasSuffix(got, want) || i == 1 && got != want {
				t.Errorf("call %d: %q, want %q", i, got, want)
			}
		}
		budget.awaitUnderWay(t, 0)
	})
}

// HF-10.6 Sixteen callers with bodies of a million empty operations had all of the processors, and the node was killed.
func TestLongBodiesAreDecodedInTurns(t *testing.T) {
	long := framed(&v1.ExecuteRequest{Operations: []*v1.Operation{
		{Operation: &v1.Operation_Acquire{Acquire: &v1.AcquireRequest{Metadata: long(shortBinary)}}},
	}})
	for _, c := range []struct {
		contentType string
		short, long []byte
	}{
		{"application/json", []byte("{}"), []byte("{" + strings.Repeat(" ", shortJSON) + "}")},
		{"application/grpc", framed(&v1.ExecuteRequest{}), long},
		{"application/proto", nil, long[frameHead:]},
	} {
		s := New(Config{Node: unreachable{}, Observer: silent{}, Logger: slog.New(slog.DiscardHandler)})
		s.decodes = allBusy(t, s.Budget)
		url, client := served(t, NewHTTPServer(s.Handler()), 2)
		answers := make(chan string, 2)
		call := func(body []byte) {
			r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost,
				url+holdfastv1connect.LockServiceExecuteProcedure, bytes.NewReader(body))
			r.Header.Set("Content-Type", c.contentType)
			answers <- said(client, r)
		}
		call(c.short)
		if got := <-answers; !strings.Contains(got, "session_id") {
			t.Errorf("%s: a short one got %s", c.contentType, got)
		}
		s.Budget.percent = 1 // whoever waits is given up for the next who does
		go call(c.long)
		go call(c.long)
		if got := <-answers; !strings.Contains(got, "nothing was done") {
			t.Errorf("%s: a long one got %s", c.contentType, got)
		}
		s.decodes.giveBack()
		<-answers
		call(c.long)
		if got := <-answers; !strings.Contains(got, "session_id") {
			t.Errorf("%s: in its turn a long one got %s", c.contentType, got)
		}
	}
}

// deaf is a caller who reads no answer until it is let go.
type deaf struct {
	*httptest.ResponseRecorder
	until context.Context
}

func (d deaf) Write(p []byte) (int, error) {
	<-d.until.Done()
	return len(p), nil
}

// HF-10.6 Lists are made in turns, which keep no look at a lock waiting, and which a caller who does not read does not keep.
func TestReadsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, node := showing(1, scattered)
		handler, turns := s.Handler(), cap(s.decodes.busy)
		viewing, goOn := make(chan struct{}, turns+2), make(chan struct{})
		node.viewed = func() { viewing <- struct{}{}; <-goOn }
		call := func(path, body string) {
			r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(body))
			r.Header.Set("Content-Type", "application/json")
			handler.ServeHTTP(deaf{httptest.NewRecorder(), t.Context()}, r)
		}
		expect := func(views int) {
			t.Helper()
			if synctest.Wait(); len(viewing) != views {
				t.Errorf("%d calls have come to the table, not %d", len(viewing), views)
			}
		}
		for range turns + 1 {
			go call(holdfastv1connect.LockServiceListLocksProcedure, `{"stale":true}`)
		}
		expect(turns)
		go call(holdfastv1connect.LockServiceGetLockProcedure, `{"name":"0","stale":true}`)
		expect(turns + 1)
		close(goOn)
		expect(turns + 2)
	})
}

// stoppedUp is a connection that reads nothing once it is told so.
type stoppedUp struct {
	net.Conn
	stop  *atomic.Bool
	until context.Context
}

func (c stoppedUp) Read(p []byte) (int, error) {
	if c.stop.Load() {
		<-c.until.Done()
	}
	return c.Conn.Read(p)
}

// Over HTTP/2 a write that is interrupted goes on while its socket is full.
func TestAConnectionThatIsNotReadIsClosed(t *testing.T) {
	answer, stop := bytes.Repeat([]byte("x"), 32<<20), new(atomic.Bool)
	budget, written := underWayFor(2), make(chan error, 2)
	url, client := served(t, NewHTTPServer(answering(budget, func(w http.ResponseWriter, _ *http.Request) {
		stop.Store(true)
		_, err := w.Write(answer)
		written <- err
	})), 2)
	client.Timeout = 0 // else the client hangs up
	transport := client.Transport.(*http.Transport)
	transport.HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: len(answer)}
	transport.DialContext = func(_ context.Context, network, address string) (net.Conn, error) {
		c, err := net.Dial(network, address)
		return stoppedUp{c, stop, t.Context()}, err
	}
	r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, url, nil)
	r.Header.Set("Content-Type", "application/proto")
	go said(client, r)
	budget.awaitUnderWay(t, 1)
	<-time.After(stuckMost) // if the socket is not full by then, the test is only weaker
	budget.hold(&transfer{}, len(answer))
	select {
	case err := <-written:
		if err == nil {
			t.Error("all was written")
		}
	case <-time.After(sendTimeout / 3):
		t.Error("the write goes on")
	}
}

// A message was decoded, and then kept for as long as the end of its body did not come.
func TestAMessageIsNotDecodedBeforeItsBodyHasEnded(t *testing.T) {
	for _, contentType := range []string{"application/grpc", "Application/gRPC-Web", " application/grpc ; x=y"} {
		synctest.Test(t, func(t *testing.T) {
			served := false
			d := answering(NewBudget(0), func(http.ResponseWriter, *http.Request) { served = true })
			body, rest := io.Pipe()
			r := httptest.NewRequest(http.MethodPost, "/", body)
			r.Header.Set("Content-Type", contentType)
			r.ContentLength = 1000
			go d.ServeHTTP(httptest.NewRecorder(), r)
			go func() { _, _ = rest.Write(framed(&v1.AcquireRequest{Name: "a"})) }()
			if synctest.Wait(); served {
				t.Errorf("%q is served already", contentType)
			}
			_ = rest.Close()
			if synctest.Wait(); !served {
				t.Errorf("%q is not served", contentType)
			}
		})
	}
}

// net/http must see what became of a body that is counted, or it takes what is left of it for the next request.
func TestABodyThatIsNotReadIsNoRequest(t *testing.T) {
	address := unreachableServer(t).Listener.Addr().String()
	const smuggled = "POST /smuggled HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"
	for path, rest := range map[string]string{ // connect refuses both unread
		acquirePath: "Connect-Timeout-Ms: x\r\nContent-Length: 300000\r\n\r\n" + smuggled + long(300_000-len(smuggled)),
		holdfastv1connect.LockServiceWatchLocksProcedure: "Content-Length: 2\r\nExpect: 100-continue\r\n\r\n",
	} {
		c, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		_ = c.SetDeadline(time.Now().Add(10 * time.Second))
		go fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\n%s", path, rest)
		response, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil || !response.Close {
			t.Errorf("%s: %v, %v", path, response, err)
		} else {
			_ = response.Body.Close()
		}
		_ = c.Close()
	}
}
