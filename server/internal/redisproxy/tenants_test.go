package redisproxy

import (
	"fmt"
	"io"
	"math"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// send writes an inline command, and does not wait for its reply.
func (c *client) send(command string) {
	c.Helper()
	_, err := io.WriteString(c.socket, command+"\r\n")
	c.check(err)
}

// guessDelayer stands for a node that delays its rejections (HF-16.9), here until the test ends.
type guessDelayer struct {
	guesses  chan struct{}
	timeouts *atomic.Int64
}

func (d guessDelayer) RoundTrip(req *http.Request) (*http.Response, error) {
	if !strings.HasPrefix(req.Header.Get("Authorization"), "Bearer guess") {
		return direct.RoundTrip(req)
	}
	select {
	case d.guesses <- struct{}{}:
	default:
	}
	<-req.Context().Done()
	d.timeouts.Add(1)
	return nil, req.Context().Err()
}

func TestWrongPasswordsDoNotBlockValidOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const guesses = 4 * maxNewCredentials
		var pools atomic.Int64
		node := guessDelayer{make(chan struct{}, guesses), new(atomic.Int64)}
		f := start(t, func(c *Config) {
			c.Cluster = append(c.Cluster, holdfast.WithTransport(func() http.RoundTripper { pools.Add(1); return node }))
		})
		for i := range guesses {
			f.dial().send(fmt.Sprint("AUTH guess", i))
		}
		for range maxNewCredentials {
			<-node.guesses
		}
		f.dial().run(`AUTH valid -> +OK`)
		if got := pools.Load(); got >= maxNewCredentials {
			t.Errorf("%d guesses created %d connection pools", guesses, got)
		}
		if got := node.timeouts.Load(); got > 0 {
			t.Errorf("the valid password waited for %d guesses to time out", got)
		}
		f.proxy.mu.Lock()
		defer f.proxy.mu.Unlock()
		for e := f.proxy.anonymous.conns.Front(); e != nil; e = e.Next() {
			e.Value.(*conn).cancel()
		}
	})
}

func TestConnectionsFitInMemory(t *testing.T) {
	for memory, want := range map[int64]int{1: 1, 460 << 20: 2300, math.MaxInt64: DefaultMaxConnections} {
		if got := ConnectionsWithin(memory); got != want {
			t.Errorf("%d bytes: got %d connections, want %d", memory, got, want)
		}
	}
}

func TestSpellingsOfOneTokenShareBackend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		for _, password := range []string{"token", "token ", "\ttoken\r\n"} {
			f.dial().expect(`\+OK`, "AUTH", password)
		}
		f.proxy.mu.Lock()
		defer f.proxy.mu.Unlock()
		if got := len(f.proxy.backends); got != 1 {
			t.Errorf("got %d backends, want 1", got)
		}
	})
}

// channelLock is a lock that lets virtual time pass while a goroutine waits for it.
type channelLock chan struct{}

func (l channelLock) Lock()   { l <- struct{}{} }
func (l channelLock) Unlock() { <-l }

func TestConnectionsOfOnePrincipalTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		f.proxy.mu.Lock()
		f.proxy.anonymous.turn = make(channelLock, 1)
		f.proxy.mu.Unlock()
		quiet, flood := f.dial(), f.dial()
		quiet.run(`AUTH token -> +OK`)
		f.proxy.anonymous.turn.Lock()
		flood.send("PING\r\nping")
		flood.read()
		quiet.run("SET k v NX EX 100 -> +OK\n DEL k -> :1")
		f.check(flood.socket.SetReadDeadline(time.Now().Add(50 * time.Millisecond)))
		if _, err := flood.r.Peek(1); err == nil {
			t.Error("a pipelined command ran out of turn")
		}
		f.proxy.anonymous.turn.Unlock()
		f.check(flood.socket.SetReadDeadline(time.Now().Add(time.Minute)))
		if got := flood.read(); got != "+PONG" {
			t.Errorf("got %q, want +PONG", got)
		}
	})
}

func TestCallsOfOnePrincipalAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		var clients []*client
		for range 2 * maxCalls {
			c := f.dial()
			c.run(`AUTH token -> +OK`)
			clients = append(clients, c)
		}
		arrived, proceed := make(chan struct{}, 16*maxCalls), make(chan struct{})
		f.onRPC(func(method string, send func() (*http.Response, error)) (*http.Response, error) {
			if method == "GetLock" {
				arrived <- struct{}{}
				<-proceed
			}
			return send()
		})
		for _, c := range clients {
			c.send("GET k")
		}
		synctest.Wait()
		if len(arrived) != maxCalls {
			t.Errorf("%d calls are in progress, want %d", len(arrived), maxCalls)
		}
		close(proceed)
		for _, c := range clients {
			if got := c.read(); got != "nil" {
				t.Errorf("got %q, want nil", got)
			}
		}
	})
}
