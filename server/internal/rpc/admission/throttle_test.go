package admission

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// During a burst, an unthrottled goroutine must be scheduled after a few readers, not after all.
func TestReadThrottleYieldsToOtherGoroutines(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const readers = 10_000
	throttle := &Throttle{}
	var admitted atomic.Int64
	longestRun := int64(0)
	start := make(chan struct{}) // releases the readers together
	var wg sync.WaitGroup
	for range readers {
		wg.Go(func() {
			<-start
			throttle.Take(t.Context(), Lane{}, 1)
			admitted.Add(1)
		})
	}
	close(start)
	for before := int64(0); before < readers; {
		runtime.Gosched()
		now := admitted.Load()
		longestRun = max(longestRun, now-before)
		before = now
	}
	wg.Wait()
	if longestRun > readers/10 {
		t.Errorf("%d reads were admitted in one scheduler round, want about %d", longestRun, readsPerRound)
	}
}

// Handlers must see the TLS state, whichever of the two listeners is outermost.
func TestThrottledListenerPreservesTLS(t *testing.T) {
	fixture := httptest.NewTLSServer(nil) // provides a certificate and a client that trusts it
	defer fixture.Close()
	for name, wrap := range map[string]func(net.Listener) net.Listener{
		"TLS outermost":      func(l net.Listener) net.Listener { return tls.NewListener(new(Throttle).Listener(l), fixture.TLS) },
		"throttle outermost": func(l net.Listener) net.Listener { return new(Throttle).Listener(tls.NewListener(l, fixture.TLS)) },
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				if r.TLS == nil {
					t.Error("Request.TLS is nil")
				}
			}))
			server.Listener = wrap(server.Listener)
			server.Start()
			defer server.Close()
			resp, err := fixture.Client().Get("https://" + server.Listener.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
		})
	}
}

// stalledThrottle returns a Throttle whose scheduler round lasts until the test calls refillLoop, as if other
// goroutines were using the CPU. The round has no tokens left.
func stalledThrottle() *Throttle { return &Throttle{refilling: true, taken: readsPerRound} }

// HF-10.10: the wait for the CPU is the age of the oldest goroutine in the queue.
func TestThrottleDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		throttle := stalledThrottle()
		time.Sleep(time.Second)
		if got := throttle.Delay(); got != 0 {
			t.Errorf("Delay() = %v without a queue, want 0", got)
		}
		var waited [2 * readsPerRound]time.Duration
		var wg sync.WaitGroup
		for i := range waited {
			wg.Go(func() { waited[i] = throttle.Take(t.Context(), Lane{}, 1) })
			time.Sleep(time.Second)
		}
		want := time.Duration(len(waited)) * time.Second
		if got := throttle.Delay(); got != want {
			t.Errorf("Delay() = %v, want %v", got, want)
		}
		throttle.refillLoop()
		wg.Wait()
		if first, last := waited[0], waited[len(waited)-1]; first != want || last != time.Second {
			t.Errorf("Take() returned %v to the first and %v to the last, want %v and 1s", first, last, want)
		}
		if got := throttle.Delay(); got != 0 {
			t.Errorf("Delay() = %v after the queue has drained, want 0", got)
		}
	})
}

// HF-10.10: lanes are served round-robin, so a flood in one lane does not delay the others.
func TestThrottleLanesAreServedRoundRobin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		throttle := stalledThrottle()
		var flood, others atomic.Int64
		take := func(admitted *atomic.Int64, lane Lane, tokens int) {
			go func() {
				throttle.Take(t.Context(), lane, tokens)
				admitted.Add(1)
			}()
			synctest.Wait()
		}
		for range 100 {
			take(&flood, Lane{Principal: "busy"}, 10)
		}
		take(&others, Lane{Principal: "busy", Renewals: true}, 1)
		take(&others, Lane{Principal: "quiet"}, 1)
		throttle.mu.Lock()
		throttle.issueLocked(22)
		throttle.mu.Unlock()
		synctest.Wait()
		if flood.Load() != 2 || others.Load() != 2 {
			t.Errorf("22 tokens admitted %d large requests and %d of other lanes, want 2 and 2", flood.Load(), others.Load())
		}
		throttle.refillLoop()
	})
}

