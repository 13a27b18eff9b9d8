package serve_test

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

// startSmall starts a node that has memory for some twenty streams, or fewer connections.
func startSmall(t *testing.T) *serve.Server {
	t.Helper()
	node, err := serve.Start(t.Context(), serve.Config{
		Dir: t.TempDir(), ClientAddr: anyAddress, PeerAddr: anyAddress, Bootstrap: true, Logger: slog.New(slog.DiscardHandler),
		MemoryLimit: 1 << 20,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(node.Kill)
	waitForLeader(t, node)
	return node
}

// HF-10.6 Streams and waits get half of a node's memory, and whoever needs neither is served beside them.
func TestStreamsAndWaitsAreBounded(t *testing.T) {
	node := startSmall(t)
	c := newClient(t, node.ClientURL())
	watch := func(ctx context.Context) error {
		stream, err := c.WatchLocks(ctx, &v1.WatchLocksRequest{})
		if err != nil {
			return err
		}
		t.Cleanup(func() { _ = stream.Close() })
		stream.Receive()
		return stream.Err()
	}
	streams, endStreams := context.WithCancel(t.Context())
	defer endStreams()
	var refused error
	for n := 0; refused == nil; n++ {
		if refused = watch(streams); (refused != nil) != (n == 19) {
			t.Fatalf("stream %d: %v", n, refused)
		}
	}
	wait := &v1.AcquireRequest{Name: "b", Wait: durationpb.New(time.Minute)}
	_, waitRefused := c.Acquire(t.Context(), wait)
	for _, err := range []error{refused, waitRefused} {
		if got := detail(t, err); got.GetReason() != v1.ErrorReason_ERROR_REASON_RATE_LIMITED || !strings.Contains(got.GetMessage(), "memory") {
			t.Errorf("refused with %v", got)
		}
	}
	newClient(t, node.ClientURL()).acquired(&v1.AcquireRequest{Name: "a"})

	endStreams()
	waitFor(t, "there is room for a stream", func() bool { return watch(t.Context()) == nil })
	for range 30 { // each gives its room back
		got := c.acquired(wait)
		if _, err := c.Release(t.Context(), &v1.ReleaseRequest{GrantId: got.GetGrant().GetId(), SessionId: got.GetSessionId()}); err != nil {
			t.Fatal(err)
		}
	}
}

// HF-10.6 A program that forgets its connections keeps nobody out, and a connection that is in use is not closed for a new one.
func TestIdleConnectionsGiveWay(t *testing.T) {
	for _, version := range []int{1, 2} {
		node := startSmall(t)
		watcher, err := newClient(t, node.ClientURL()).WatchLocks(t.Context(), &v1.WatchLocksRequest{})
		if err != nil || !watcher.Receive() {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = watcher.Close() })
		var conns []net.Conn
		forget := func() bool {
			transport := &http.Transport{Protocols: new(http.Protocols)}
			transport.Protocols.SetHTTP1(version == 1)
			transport.Protocols.SetUnencryptedHTTP2(version == 2)
			t.Cleanup(transport.CloseIdleConnections)
			ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{
				GotConn: func(got httptrace.GotConnInfo) { conns = append(conns, got.Conn) },
			})
			r, _ := http.NewRequestWithContext(ctx, http.MethodPost, node.ClientURL()+"/holdfast.v1.ClusterService/GetStatus", nil)
			r.Header.Set("Content-Type", "application/proto")
			response, err := transport.RoundTrip(r)
			if err != nil {
				return false
			}
			_, _ = io.Copy(io.Discard, response.Body)
			return response.Body.Close() == nil
		}
		const room = 15 // beside the watcher
		waitFor(t, "the first connection is served", forget)
		<-time.After(time.Second) // the server notes that it is idle only after its answer: one right behind it may seem older
		for range room {
			waitFor(t, "a new connection is served", forget)
		}
		closed := func(c net.Conn) bool { return c.SetWriteDeadline(time.Time{}) != nil } // by its client, who has seen its end
		waitFor(t, "the oldest connection is closed", func() bool { return closed(conns[0]) })
		if closed(conns[room-1]) {
			t.Errorf("HTTP/%d: more connections were closed than necessary", version)
		}
		waiter := newClient(t, node.ClientURL()) // one for each try would keep the node full of connections too new to close
		waitFor(t, "a call that may wait is served", func() bool {
			_, err := waiter.Acquire(t.Context(), &v1.AcquireRequest{Name: "a", Wait: durationpb.New(time.Second)})
			return err == nil
		})
		if !watcher.Receive() {
			t.Errorf("HTTP/%d: the stream has ended: %v", version, watcher.Err())
		}
	}
}
