package redisproxy

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

func TestLockCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start(t).dial().run(`
		GET k -> nil
		PTTL k -> :-2
		SET k a NX PX 100000 -> +OK
		set k b nx ex 100 -> nil
		SET k b NX EX 100 GET -> $a
		EXISTS k other k -> :2
		MGET k other -> *2 $a nil
		GETRANGE k 0 -1 -> $a
		GETRANGE k 1 5 -> $
		HOLDFAST.TOKEN k a -> :################
		HOLDFAST.TOKEN k b -> nil
		EVAL @extend 1 k b 900000 -> :0
		EVAL @extend 1 k a 900000 -> :1
		TTL k -> :###
		EXPIRE k 90 -> :1
		TTL k -> :##
		SET k a XX EX 2000 -> +OK
		TTL k -> :####
		SET k a IFEQ b EX 5 -> nil
		EVAL @release 1 k b -> :0
		DELEX k IFEQ b -> :0
		EVAL @release 1 k a -> :1
		EVAL @release 1 k a -> :0
		SET k a XX EX 5 -> nil
		EXPIRE k 5 -> :0
		EVAL @acquire 1 k c 100000 -> :1
		EVAL @acquire 1 k d 100000 -> :0
		DELIFEQ k c -> :1
		SET k e NX EX 100 -> +OK
		PEXPIRE k 0 -> :1
		DEL k -> :0`)
	})
}

func TestKeysThatAreSetTogetherFormOneLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start(t).dial().run(`
		EVAL @acquire 2 a b v 100000 -> :2
		EVAL @acquire 2 b c w 100000 -> :0
		EXISTS c -> :0
		DEL a -> -ERR "a" is one of 2 keys that were locked together...
		EVAL @extend 1 a v 2000000 -> :1
		TTL b -> :####
		SET c v NX EX 100 -> +OK
		EVAL @release 3 a b c v -> -ERR the command or script had no effect...
		EXISTS a b c -> :3
		EVAL @release 2 a b v -> :2
		EXISTS a b c -> :1`)
	})
}

func TestRefusalsExplainAndChangeNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t).dial()
		c.run(`
		SET held a NX EX 100 -> +OK
		SET k v -> -ERR cannot set a key unconditionally...separate Redis client...
		SETEX k 60 v -> -ERR cannot set a key unconditionally...
		SET held b EX 60 -> -ERR cannot set a key unconditionally...
		SET held b XX EX 60 -> -ERR cannot change the value...
		SET k v NX -> -ERR a lock needs a TTL...--default-ttl
		SETNX k v -> -ERR a lock needs a TTL...
		SET k v NX EX 86401 -> -ERR the TTL exceeds the limit of 24h...
		SET k v NX PX 9223372036854775807 -> -ERR the TTL exceeds...
		SET k v NX EX 0 -> -ERR invalid expire time...
		SET k v NX KEEPTTL EX 5 -> -ERR syntax error...
		HSET k f v -> -ERR unknown command 'HSET'...serves only locks...
		FLUSHDB -> -ERR flushing would take locks...
		GET -> -ERR wrong number of arguments for 'get' command
		MULTI -> -ERR transactions are not supported...
		SET k v NX EX 100 -> -ERR transactions are not supported...
		EXEC -> -ERR transactions are not supported...
		EVAL return 2 k -> -ERR the number of keys...`)
		c.expect("-ERR the value has 1001 bytes...", "SET k", strings.Repeat("x", maxValueBytes+1), "NX", "EX", "100")
		const acquire = `redis.call("set", "k", "v", "NX", "EX", 100) `
		for source, want := range map[string]string{
			acquire + `error("late")`:                                       "-ERR the script failed and had no effect: script:1: late",
			acquire + `redis.pcall("incr", "counter")`:                      "-ERR unknown command 'incr'...",
			acquire + `redis.call("del", "held")`:                           "-ERR the command or script had no effect...",
			acquire + `redis.call("set", "j", "w", "NX", "EX", 100)`:        "-ERR the command or script had no effect...",
			`if redis.call("exists", "guard") == 0 then ` + acquire + `end`: "-ERR the command or script had no effect...",
			acquire + `return redis.call("holdfast.token", "k", "v")`:       "-ERR the token is not known...",
			`for i = 1, 65 do redis.call("exists", i) end`:                  "-ERR a command or script can use at most 64 keys",
		} {
			c.expect(want, "EVAL", source, "0")
		}
		c.run(`MGET k held j -> *3 nil $a nil`)
	})
}

func TestOperatorOptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, func(c *Config) { c.DefaultTTL, c.AllowTestCommands = time.Hour, true })
		h, err := f.sdk.Lock("sdk").Acquire(t.Context())
		f.check(err)
		f.dial().run(`
		SETNX k a -> :1
		SETNX k b -> :0
		TTL k -> :-1
		EXPIRE k 7000 -> :1
		TTL k -> :####
		SET k b -> +OK
		GET k -> $b
		FLUSHDB -> +OK
		MGET k sdk -> *2 nil $holdfast: taken...`)
		f.check(h.Release(t.Context()))
	})
}

func TestHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t).dial()
		c.run(`
		AUTH any-password -> +OK
		HELLO 4 -> -NOPROTO...
		HELLO -> *14 $server $redis ...
		HELLO 3 AUTH default secret SETNAME job -> %7 ... $proto :3 ...
		GET k -> _
		CLIENT SETINFO LIB-NAME x -> +OK
		SELECT 9 -> +OK
		INFO -> $...loading:0...
		EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0 -> -NOSCRIPT...`)
		c.expect(`\$e0e1f9fabfc9d4800c877a703b823ac0578ff8db`, "SCRIPT LOAD", "return 1")
		c.run(`
		SCRIPT EXISTS E0E1F9FABFC9D4800C877A703B823AC0578FF8DB 00 -> *2 :1 :0
		EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0 -> :1
		QUIT -> +OK`)
		if got := c.read(); got != "closed" {
			t.Errorf("got %q after QUIT", got)
		}
	})
}

func TestRedisAndSDKClientsExcludeEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		c := f.dial()
		for key, name := range map[string]string{"orders/42": "orders/42", "lock:a b": "lock:a b", "/x\xff": holdfast.EscapeSegment("/x\xff")} {
			c.expect(`\+OK`, "SET", key, "\x00\xff", "NX", "EX", "100")
			if _, ok, err := f.sdk.Lock(name).TryAcquire(t.Context()); ok || err != nil {
				t.Errorf("TryAcquire(%q): got %v, %v", name, ok, err)
			}
			lock, err := f.sdk.GetLock(t.Context(), name)
			f.check(err)
			holder, address := lock.Holders[0], c.socket.LocalAddr().String()
			if want := "Redis client " + address + `, value "\x00\xff"`; holder.Metadata != want || holder.Owner != address {
				t.Errorf("got holder %+v, want the metadata %s", holder, want)
			}
			c.expect(fmt.Sprint(":", holder.Grant.Token), "HOLDFAST.TOKEN", key, "\x00\xff")
			c.expect(":1", "DEL", key)
		}
		h, err := f.sdk.Lock("orders").Shared().Acquire(t.Context())
		f.check(err)
		c.run(`
		SET orders v NX EX 100 -> nil
		EVAL @acquire 1 orders/42 v 100000 -> :0
		EXISTS orders/42 -> :1
		EVAL @release 1 orders v -> :0
		DEL orders -> -ERR "orders" is taken, but not by a Redis client...
		EXPIRE orders 0 -> -ERR "orders" is taken...`)
		f.check(h.Release(t.Context()))
		c.run(`SET orders v NX EX 100 -> +OK`)
	})
}

func TestLockLastsForItsTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, func(c *Config) { c.MaxExtension = time.Minute })
		c, begin := f.dial(), time.Now()
		c.run(`SET k v NX PX 300 -> +OK`)
		_, err := f.sdk.Lock("k").Acquire(t.Context())
		if elapsed := time.Since(begin); err != nil || elapsed < 300*time.Millisecond || elapsed > 500*time.Millisecond {
			t.Errorf("got the lock after %s, %v", elapsed, err)
		}
		policy := &v1.Policy{Locks: []*v1.LockPolicy{{Namespace: "default", Prefix: "short", MaxHold: durationpb.New(time.Minute)}}}
		_, err = holdfastv1connect.NewAuthServiceClient(f.rpc()).SetPolicy(t.Context(), &v1.SetPolicyRequest{Policy: policy})
		f.check(err)
		c.run(`
		SET tiny v NX PX 1 -> +OK
		SET long v NX EX 100 -> +OK
		EXPIRE long 200 -> :1
		EXPIRE long 201 -> -ERR cannot extend "long" to 3m21s, because ... --max-extension; it expires in 3m20s
		SET short v NX EX 61 -> -ERR "short" was not locked, because the max_hold of its lock policy is 1m0s...
		SET short v NX EX 59 -> +OK
		EXPIRE short 61 -> -ERR cannot extend "short" ... a lock policy has limited its hold time...`)
	})
}

