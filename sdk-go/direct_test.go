package holdfast

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// echoing is connect's own handler. It answers a release with the id of its grant for a depth.
var echoing = connect.NewUnaryHandlerSimple(holdfastv1connect.LockServiceExecuteProcedure,
	func(ctx context.Context, r *v1.ExecuteRequest) (*v1.ExecuteResponse, error) {
		if _, ok := ctx.Deadline(); !ok {
			return nil, errors.New("the call has not told its deadline")
		}
		var response v1.ExecuteResponse
		for _, o := range r.GetOperations() {
			response.Results = append(response.Results, &v1.OperationResult{Result: &v1.OperationResult_Release{
				Release: &v1.ReleaseResponse{Depth: uint32(o.GetRelease().GetGrantId())}}})
		}
		return &response, nil
	}, connect.WithRequireConnectProtocolHeader())

func serving(t *testing.T, h http.Handler) *httptest.Server {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return server
}

// releasing sends a batch of so many releases, and sees that the answer is its own.
func releasing(ctx context.Context, c *clients, n int) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	b := &batch{}
	for range n {
		b.ops = append(b.ops, &op{kind: opRelease, grant: int64(n)})
	}
	answer, err := c.execute(ctx, b)
	if all := answer.GetResults(); err == nil && (len(all) != n || all[n-1].GetRelease().GetDepth() != uint32(n)) {
		return fmt.Errorf("%d releases were answered with %v", n, answer)
	}
	return err
}

// traffic counts what is done with the connections that it makes.
type traffic struct{ dials, writes, closes atomic.Int32 }

func (n *traffic) dial(ctx context.Context, network, address string) (net.Conn, error) {
	n.dials.Add(1)
	conn, err := dialTCP(ctx, network, address)
	return countedConn{conn, n}, err
}

type countedConn struct {
	net.Conn
	*traffic
}

func (c countedConn) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

func (c countedConn) Close() error {
	c.closes.Add(1)
	return c.Conn.Close()
}

func TestBatchesTakeOneWriteEachOnOneConnection(t *testing.T) {
	mux := http.NewServeMux()
	mux.Handle("/behind%20a%20proxy"+holdfastv1connect.LockServiceExecuteProcedure, echoing)
	base, err := parseEndpoint(serving(t, mux).URL + "/behind%20a%20proxy/")
	if err != nil {
		t.Fatal(err)
	}
	var n traffic
	c := &clients{direct: newDirect(base, n.dial)}
	for _, operations := range []int{1, batchMost, 2} { // the long answer comes in chunks
		if err := releasing(t.Context(), c, operations); err != nil {
			t.Fatal(err)
		}
	}
	c.closeIdle()
	if n.dials.Load() != 1 || n.writes.Load() != 3 || n.closes.Load() != 1 {
		t.Errorf("%d dials, %d writes, %d closes", n.dials.Load(), n.writes.Load(), n.closes.Load())
	}
}

// Ten thousand clients in one process kept a connection to each node that they had asked, and ran out of files.
func TestBatchesKeepConnectionsOnlyToWhoAnswers(t *testing.T) {
	var n traffic
	first, second := serving(t, echoing).URL, serving(t, echoing).URL
	c := must[*Client](t)(New(t.Context(), Endpoints(first, second), WithBatchDialer(n.dial)))
	defer func() { _ = c.Close(t.Context()) }()
	for _, step := range []struct {
		what          string
		node          int
		refusal       error
		dials, closes int32
	}{
		{"the first answers", 0, nil, 1, 0},
		{"the second answers", 1, nil, 2, 1},
		{"and again", 1, nil, 2, 1},
		{"the second knows no leader", 1, notLeader(""), 2, 1},
		{"nor does the first", 0, notLeader(""), 3, 1},
		{"the second is back", 1, nil, 3, 2},
		{"the first leads again", 0, nil, 4, 3},
		{"and keeps its connection", 0, nil, 4, 3},
	} {
		_, _, err := attempt(t.Context(), c.transport, c.transport.nodes[step.node], callKind{batch: true},
			func(ctx context.Context, c *clients) (struct{}, error) {
				return struct{}{}, errors.Join(releasing(ctx, c, 1), step.refusal)
			})
		if (err == nil) != (step.refusal == nil) || n.dials.Load() != step.dials || n.closes.Load() != step.closes {
			t.Fatalf("%+v: got %d dials, %d closes, %v", step, n.dials.Load(), n.closes.Load(), err)
		}
	}
}

// inTurn gives the way to a node at which each call has the next handler.
func inTurn(t *testing.T, handlers ...http.Handler) (*clients, *httptest.Server) {
	var calls atomic.Int32
	server := serving(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handlers[calls.Add(1)-1].ServeHTTP(w, r)
	}))
	c := &clients{direct: newDirect(server.URL, dialTCP), http: &http.Transport{}, base: server.URL}
	t.Cleanup(c.closeIdle)
	return c, server
}

