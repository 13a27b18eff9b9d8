package serve_test

import (
	"context"
	"crypto/rand"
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
	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

// startLowMemory starts a node whose memory limit allows 19 streams or 16 connections.
func startLowMemory(t *testing.T) *serve.Server {
	t.Helper()
	node, err := serve.StartInMemory(t.Context(), serve.Config{
		Dir: memdir.New(t), ClientAddr: anyAddress, PeerAddr: anyAddress, Bootstrap: true, Logger: slog.New(slog.DiscardHandler),
		MemoryLimit: 1 << 20,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(node.Kill)
	waitForLeader(t, node)
	return node
}

// HF-10.6: streams and blocking calls share half of the memory limit. Other requests are still
// served when that budget is exhausted.
func TestStreamsAndBlockingCallsShareMemoryBudget(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		node := startLowMemory(t)
		c := newClient(t, node.ClientURL())
		watch := func(ctx context.Context) error {
			stream, err := c.WatchLocks(ctx, &v1.WatchLocksRequest{Namespace: "n" + strings.ToLower(rand.Text())}) // each as a new tenant
			if err != nil {
				return err
			}
			t.Cleanup(func() { _ = stream.Close() })
			_, err = stream.Receive()
			return err
		}
		streams, endStreams := context.WithCancel(t.Context())
		defer endStreams()
		var streamErr error
		for n := 0; streamErr == nil; n++ {
			if streamErr = watch(streams); (streamErr != nil) != (n == 19) {
				t.Fatalf("stream %d: %v", n, streamErr)
			}
		}
		wait := &v1.AcquireRequest{Name: "b", Wait: durationpb.New(time.Minute)}
		_, waitErr := c.Acquire(t.Context(), wait)
		for _, err := range []error{streamErr, waitErr} {
			if got := errorDetail(t, err); got.GetReason() != v1.ErrorReason_ERROR_REASON_RATE_LIMITED || !strings.Contains(got.GetMessage(), "memory") {
				t.Errorf("got %v, want RATE_LIMITED due to memory", got)
			}
		}
		newClient(t, node.ClientURL()).mustAcquire(&v1.AcquireRequest{Name: "a"})

		endStreams()
		waitFor(t, "a new stream is admitted", func() bool { return watch(t.Context()) == nil })
		for range 30 { // would exhaust the budget if calls leaked their reservations
			got := c.mustAcquire(wait)
			if _, err := c.Release(t.Context(), &v1.ReleaseRequest{GrantId: got.GetGrant().GetId(), SessionId: got.GetSessionId()}); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// HF-10.6: a client that leaks connections cannot lock out others, and active connections are never
// evicted.
func TestIdleConnectionsAreEvicted(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		for _, version := range []int{1, 2} {
			node := startLowMemory(t)
			watcher, err := newClient(t, node.ClientURL()).WatchLocks(t.Context(), &v1.WatchLocksRequest{})
			if err != nil {
				t.Fatal(err)
			}
			receive(t, watcher)
			t.Cleanup(func() { _ = watcher.Close() })
			var conns []net.Conn
			leakConnection := func() bool {
				transport := &http.Transport{Protocols: new(http.Protocols), DialContext: serve.TestNetwork.DialContext}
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
			const capacity = 15 // excluding the watcher's connection
			waitFor(t, "the first connection is served", leakConnection)
			// The server marks a connection idle only after responding. Wait, so that the first
			// connection is clearly the oldest.
			time.Sleep(time.Second)
			for range capacity {
				waitFor(t, "a new connection is served", leakConnection)
			}
			closed := func(c net.Conn) bool { return c.SetWriteDeadline(time.Time{}) != nil } // the transport closes it on EOF
			waitFor(t, "the oldest connection is closed", func() bool { return closed(conns[0]) })
			if closed(conns[capacity-1]) {
				t.Errorf("HTTP/%d: more connections were closed than necessary", version)
			}
			// Reuse one client. A new one per attempt would fill the node with connections that are too
			// young to evict.
			waiter := newClient(t, node.ClientURL())
			waitFor(t, "a blocking acquire is served", func() bool {
				_, err := waiter.Acquire(t.Context(), &v1.AcquireRequest{Name: "a", Wait: durationpb.New(time.Second)})
				return err == nil
			})
			if _, err := watcher.Receive(); err != nil {
				t.Errorf("HTTP/%d: active stream was closed: %v", version, err)
			}
		}
	})
}
