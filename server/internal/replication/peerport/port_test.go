package peerport

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/holdfast-dev/holdfast/server/internal/dev/memnet"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// network connects the ports of all tests.
var network = new(memnet.Network)

func listen(t *testing.T, node, cluster string) *Port {
	t.Helper()
	p, err := Listen(Config{Listen: "127.0.0.1:0", Network: network, NodeID: node, ClusterID: cluster, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return p
}

// echo runs an echo server on l until the test ends.
func echo(t *testing.T, l net.Listener) {
	var running sync.WaitGroup
	running.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			running.Go(func() {
				defer func() { _ = c.Close() }()
				_, _ = io.Copy(c, c)
			})
		}
	})
	t.Cleanup(func() { _ = l.Close(); running.Wait() })
}

func roundTrip(c net.Conn, s string) error {
	defer func() { _ = c.Close() }()
	if _, err := io.WriteString(c, s); err != nil {
		return err
	}
	got := make([]byte, len(s))
	if _, err := io.ReadFull(c, got); err != nil {
		return err
	}
	if string(got) != s {
		return errors.New("got " + string(got))
	}
	return nil
}

func TestRaftAndHTTPSharePort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := listen(t, "a", "c1"), listen(t, "b", "c1")
		echo(t, a.Raft())
		echo(t, a.HTTP())
		var wg sync.WaitGroup
		for range 20 {
			wg.Go(func() {
				c, err := b.Raft().Dial("", a.Addr(), time.Minute)
				if err == nil {
					err = roundTrip(c, "an entry")
				}
				if err != nil {
					t.Errorf("raft: %v", err)
				}
			})
			wg.Go(func() {
				c, err := b.DialContext(t.Context(), "tcp", a.Addr())
				if err == nil {
					err = roundTrip(c, "a request")
				}
				if err != nil {
					t.Errorf("http: %v", err)
				}
			})
		}
		wg.Wait()
	})
}

func TestCleartextHTTP2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := listen(t, "a", "c1"), listen(t, "b", "c1")
		var protocols http.Protocols
		protocols.SetUnencryptedHTTP2(true)
		server := &http.Server{Protocols: &protocols, ReadHeaderTimeout: time.Minute,
			Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Proto) })}
		done := make(chan struct{})
		go func() { defer close(done); _ = server.Serve(a.HTTP()) }()
		transport := &http.Transport{Protocols: &protocols, DialContext: b.DialContext}
		res, err := (&http.Client{Transport: transport}).Get("http://" + a.Addr() + "/")
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(res.Body)
		_ = res.Body.Close()
		if err != nil || string(body) != "HTTP/2.0" {
			t.Errorf("got %q, %v", body, err)
		}
		transport.CloseIdleConnections()
		_ = server.Close()
		<-done
	})
}

func TestHandshakeRejectsOtherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := listen(t, "a", "c1"), listen(t, "b", "c2")
		for kind, dial := range map[string]func() (net.Conn, error){
			"raft": func() (net.Conn, error) { return b.Raft().Dial("", a.Addr(), time.Minute) },
			"http": func() (net.Conn, error) { return b.DialContext(t.Context(), "tcp", a.Addr()) },
		} {
			_, err := dial()
			var rejected *HandshakeError
			if !errors.As(err, &rejected) || rejected.Code != codeForeign || rejected.Theirs != "c1" || rejected.Ours != "c2" {
				t.Errorf("%s: got %v", kind, err)
				continue
			}
			want := "node a at " + a.Addr() + " belongs to cluster c1, but this node belongs to cluster c2"
			if err.Error() != want || rejected.Hint() == "" {
				t.Errorf("%s: got %q, want %q", kind, err, want)
			}
		}
	})
}

func TestNodeWithoutClusterCanOnlyDialHTTP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		member, joiner := listen(t, "a", "c1"), listen(t, "b", "")
		echo(t, member.HTTP())
		echo(t, member.Raft())
		echo(t, joiner.Raft())
		c, err := joiner.DialContext(t.Context(), "tcp", member.Addr())
		if err != nil {
			t.Fatal(err)
		}
		if err := roundTrip(c, "join request"); err != nil {
			t.Fatal(err)
		}
		var rejected *HandshakeError
		if _, err := joiner.Raft().Dial("", member.Addr(), time.Minute); !errors.As(err, &rejected) || rejected.Code != codeNoCluster {
			t.Errorf("Raft from a node without a cluster: got %v", err)
		}
		if _, err := member.Raft().Dial("", joiner.Addr(), time.Minute); !errors.As(err, &rejected) || rejected.Code != codeNoCluster {
			t.Errorf("Raft to a node without a cluster: got %v", err)
		}
		if _, err := member.DialContext(t.Context(), "tcp", joiner.Addr()); !errors.As(err, &rejected) || rejected.Code != codeNoCluster {
			t.Errorf("HTTP to a node without a cluster: got %v", err)
		}
		joiner.SetClusterID("c1")
		c, err = member.Raft().Dial("", joiner.Addr(), time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		if err := roundTrip(c, "an entry"); err != nil {
			t.Fatal(err)
		}
	})
}