// Proxies close what is idle for a few seconds, with a word or without. That is no failure of the next batch.
func TestBatchGoesOnANewConnectionIfTheIdleOneWasClosed(t *testing.T) {
	c, server := inTurn(t, echoing, echoing, answering("HTTP/1.1 408 Request Timeout\r\n\r\n"), echoing)
	first := releasing(t.Context(), c, 1)
	server.CloseClientConnections()
	if err := errors.Join(first, releasing(t.Context(), c, 2), releasing(t.Context(), c, 3)); err != nil {
		t.Error(err)
	}
}

// HF-7.3: what may have been done is not called refused.
func TestRefusalOnTheNewConnectionDoesNotHideTheLostAnswer(t *testing.T) {
	c, _ := inTurn(t, echoing, answering(""), answering("HTTP/1.1 403 No\r\n\r\n"))
	if err := releasing(t.Context(), c, 1); err != nil {
		t.Fatal(err)
	}
	if err := releasing(t.Context(), c, 2); err == nil || callError(err).Reason != ReasonUnavailable {
		t.Errorf("got %v", err)
	}
}

func TestBatchFollowsARedirect(t *testing.T) {
	elsewhere := http.RedirectHandler(serving(t, echoing).URL, http.StatusTemporaryRedirect)
	c, _ := inTurn(t, elsewhere, elsewhere)
	if err := releasing(t.Context(), c, 1); err != nil {
		t.Error(err)
	}
}

func TestLateAnswerIsNotTakenForThatOfTheNextBatch(t *testing.T) {
	ctx, giveUp := context.WithCancel(t.Context())
	givenUp := make(chan struct{})
	server := serving(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		giveUp()
		<-givenUp
		echoing.ServeHTTP(w, r)
	}))
	c := &clients{direct: newDirect(server.URL, dialTCP)}
	defer c.closeIdle()
	if err := releasing(ctx, c, 1); connect.CodeOf(err) != connect.CodeCanceled {
		t.Errorf("the first batch: %v", err)
	}
	close(givenUp)
	if err := releasing(t.Context(), c, 2); err != nil {
		t.Error(err)
	}
}

// Whatever comes back means the same as if connect had made the call.
func TestDirectFailsAsConnectDoes(t *testing.T) {
	const proto, json = "\r\nContent-Type: application/proto", "\r\nContent-Type: application/json"
	for name, c := range map[string]struct {
		response string
		want     Reason
	}{
		"nothing":      {"", ReasonUnavailable},
		"no HTTP":      {"SSH-2.0\r\n", ReasonUnavailable},
		"a proxy":      {"HTTP/1.1 502 Bad Gateway\r\n\r\n<html>", ReasonUnavailable},
		"a web server": {"HTTP/1.1 200 OK\r\nContent-Type: text/html\r\n\r\n", ReasonInternal},
		"not found":    {"HTTP/1.1 404 Not Found\r\n\r\n", ReasonInternal},
		"an error":     {"HTTP/1.1 403 No" + json + "\r\n\r\n" + `{"code":"permission_denied"}`, ReasonPermissionDenied},
		"hints first":  {"HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 429 Slow\r\n\r\n", ReasonUnavailable},
		"no message":   {"HTTP/1.1 200 OK" + proto + "\r\n\r\n\xff", ReasonInvalidArgument},
	} {
		t.Run(name, func(t *testing.T) {
			url := serving(t, answering(c.response)).URL
			for _, way := range []*clients{{direct: newDirect(url, dialTCP)}, {http: &http.Transport{}, base: url}} {
				if err := releasing(t.Context(), way, 1); err == nil || callError(err).Reason != c.want {
					t.Errorf("direct: %v; got %v, want %s", way.direct != nil, err, c.want)
				}
				way.closeIdle()
			}
		})
	}
}

func TestAnswerThatIsCutOffOrEndlessIsTriedAgain(t *testing.T) {
	const head = "HTTP/1.1 200 OK\r\nContent-Type: application/proto\r\n"
	for want, response := range map[error]string{
		io.ErrUnexpectedEOF: head + "Content-Length: 9\r\n\r\n",
		errAnswerTooLong:    head + "\r\n" + strings.Repeat("x", responseBytes),
	} {
		url := serving(t, answering(response)).URL
		err := releasing(t.Context(), &clients{direct: newDirect(url, dialTCP)}, 1)
		if !errors.Is(err, want) || !retryable(callError(err)) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

// answering answers with these very bytes, and closes the connection.
func answering(response string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			_, _ = io.WriteString(conn, response)
			_ = conn.Close()
		}
	}
}