// HF-10.10: renewals get most of the CPU time if they need it, but do not stop the other lanes.
func TestRenewalsGetMostTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		throttle := stalledThrottle()
		var admitted [3]atomic.Int64
		for range 100 {
			for i, lane := range []Lane{{kind: handshakes}, {Principal: "crowd"}, {Principal: "crowd", Renewals: true}} {
				go func() {
					throttle.Take(t.Context(), lane, 1)
					admitted[i].Add(1)
				}()
				synctest.Wait()
			}
		}
		for range 10 { // A turn continues in the next round.
			throttle.mu.Lock()
			throttle.issueLocked(minReadsPerRound)
			throttle.mu.Unlock()
		}
		synctest.Wait()
		got := [...]int64{admitted[0].Load(), admitted[1].Load(), admitted[2].Load()}
		if want := [...]int64{4, 4, 32}; got != want {
			t.Errorf("40 tokens admitted %v handshakes, requests and renewals, want %v", got, want)
		}
		throttle.refillLoop()
	})
}

// HF-10.10: input waits for a token per KiB, has no more weight among renewals, and counts against its sender.
func TestBulkInputIsChargedBySize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const kib = 16
		throttle := stalledThrottle()
		var counted, victims atomic.Int64
		throttle.OnQueuedInput(func(principal string, tokens int) {
			if principal == "flood" {
				counted.Add(int64(tokens))
			}
		})
		for range 100 {
			server, client := net.Pipe()
			socket := &throttledConn{Conn: server, throttle: throttle}
			socket.lane.Store(&Lane{Principal: "flood", Renewals: true})
			go func() { _, _ = socket.Read(make([]byte, kib<<10)) }()
			_, _ = client.Write(make([]byte, kib<<10))
			go func() {
				throttle.Take(t.Context(), Lane{Principal: "victim"}, 1)
				victims.Add(1)
			}()
			synctest.Wait()
		}
		time.Sleep(time.Millisecond)
		throttle.mu.Lock()
		throttle.issueLocked(4 * kib)
		throttle.mu.Unlock()
		synctest.Wait()
		if counted.Load() != 2*kib || victims.Load() < 2*kib-2 {
			t.Errorf("%d tokens admitted %d KiB and %d requests, want half of them for each", 4*kib, counted.Load(), victims.Load())
		}
		throttle.refillLoop()
	})
}

// HF-10.10: a holder's next renewal does not wait behind the input of a crowd.
func TestLaneOfInput(t *testing.T) {
	const renewal, other = Renewal, Work
	for _, tc := range []struct {
		name       string
		protoMajor int
		requests   []Purpose
		overtakes  bool
	}{
		{"after a renewal", 1, []Purpose{other, renewal}, true},
		{"after a read on a session's HTTP/2 connection", 2, []Purpose{renewal, other, other}, true},
		{"after an event stream", 2, []Purpose{NewSession, Events}, true},
		{"after a read on another HTTP/2 connection", 2, []Purpose{other, other}, false},
		{"after a read over HTTP/1.1, whose requests wait only as input", 1, []Purpose{renewal, other}, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				throttle := stalledThrottle()
				for range 100 {
					readAfter(t, throttle, 1, other)
				}
				done := readAfter(t, throttle, tc.protoMajor, tc.requests...)
				throttle.mu.Lock()
				throttle.issueLocked(2)
				throttle.mu.Unlock()
				synctest.Wait()
				if got := done.Load(); got != tc.overtakes {
					t.Errorf("read after two tokens: %t, want %t", got, tc.overtakes)
				}
				throttle.refillLoop()
			})
		})
	}
}

// readAfter queues the input of a connection that has carried the given requests. The result is set when it has been read.
func readAfter(t *testing.T, throttle *Throttle, protoMajor int, requests ...Purpose) *atomic.Bool {
	server, client := net.Pipe()
	socket, done := &throttledConn{Conn: server, throttle: throttle}, new(atomic.Bool)
	ctx := context.WithValue(t.Context(), exchangeKey{}, &exchange{conn: &conn{socket: socket}})
	for _, purpose := range requests { // Another throttle admits them, because this one may be stalled.
		new(Throttle).Admit((&http.Request{ProtoMajor: protoMajor}).WithContext(ctx), "", purpose)
	}
	go func() {
		_, err := socket.Read(make([]byte, 1))
		done.Store(err == nil)
	}()
	_, _ = client.Write([]byte{0})
	synctest.Wait()
	return done
}