func TestFreezeIsNotContention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		f.check(f.sdk.Admin().Freeze(t.Context(), "k", "migration"))
		f.dial().run(`
		SET k v NX EX 100 -> -ERR "k" cannot be locked at present...migration...
		EVAL @acquire 1 k v 100000 -> -ERR "k" cannot be locked at present...`)
	})
}

// The lock changes hands between a script's read and its write.
func TestScriptsAreAtomic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		a, b := f.dial(), f.dial()
		for method, command := range map[string]string{"Release": "EVAL @release 1 k a", "Renew": "EVAL @extend 1 k a 2000000"} {
			a.run(`SET k a NX EX 100 -> +OK`)
			f.onRPC(func(got string, send func() (*http.Response, error)) (*http.Response, error) {
				if got == method {
					f.intercept.Store(nil)
					b.run("DEL k -> :1\n SET k b NX EX 90 -> +OK")
				}
				return send()
			})
			a.run(command + " -> :0\n TTL k -> :##\n DELIFEQ k b -> :1")
		}
	})
}

func TestLostResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, func(c *Config) { c.Timeout = 3 * time.Second })
		c := f.dial()
		lose := func(method string, times int64) {
			var calls atomic.Int64
			f.onRPC(func(got string, send func() (*http.Response, error)) (*http.Response, error) {
				resp, err := send()
				if got == method && calls.Add(1) <= times && err == nil {
					return nil, errors.Join(io.ErrUnexpectedEOF, resp.Body.Close())
				}
				return resp, err
			})
		}
		const always = 1 << 30
		for _, step := range []struct {
			method string
			times  int64
			line   string
		}{
			{"Acquire", 1, "SET k v NX EX 100 -> +OK"},
			{"Renew", 1, "EVAL @extend 1 k v 100000 -> :1"},
			{"Release", 1, "EVAL @release 1 k v -> :1"},
			{"Acquire", always, "SET k v NX EX 100 -> -ERR ...(OUTCOME_UNKNOWN)"},
			{"Acquire", always, "EVAL @obtain 1 other v 100000 -> -ERR ...(OUTCOME_UNKNOWN)"},
			{"GetLock", always, "EVAL @release 1 k v -> -ERR ..."},
			{"Release", always, "EVAL @release 1 k v -> -ERR ...(OUTCOME_UNKNOWN)"},
		} {
			lose(step.method, step.times)
			c.run(step.line)
		}
		metrics := httptest.NewRecorder()
		f.proxy.AdminHandler().ServeHTTP(metrics, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		for _, want := range []string{`commands_total{command="set",result="ok"} 1`, `commands_total{command="eval",result="unavailable"} 3`, "proxy_connections 1"} {
			if !strings.Contains(metrics.Body.String(), want) {
				t.Errorf("the metrics lack %s", want)
			}
		}
	})
}

func TestRequireAuthRejectsOpenCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, func(c *Config) { c.RequireAuth = true })
		f.dial().run(`
		PING -> +PONG
		SET k v NX EX 1 -> -NOAUTH...
		AUTH guess -> -ERR the cluster does not authenticate...
		EVAL return 0 -> -NOAUTH...`)
		if err := f.proxy.CheckCluster(t.Context(), time.Minute); !errors.Is(err, ErrOpenCluster) {
			t.Errorf("CheckCluster: got %v", err)
		}
	})
}

func TestConnectionFloodEvictsItsOwnConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, func(c *Config) { c.MaxConnections = 4 })
		holder, first := f.dial(), f.dial()
		holder.run(`SET k v NX EX 100 -> +OK`)
		for range 10 {
			f.dial().run(`PING -> +PONG`)
		}
		if got := first.read(); got != "closed" {
			t.Errorf("the oldest anonymous connection got %q", got)
		}
		holder.run(`DEL k -> :1`)
	})
}

func TestUnusedCredentialsAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		c := f.dial()
		for i := range 2 * maxIdleBackends {
			c.run(fmt.Sprintf("AUTH token%d -> +OK", i))
		}
		f.proxy.mu.Lock()
		defer f.proxy.mu.Unlock()
		if got := len(f.proxy.backends); got != maxIdleBackends+1 {
			t.Errorf("got %d backends, want %d", got, maxIdleBackends+1)
		}
	})
}

func TestShutdownAnswersCommandInProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		idle := f.dial()
		idle.run(`PING -> +PONG`)
		f.onRPC(func(method string, send func() (*http.Response, error)) (*http.Response, error) {
			if method == "Acquire" {
				f.stop()
				idle.read() // returns when the shutdown has closed it
			}
			return send()
		})
		c := f.dial()
		c.run(`SET k v NX EX 100 -> +OK`)
		if got := c.read(); got != "closed" {
			t.Errorf("got %q after the shutdown", got)
		}
	})
}
