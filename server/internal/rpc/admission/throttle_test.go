package admission

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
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
			for i, lane := range []Lane{{sockets: true}, {Principal: "crowd"}, {Principal: "crowd", Renewals: true}} {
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
	renewal, other := Lane{Renewals: true}, Lane{}
	for _, tc := range []struct {
		name       string
		protoMajor int
		requests   []Lane
		overtakes  bool
	}{
		{"after a renewal", 1, []Lane{other, renewal}, true},
		{"after a read on a session's HTTP/2 connection", 2, []Lane{renewal, other, other}, true},
		{"after a read on another HTTP/2 connection", 2, []Lane{other, other}, false},
		{"after a read over HTTP/1.1, whose requests wait only as input", 1, []Lane{renewal, other}, false},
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
func readAfter(t *testing.T, throttle *Throttle, protoMajor int, requests ...Lane) *atomic.Bool {
	server, client := net.Pipe()
	socket, done := &throttledConn{Conn: server, throttle: throttle}, new(atomic.Bool)
	ctx := context.WithValue(t.Context(), exchangeKey{}, &exchange{conn: &conn{socket: socket}})
	for _, lane := range requests {
		Expect((&http.Request{ProtoMajor: protoMajor}).WithContext(ctx), lane)
	}
	go func() {
		_, _ = socket.Read(make([]byte, 1))
		done.Store(true)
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

// endlessListener always has another connection in its backlog.
type endlessListener struct{ net.Listener }

func (endlessListener) Accept() (net.Conn, error) { return struct{ net.Conn }{}, nil }

// HF-10.10: a node accepts a few connections per scheduler round, fewer if it has a delay, but never none.
func TestAcceptsArePaced(t *testing.T) {
	const backlog = 1000
	acceptedInRound := func(delay time.Duration) (n int64) {
		synctest.Test(t, func(t *testing.T) {
			throttle := stalledThrottle()
			var wg sync.WaitGroup
			wg.Go(func() { throttle.Take(t.Context(), Lane{}, 1) })
			time.Sleep(delay)
			var accepted atomic.Int64
			wg.Go(func() {
				for listener := throttle.Listener(endlessListener{}); accepted.Load() < backlog; accepted.Add(1) {
					if _, err := listener.Accept(); err != nil {
						t.Error(err)
					}
				}
			})
			synctest.Wait()
			// End the round without shortening the queue.
			throttle.mu.Lock()
			close(throttle.nextRound)
			throttle.nextRound = nil
			throttle.mu.Unlock()
			synctest.Wait()
			n = accepted.Load()
			throttle.refillLoop()
			wg.Wait()
		})
		return n
	}
	if idle, busy := acceptedInRound(0), acceptedInRound(time.Second); idle >= readsPerRound || busy >= idle || busy == 0 {
		t.Errorf("accepted %d connections in a round without a delay and %d with one, want a few and fewer", idle, busy)
	}
}

// HF-10.10: only the connections of a crowd are refused, and not those that a stall has delayed.
func TestOldConnectionsOfACrowdAreRefused(t *testing.T) {
	var l throttledListener
	for i := range crowdSize {
		if l.refuses(time.Minute) {
			t.Fatalf("connection %d was refused", i+1)
		}
	}
	if l.refuses(maxBacklogAge) || !l.refuses(maxBacklogAge+time.Millisecond) {
		t.Errorf("in a crowd, exactly the connections older than %v must be refused", maxBacklogAge)
	}
	if l.refuses(0) || l.refuses(time.Minute) {
		t.Error("a connection was refused after the backlog had drained")
	}
}
