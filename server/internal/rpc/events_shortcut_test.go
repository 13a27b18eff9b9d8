package rpc

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime"
	"runtime/metrics"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/watch"
)

// Whoever takes the shortcut to the events is answered as connect would answer, and others do not take it.
func TestEventsShortcutAnswersAsConnect(t *testing.T) {
	good := framed(&v1.EventsRequest{SessionId: 1})
	for _, c := range []struct {
		what   string
		header []string // names and values
		body   []byte
		then   func(*eventsNode) // after the first message
		short  bool
		says   string // in the body or the trailers
	}{
		{"a session that ends", nil, good, (*eventsNode).endSession, true, "by the operator"},
		{"a node that stops", nil, good, func(n *eventsNode) { n.hub.Close() }, true, "shutting"},
		{"no session", nil, framed(&v1.EventsRequest{}), nil, true, "session_id"},
		{"an unknown session", nil, framed(&v1.EventsRequest{SessionId: 2}), nil, true, "session"},
		{"a bad cursor", nil, framed(&v1.EventsRequest{SessionId: 1, Cursor: "?"}), nil, true, "cursor"},
		{"a panic", nil, framed(&v1.EventsRequest{SessionId: sessionOfAPanic}), nil, true, "internal"},
		{"a long cursor", nil, framed(&v1.EventsRequest{SessionId: 1, Cursor: strings.Repeat("c", 999)}), nil, false, "cursor"},
		{"no body", nil, nil, nil, false, "zero"},
		{"half a message", nil, good[:len(good)-1], nil, false, "promised"},
		{"two messages", nil, bytes.Repeat(good, 2), nil, false, "multiple"},
		{"a packed message", nil, append([]byte{1}, good[1:]...), nil, false, "compress"},
		{"no message", nil, []byte{0, 0, 0, 0, 2, '{', '}'}, nil, false, "EventsRequest"},
		{"a timeout", []string{"Connect-Timeout-Ms", "60000", "Grpc-Timeout", "1M"}, good, (*eventsNode).endSession, false, "operator"},
	} {
		for _, contentType := range []string{connectStreamType, "application/grpc", "application/grpc+proto"} {
			t.Run(c.what+", "+contentType, func(t *testing.T) {
				var answers [2]string
				for i, shortcut := range []bool{true, false} {
					n := newEventsNode(t, shortcut)
					n.panics = bytes.Equal(c.body, framed(&v1.EventsRequest{SessionId: sessionOfAPanic}))
					hear := n.ask(t, contentType, c.body, c.header...)
					if c.then != nil {
						c.then(n)
					}
					answers[i] = hear()
					if took := !n.connected.Load(); shortcut && took != c.short {
						t.Errorf("it took the shortcut: %v", took)
					}
				}
				if answers[0] != answers[1] || !strings.Contains(strings.ReplaceAll(answers[0], "%20", " "), c.says) {
					t.Errorf("got  %s\nwant %s\nwith %q", answers[0], answers[1], c.says)
				}
			})
		}
	}
}

// Behind nginx with its defaults no event came through, and no stream began.
func TestAStreamAsksProxiesNotToCollectIt(t *testing.T) {
	for _, shortcut := range []bool{true, false} {
		n := newEventsNode(t, shortcut)
		response, err := n.client.Post(n.server.URL+holdfastv1connect.SessionServiceEventsProcedure, connectStreamType,
			bytes.NewReader(framed(&v1.EventsRequest{SessionId: 1})))
		if err != nil {
			t.Fatal(err)
		}
		_ = response.Body.Close()
		if response.Header.Get("X-Accel-Buffering") != "no" {
			t.Errorf("shortcut %v: %v", shortcut, response.Header)
		}
	}
}

// BenchmarkSleepingStreams shows what the stack of a stream takes while nothing happens, and how much of it the garbage
// collector looks through, with a goroutine of its client: 4 KiB and 1 KiB. A stack that has once grown to 8 KiB stays so.
func BenchmarkSleepingStreams(b *testing.B) {
	const streams = 2000
	for _, shortcut := range []bool{true, false} {
		b.Run(fmt.Sprintf("shortcut=%v", shortcut), func(b *testing.B) {
			for b.Loop() {
				n := newEventsNode(b, shortcut)
				for range streams {
					n.ask(b, connectStreamType, framed(&v1.EventsRequest{SessionId: 1}))
				}
				all, used := stacks()
				b.ReportMetric(all/streams, "stack-B/stream")
				b.ReportMetric(used/streams, "scanned-B/stream")
				n.hub.Close()
			}
		})
	}
}

