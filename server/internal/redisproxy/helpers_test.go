package redisproxy

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memnet"
	"github.com/holdfast-dev/holdfast/server/internal/redisproxy/wire"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

const (
	acquireScript = `for _, k in ipairs(KEYS) do if redis.call("exists", k) == 1 then return 0 end; end
		for _, k in ipairs(KEYS) do redis.call("set", k, ARGV[1], "PX", ARGV[2]) end return #KEYS`
	// obtainScript reads before it acquires, and extends a lock that has the same value.
	obtainScript = `local holder = redis.call("get", KEYS[1])
		if holder and holder ~= ARGV[1] then return 0 end redis.call("set", KEYS[1], ARGV[1], "PX", ARGV[2]) return 1`
	extendScript  = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("pexpire", KEYS[1], ARGV[2]) end return 0`
	releaseScript = `local n = 0 for _, k in ipairs(KEYS) do
		if redis.call("get", k) == ARGV[1] then n = n + redis.pcall("del", k) end; end return n`
)

// network connects the nodes, proxies and clients of all tests. Each test runs in a synctest bubble.
var network memnet.Network

// direct sends requests straight to a node. It keeps no connections, so that none outlives a bubble.
var direct = &http.Transport{DialContext: network.DialContext, DisableKeepAlives: true}

// startNode starts a cluster of one node, and returns its URL.
func startNode(t *testing.T) string {
	t.Helper()
	const timeout = 100 * time.Millisecond
	node, err := serve.Start(t.Context(), serve.Config{Dir: memdir.New(t), Network: &network, Bootstrap: true, Version: "test",
		ClientAddr: network.FreeAddr(), PeerAddr: network.FreeAddr(), AdminAddr: network.FreeAddr(),
		Timing: raftnode.Timing{Heartbeat: timeout, Election: timeout, Lease: timeout}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		node.Kill()
		time.Sleep(time.Second) // net/http sleeps before it closes some connections
	})
	time.Sleep(time.Second)
	if !node.Ready() {
		t.Fatal("the node is not ready")
	}
	return node.ClientURL()
}

// newSDK returns a client of the node at url.
func newSDK(t *testing.T, url string) *holdfast.Client {
	t.Helper()
	sdk, err := holdfast.New(holdfast.Endpoints(url), holdfast.WithTransport(func() http.RoundTripper { return direct }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { sdk.Close(context.Background(), holdfast.ReleaseLocks()) })
	return sdk
}

// fixture is a node, a proxy and an SDK client.
type fixture struct {
	*testing.T
	url     string
	proxy   *Server
	address string
	sdk     *holdfast.Client
	stop    func()
	// intercept, if set, handles the proxy's RPCs. send forwards the request.
	intercept atomic.Pointer[func(method string, send func() (*http.Response, error)) (*http.Response, error)]
}

func (f *fixture) RoundTrip(req *http.Request) (*http.Response, error) {
	send := func() (*http.Response, error) { return direct.RoundTrip(req) }
	if intercept := f.intercept.Load(); intercept != nil {
		return (*intercept)(path.Base(req.URL.Path), send)
	}
	return send()
}

func (f *fixture) onRPC(intercept func(method string, send func() (*http.Response, error)) (*http.Response, error)) {
	f.intercept.Store(&intercept)
}

func start(t *testing.T, adjust ...func(*Config)) *fixture {
	f := &fixture{T: t, url: startNode(t)}
	config := Config{
		Cluster: []holdfast.Option{holdfast.Endpoints(f.url), holdfast.WithTransport(func() http.RoundTripper { return f })}, Timeout: 10 * time.Second,
		MaxExtension: DefaultMaxExtension, MaxConnections: DefaultMaxConnections, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	}
	for _, change := range adjust {
		change(&config)
	}
	listener, err := network.Listen("tcp", "127.0.0.1:0")
	f.check(err)
	f.proxy, f.address = New(config), listener.Addr().String()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		f.proxy.Serve(ctx, listener)
	}()
	f.stop = cancel
	t.Cleanup(func() {
		cancel()
		<-done
	})
	f.sdk = newSDK(t, f.url)
	return f
}

// rpc returns a client that bypasses the proxy.
func (f *fixture) rpc() *connect.Client { return rpcclient.New(&http.Client{Transport: direct}, f.url) }

func (f *fixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

type client struct {
	*fixture
	socket net.Conn
	r      *bufio.Reader
}

func (f *fixture) dial() *client {
	socket, err := network.DialContext(f.Context(), "tcp", f.address)
	f.check(err)
	f.Cleanup(func() { socket.Close() })
	f.check(socket.SetDeadline(time.Now().Add(time.Hour)))
	return &client{f, socket, bufio.NewReader(socket)}
}

// do sends the words of a command, of which those with @ stand for the scripts. It returns the
// reply on one line, with the prefix of each value but no lengths of strings.
func (c *client) do(command string, more ...any) string {
	c.Helper()
	scripts := map[string]string{"@acquire": acquireScript, "@obtain": obtainScript, "@extend": extendScript, "@release": releaseScript}
	var args []any
	for word := range strings.FieldsSeq(command) {
		if source, ok := scripts[word]; ok {
			word = source
		}
		args = append(args, word)
	}
	c.check(wire.WriteReply(c.socket, 2, append(args, more...)))
	return c.read()
}

func (c *client) read() string {
	line, err := c.r.ReadString('\n')
	if err != nil {
		return "closed"
	}
	line = strings.TrimSuffix(line, "\r\n")
	n, _ := strconv.Atoi(line[1:])
	switch line[0] {
	case '$':
		if n < 0 {
			return "nil"
		}
		text := make([]byte, n+2)
		_, err := io.ReadFull(c.r, text)
		c.check(err)
		return "$" + string(text[:n])
	case '%':
		n *= 2
		fallthrough
	case '*':
		for range n {
			line += " " + c.read()
		}
	}
	return line
}

func (c *client) expect(want, command string, more ...any) {
	c.Helper()
	if got := c.do(command, more...); !regexp.MustCompile("^(?s:" + strings.ReplaceAll(want, "...", ".*") + ")$").MatchString(got) {
		c.Errorf("%s %q: got %q, want %q", command, more, got, want)
	}
}

// run checks lines of the form "command -> reply". In a reply, ... matches any text and # any digit.
func (c *client) run(transcript string) {
	c.Helper()
	for line := range strings.Lines(strings.TrimSpace(transcript)) {
		command, want, _ := strings.Cut(strings.TrimSpace(line), " -> ")
		c.expect(strings.NewReplacer(`\.\.\.`, "...", "#", `\d`).Replace(regexp.QuoteMeta(want)), command)
	}
}