// HF-10.10: a rejection waits for a token, but is no reason to refuse the calls of others.
func TestRejectionsArePaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget := NewBudget(0)
		budget.Throttle.refilling, budget.Throttle.taken = true, readsPerRound
		go budget.PaceRejection(&http.Request{ProtoMajor: 2, Body: http.NoBody})
		time.Sleep(time.Second)
		if inFlight, delay := budget.Stats().InFlight, budget.Throttle.Delay(); inFlight != 1 || delay != 0 {
			t.Errorf("got %d requests in flight and a delay of %v, want 1 and 0", inFlight, delay)
		}
		budget.Throttle.refillLoop()
	})
}

// HF-10.10: the wait of a client without a session is no reason to slow down the others.
func TestNewcomersCauseNoDelay(t *testing.T) {
	for _, tc := range []struct {
		name                   string
		requests               []Purpose
		delay, connectionDelay time.Duration
	}{
		{"new connection", nil, 0, time.Second},
		{"cluster identity check", []Purpose{Lookup}, 0, 0},
		{"new session", []Purpose{Lookup, NewSession}, 0, 0},
		{"further reads", []Purpose{Lookup, Lookup}, time.Second, 0},
		{"work", []Purpose{Work}, time.Second, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			throttle := stalledThrottle()
			readAfter(t, throttle, 2, tc.requests...)
			time.Sleep(time.Second)
			for _, when := range []string{"before", "after"} {
				if got, connection := throttle.Delay(), throttle.ConnectionDelay(); got != tc.delay || connection != tc.connectionDelay {
					t.Errorf("%s, %s a round: got delays of %v and %v, want %v and %v", tc.name, when, got, connection, tc.delay, tc.connectionDelay)
				}
				issue(throttle, 0)
			}
			throttle.refillLoop()
		})
	}
}

func issue(throttle *Throttle, tokens int) {
	throttle.mu.Lock()
	throttle.issueLocked(tokens)
	throttle.mu.Unlock()
	synctest.Wait()
}

// endlessListener always has another connection in its backlog.
type endlessListener struct{ net.Listener }

func (endlessListener) Accept() (net.Conn, error) { return struct{ net.Conn }{}, nil }

// HF-10.10: a node accepts a bounded number of connections per scheduler round.
func TestAcceptsArePaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		throttle := stalledThrottle()
		var accepted atomic.Int64
		go func() {
			for listener := throttle.Listener(endlessListener{}); accepted.Load() < 1000; accepted.Add(1) {
				_, _ = listener.Accept() // never fails
			}
		}()
		synctest.Wait()
		issue(throttle, 1)
		if got := accepted.Load(); got != 2*acceptsPerToken-1 {
			t.Errorf("accepted %d connections with one token, want %d", got, 2*acceptsPerToken-1)
		}
		throttle.refillLoop()
	})
}

// HF-10.10: new connections are served latest first, each in the time of many requests, and none is closed for its wait.
func TestCrowdOfConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		throttle := stalledThrottle()
		var crowd, requests []*atomic.Bool
		for range 100 {
			crowd, requests = append(crowd, readAfter(t, throttle, 1)), append(requests, readAfter(t, throttle, 1, Work))
		}
		time.Sleep(time.Minute)
		issue(throttle, 2*(connectionTokens+1))
		if first := slices.IndexFunc(crowd, (*atomic.Bool).Load); first != len(crowd)-1 || !requests[connectionTokens].Load() {
			t.Errorf("the first connection that was served is number %d, want only the last, and %d requests", first, connectionTokens+1)
		}
		throttle.refillLoop()
		synctest.Wait()
		if i := slices.IndexFunc(crowd, func(done *atomic.Bool) bool { return !done.Load() }); i >= 0 {
			t.Errorf("connection %d was not served", i)
		}
	})
}

// HF-10.10: a new connection's wait does not count against the time that its client has for the header.
func TestWaitOfConnectionExtendsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		throttle := stalledThrottle()
		time.AfterFunc(time.Minute, throttle.refillLoop)
		server, client := net.Pipe()
		defer client.Close()
		go func() { _, _ = client.Write([]byte("ab")) }()
		socket := &throttledConn{Conn: server, throttle: throttle}
		_ = socket.SetReadDeadline(time.Now().Add(time.Second))
		for range 2 {
			if _, err := socket.Read(make([]byte, 1)); err != nil {
				t.Error(err)
			}
		}
	})
}