// stacks gives the bytes that all goroutines have, and those that they use.
func stacks() (all, used float64) {
	runtime.GC()
	seen := []metrics.Sample{{Name: "/memory/classes/heap/stacks:bytes"}, {Name: "/gc/scan/stack:bytes"}}
	metrics.Read(seen)
	return float64(seen[0].Value.Uint64()), float64(seen[1].Value.Uint64())
}

const sessionOfAPanic = 13

// eventsNode serves the events of session 1 over HTTP/2.
type eventsNode struct {
	*follower
	table     *locktable.Table
	hub       *watch.Hub
	server    *httptest.Server
	client    *http.Client
	panics    bool
	connected atomic.Bool // a call was left to connect
}

func newEventsNode(t testing.TB, shortcut bool) *eventsNode {
	n := &eventsNode{follower: &follower{}, table: locktable.New(), hub: watch.New(watch.Config{})}
	n.leaderIs("n2")
	n.apply(&locktable.Bootstrap{ClusterID: "c"}, &locktable.OpenSession{Namespace: locktable.DefaultNamespace, TTL: 60_000})
	s := New(Config{
		NodeID: "n1", Node: n, Proposer: n, Peers: n, Watch: n.hub, Observer: silent{},
		Logger: slog.New(slog.DiscardHandler), Cluster: func() (string, uint32) { return "c", 0 },
	})
	d := s.Handler().(*door)
	short := d.methods[holdfastv1connect.SessionServiceEventsProcedure].(*eventsShortcut)
	long := short.connect
	short.connect = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n.connected.Store(true)
		long.ServeHTTP(w, r)
	})
	if !shortcut {
		d.methods[holdfastv1connect.SessionServiceEventsProcedure] = long
	}
	n.server = httptest.NewUnstartedServer(nil)
	n.server.Config = NewHTTPServer(d)
	n.server.Start()
	http2 := &http.Transport{Protocols: &http.Protocols{}}
	http2.Protocols.SetUnencryptedHTTP2(true)
	n.client = &http.Client{Transport: http2}
	t.Cleanup(func() {
		s.Stop()
		http2.CloseIdleConnections()
		n.server.Close()
	})
	return n
}

func (n *eventsNode) View(read func(*locktable.Table)) {
	if n.panics {
		panic("something is wrong")
	}
	read(n.table)
}

func (n *eventsNode) apply(commands ...locktable.Command) {
	effects := n.table.Apply(locktable.Batch{Index: n.table.Index() + 1, Version: 1, Commands: commands})
	n.hub.Applied(proposer.Applied{Commands: commands, Effects: effects})
}

func (n *eventsNode) endSession() {
	n.hub.Applied(proposer.Applied{Effects: locktable.Effects{Index: 2, Events: []locktable.Event{
		{Kind: locktable.EventOutcome, Session: 1, Request: 7, Outcome: locktable.Revoked},
		{Kind: locktable.EventSessionEnded, Session: 1, Ended: locktable.RevokedByOperator, Detail: "by the operator"},
	}}})
}

// ask begins a stream, which ends with the test, and gives what hears all that it says. Its head comes with its first
// message.
func (n *eventsNode) ask(t testing.TB, contentType string, body []byte, header ...string) (hear func() string) {
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost,
		n.server.URL+holdfastv1connect.SessionServiceEventsProcedure, bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", contentType)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	response, err := n.client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = response.Body.Close() })
	return func() string { return allOf(t, response) }
}

func allOf(t testing.TB, response *http.Response) string {
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%d %s %d %q %v", response.StatusCode, response.Header.Get("Content-Type"), response.ContentLength,
		body, response.Trailer)
}

func framed(m proto.Message) []byte {
	data, err := proto.Marshal(m)
	if err != nil {
		panic(err)
	}
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(data))), data...)
}
