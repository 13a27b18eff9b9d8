package controls

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"testing"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/dev/ports"
	"github.com/holdfast-dev/holdfast/server/internal/hang"
	"github.com/holdfast-dev/holdfast/server/internal/poll"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

const secret = "0123456789abcdef"

var wait = poll.Poller{Interval: 2 * time.Millisecond, Timeout: hang.Limit}

// node is an in-process node with the controls.
type node struct {
	*serve.Server
	t        *testing.T
	controls *controls
}

func startNode(t *testing.T) *node {
	t.Helper()
	t.Parallel()
	const timeout = 100 * time.Millisecond
	config := serve.Config{
		Dir: t.TempDir(), ClientAddr: ports.For(t), PeerAddr: ports.For(t), Bootstrap: true, AllowOrigins: []string{"*"},
		Timing: raftnode.Timing{Heartbeat: timeout, Election: timeout, Lease: timeout}, Logger: slog.New(slog.DiscardHandler),
	}
	must(t, Install(&config, secret))
	server, err := serve.Start(t.Context(), config)
	must(t, err)
	t.Cleanup(server.Kill)
	wait.Until(t, "readiness", server.Ready)
	return &node{server, t, config.Hooks.(*controls)}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (n *node) send(method, control string, header http.Header) (status int, body string) {
	n.t.Helper()
	req, err := http.NewRequestWithContext(context.Background(), method, n.ClientURL()+controlPrefix+control, nil)
	must(n.t, err)
	req.Header = header
	resp, err := ownClient.Do(req)
	must(n.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	must(n.t, err)
	return resp.StatusCode, string(text)
}

func (n *node) try(control string) (status int, body string) {
	n.t.Helper()
	return n.send(http.MethodPost, control, http.Header{"Authorization": {"Bearer " + secret}})
}

func (n *node) do(control string) string {
	n.t.Helper()
	status, body := n.try(control)
	if status != http.StatusOK {
		n.t.Fatalf("%s: status %d: %s", control, status, body)
	}
	return body
}

func (n *node) advance(d time.Duration) {
	n.t.Helper()
	n.do(fmt.Sprint("advance?ms=", d.Milliseconds()))
}

// cut cuts a link until the test restores it or ends.
func (n *node) cut(link string) {
	n.t.Helper()
	n.do("cut?link=" + link)
	n.t.Cleanup(func() { n.do("restore?link=" + link) })
}

// client returns a client of the given link, or a direct one if that is empty.
func (n *node) client(link string, opts ...holdfast.Option) *holdfast.Client {
	n.t.Helper()
	url := n.ClientURL()
	if link != "" {
		url += linkPrefix + link
	}
	c, err := holdfast.New(append(opts, holdfast.Endpoints(url), holdfast.WithLogger(slog.New(slog.DiscardHandler)))...)
	must(n.t, err)
	n.t.Cleanup(func() { c.Close(context.Background(), holdfast.ReleaseLocks()) })
	return c
}

func acquire(t *testing.T, c *holdfast.Client, name string, opts ...holdfast.AcquireOption) *holdfast.Handle {
	t.Helper()
	h, err := c.Lock(name).Acquire(t.Context(), opts...)
	must(t, err)
	t.Cleanup(func() { _ = h.Token() }) // a handle that is collected is released (HF-11.37)
	return h
}

// enqueue starts an acquire, and returns when observer sees it in the queue. Its error arrives on the channel.
func enqueue(t *testing.T, c, observer *holdfast.Client, name string, opts ...holdfast.AcquireOption) <-chan error {
	t.Helper()
	result := make(chan error, 1)
	go func() {
		h, err := c.Lock(name).Acquire(t.Context(), opts...)
		result <- err
		if err == nil {
			<-t.Context().Done()
			_ = h.Token()
		}
	}()
	wait.Until(t, "a waiter for "+name, func() bool {
		info, err := observer.GetLock(t.Context(), name)
		return err == nil && len(info.Waiters) > 0
	})
	return result
}

// expectFree checks whether a lock has neither holders nor tombstones.
func expectFree(t *testing.T, c *holdfast.Client, name string, want bool) {
	t.Helper()
	info, err := c.GetLock(t.Context(), name)
	must(t, err)
	if got := len(info.Holders)+len(info.Tombstones) == 0; got != want {
		t.Fatalf("%s: free is %v, want %v: %+v", name, got, want, info)
	}
}

func receive[T any](t *testing.T, what string, values <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-values:
	case <-time.After(wait.Timeout):
		t.Fatalf("timed out waiting for %s", what)
	}
	return value
}

func expectExpiry(t *testing.T, h *holdfast.Handle) {
	t.Helper()
	receive(t, "the loss of "+h.Name(), h.Lost())
	if got := h.LostReason(); got != holdfast.LostExpired {
		t.Errorf("%s was lost as %q, want %q", h.Name(), got, holdfast.LostExpired)
	}
}