// If b takes over c's address, Raft must not count b's acknowledgements as c's.
func TestDialRejectsWrongNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := listen(t, "a", "c1"), listen(t, "b", "c1")
		echo(t, b.Raft())
		_, err := a.Raft().Dial("c", b.Addr(), time.Minute)
		var rejected *HandshakeError
		if !errors.As(err, &rejected) || rejected.Code != codeWrongNode || rejected.Hint() == "" {
			t.Fatalf("got %v", err)
		}
		if want := "found node b at " + b.Addr() + ", expected node c"; err.Error() != want {
			t.Errorf("got %q, want %q", err, want)
		}
		c, err := a.Raft().Dial("b", b.Addr(), time.Minute)
		if err == nil {
			err = roundTrip(c, "an entry")
		}
		if err != nil {
			t.Error(err)
		}
	})
}

func TestHandshakeRejectsOtherVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := listen(t, "a", "c1")
		c, err := network.DialContext(t.Context(), "tcp", a.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		ours := hello{version: 9, kind: byte(kindRaft), cluster: "c1", node: "b"}
		_, err = clientHandshake(c, "", a.Addr(), ours, time.Now().Add(time.Minute))
		var rejected *HandshakeError
		if !errors.As(err, &rejected) || rejected.Code != codeVersion || rejected.Theirs != "1" || rejected.Ours != "9" {
			t.Fatalf("got %v", err)
		}
	})
}

func TestHandshakeRejectsUnknownKind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := listen(t, "a", "c1")
		c, err := network.DialContext(t.Context(), "tcp", a.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		_, err = clientHandshake(c, "", a.Addr(), hello{version: version, kind: 7, cluster: "c1"}, time.Now().Add(time.Minute))
		var rejected *HandshakeError
		if !errors.As(err, &rejected) || rejected.Code != codeKind {
			t.Fatalf("got %v", err)
		}
	})
}

// sendRaw writes to the port and returns all data received until the port closes the connection.
func sendRaw(t *testing.T, p *Port, send string) string {
	t.Helper()
	c, err := network.DialContext(t.Context(), "tcp", p.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	if _, err := io.WriteString(c, send); err != nil {
		t.Fatal(err)
	}
	if err := c.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	got, err := io.ReadAll(c)
	var timeout net.Error
	if errors.As(err, &timeout) && timeout.Timeout() {
		t.Fatal("port did not close the connection")
	}
	return string(got)
}

func TestNonPeerConnectionsAreClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := listen(t, "a", "c1")
		if got := sendRaw(t, p, "GET / HTTP/1.1\r\n\r\n"); !strings.Contains(got, "clients use the client port") {
			t.Errorf("HTTP response = %q, want a pointer to the client port", got)
		}
		for name, send := range map[string]string{
			"no data":         "",
			"truncated hello": magic + "\x01",
			"garbage":         strings.Repeat("\xff", 100),
			"oversized ID":    magic + "\x01\x01\xff",
		} {
			if got := sendRaw(t, p, send); got != "" {
				t.Errorf("%s: got response %q, want none", name, got)
			}
		}
	})
}

func TestDialDetectsOtherProtocol(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, err := network.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		done := make(chan struct{})
		go func() {
			defer close(done)
			c, err := l.Accept()
			if err == nil {
				_, _ = io.WriteString(c, "SSH-2.0-OpenSSH_9.6\r\n")
				_, _ = io.Copy(io.Discard, c)
				_ = c.Close()
			}
		}()
		_, err = listen(t, "a", "c1").DialContext(t.Context(), "tcp", l.Addr().String())
		if !errors.Is(err, errNotPeer) || !strings.Contains(err.Error(), "is not the peer port") {
			t.Errorf("got %v", err)
		}
		<-done
		_ = l.Close()
	})
}

func TestDialTimesOutOnUnresponsivePeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, err := network.Listen("tcp", "127.0.0.1:0") // connections succeed, but are never accepted
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = l.Close() }()
		p := listen(t, "a", "c1")
		if _, err := p.Raft().Dial("", l.Addr().String(), 20*time.Millisecond); err == nil {
			t.Error("Dial succeeded, want a timeout")
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := p.DialContext(ctx, "tcp", l.Addr().String()); err == nil {
			t.Error("DialContext succeeded with a cancelled context")
		}
	})
}

// The errors must be those of the operating system.
func TestListenReportsAddressInUse(t *testing.T) {
	a, err := Listen(Config{Listen: "127.0.0.1:0", NodeID: "a"})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = a.Close() }()
	_, err = Listen(Config{Listen: a.Addr(), NodeID: "b"})
	var listenErr *ListenError
	if !errors.As(err, &listenErr) || !listenErr.InUse || listenErr.Hint() == "" {
		t.Fatalf("got %v", err)
	}
	if want := "peer port " + a.Addr() + " is already in use"; err.Error() != want {
		t.Errorf("got %q, want %q", err, want)
	}
	if _, err = Listen(Config{Listen: "256.0.0.1:x", NodeID: "b"}); !errors.As(err, &listenErr) || listenErr.InUse {
		t.Errorf("got %v", err)
	}
}

func TestCloseClosesInboundConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := listen(t, "a", "c1"), listen(t, "b", "c1")
		c, err := b.Raft().Dial("", a.Addr(), time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		accepted, err := a.Raft().Accept()
		if err != nil {
			t.Fatal(err)
		}
		waiting, err := b.DialContext(t.Context(), "tcp", a.Addr()) // never accepted
		if err != nil {
			t.Fatal(err)
		}
		if err := a.Close(); err != nil {
			t.Fatal(err)
		}
		for _, conn := range []net.Conn{c, accepted, waiting} {
			if _, err := conn.Read(make([]byte, 1)); err == nil {
				t.Error("connection is still open after Close")
			}
			_ = conn.Close()
		}
		if _, err := a.HTTP().Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("accept after close: %v", err)
		}
		if err := b.Raft().Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := b.Raft().Dial("", a.Addr(), time.Minute); !errors.Is(err, net.ErrClosed) {
			t.Errorf("dial after close: %v", err)
		}
	})
}

func TestAddrReturnsAdvertisedAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, err := Listen(Config{Listen: "127.0.0.1:0", Network: network, Advertise: "db1.example:7481", NodeID: "a"})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = p.Close() }()
		if got := p.Raft().Addr().String(); got != "db1.example:7481" || p.ListenAddr().String() == got {
			t.Errorf("advertises %s, listens on %s", got, p.ListenAddr())
		}
	})
}

func TestAskReportsLostLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := listen(t, "n-a", "c-1"), listen(t, "n-b", "c-1")
		ask := func(from *Port, leaderID string) (bool, error) {
			return from.Raft().Ask("n-b", b.Addr(), leaderID, 5*time.Second)
		}
		if lostLeader, err := ask(a, "n-c"); lostLeader || err != nil {
			t.Errorf("Ask without a handler = %v, %v; want false, nil", lostLeader, err)
		}
		b.Raft().Answer(func(node string) bool { return node == "n-c" })
		for leaderID, want := range map[string]bool{"n-c": true, "n-d": false} {
			if lostLeader, err := ask(a, leaderID); lostLeader != want || err != nil {
				t.Errorf("%s: %v, %v", leaderID, lostLeader, err)
			}
		}
		var rejected *HandshakeError
		if _, err := ask(listen(t, "n-x", "c-2"), "n-c"); !errors.As(err, &rejected) || rejected.Code != codeForeign {
			t.Errorf("Ask from another cluster: got %v, want a HandshakeError", err)
		}
		if _, err := a.Raft().Ask("n-other", b.Addr(), "n-c", 5*time.Second); !errors.As(err, &rejected) {
			t.Errorf("Ask with the wrong node ID: got %v, want a HandshakeError", err)
		}
	})
}

// Dials to a frozen node must not delay shutdown.
func TestCloseAbortsDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		frozen, err := network.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = frozen.Close() }()
		p, err := Listen(Config{Listen: "127.0.0.1:0", Network: network, NodeID: "a", ClusterID: "c-1", HandshakeTimeout: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = p.Close() }()
		dialled := make(chan error, 1)
		go func() {
			_, err := p.Raft().Dial("b", frozen.Addr().String(), time.Hour)
			dialled <- err
		}()
		conn, err := frozen.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = conn.Close() }()
		_ = p.Raft().Close()
		select {
		case err := <-dialled:
			if !errors.Is(err, net.ErrClosed) {
				t.Errorf("got %v", err)
			}
		case <-time.After(20 * time.Second):
			t.Error("Dial did not return after Close")
		}
	})
}

// Sending a snapshot to a frozen node must not delay shutdown.
func TestCloseClosesOutboundConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := listen(t, "a", "c-1"), listen(t, "b", "c-1")
		echo(t, b.Raft())
		conn, err := a.Raft().Dial("b", b.Addr(), time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		_ = a.Raft().Close()
		if err := roundTrip(conn, "ping"); !errors.Is(err, net.ErrClosed) {
			t.Errorf("got %v", err)
		}
	})
}

func TestRejectionWarningsAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := listen(t, "n1", "c")
		if first, second := p.rejectionLogLevel(), p.rejectionLogLevel(); first != slog.LevelWarn || second != slog.LevelDebug {
			t.Errorf("levels = %v, %v; want WARN, DEBUG", first, second)
		}
		time.Sleep(warnInterval)
		if later := p.rejectionLogLevel(); later != slog.LevelWarn {
			t.Errorf("level after warnInterval = %v, want WARN", later)
		}
	})
}
