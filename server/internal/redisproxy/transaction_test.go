package redisproxy

import (
	"errors"
	"io"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/redisproxy/script"
	"github.com/holdfast-dev/holdfast/server/internal/redisproxy/wire"
)

func FuzzMetadata(f *testing.F) {
	f.Add(`a, default TTL 1s, value "b"`, int64(0))
	f.Add("\xff\x00\u2028", int64(time.Hour))
	f.Fuzz(func(t *testing.T, value string, defaultTTL int64) {
		metadata := encodeMetadata("[ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff]:65535", value, time.Duration(defaultTTL))
		if got, gotTTL, ok := decodeMetadata(metadata); !ok || got != value || gotTTL != time.Duration(defaultTTL) {
			t.Errorf("%s: got %q, %v, %v", metadata, got, gotTTL, ok)
		}
		if len(value) <= maxValueBytes && len(metadata) > 4096 {
			t.Errorf("the metadata has %d bytes", len(metadata))
		}
		if err := lockname.Validate(lockName(value)); err != nil {
			t.Error(err)
		}
	})
}

// FuzzScript runs a script as execute does, against a cluster in which "one" is held by a Redis client, "a" and
// "b" by another, and "sdk" by an SDK client. The script's effect must be one that a single RPC can verify.
func FuzzScript(f *testing.F) {
	for _, source := range []string{
		releaseScript, extendScript, acquireScript,
		`return redis.call("set", KEYS[1], ARGV[1], "NX", "GET", "EX", 5)`,
		`if redis.call("msetnx", KEYS[1], ARGV[1], KEYS[2], ARGV[1]) == 1 then redis.call("expire", KEYS[1], 1) end`,
		`return {redis.call("getrange", KEYS[1], -3, 9), redis.call("mget", unpack(KEYS)), redis.call("del", unpack(KEYS))}`,
		`redis.call("delex", KEYS[1], "ifeq", ARGV[1]) return redis.call("holdfast.token", KEYS[1], ARGV[1]) .. ""`,
		`local t = {} for i, k in pairs(KEYS) do table.insert(t, k:sub(1, i) .. k:byte(1)) end return table.concat(t, ARGV[1])`,
	} {
		for _, keys := range []string{"one", "a b", "free new", "sdk free", "one a"} {
			f.Add(source, keys, "v 5000")
		}
	}
	single := &grant{id: 1, names: []string{"one"}, value: "v", ttl: time.Second}
	double := &grant{id: 2, names: []string{"a", "b"}, value: "v"}
	cluster := view{"one": {taken: true, grant: single}, "a": {taken: true, grant: double}, "b": {taken: true, grant: double}, "sdk": {taken: true}}

	f.Fuzz(func(t *testing.T, source, keys, args string) {
		synctest.Test(t, func(t *testing.T) { // stops the clock that limits a script
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			s, err := script.Compile(source)
			known := view{}
			for runs := 1; err == nil; runs++ {
				tx := &transaction{view: known}
				var reply any
				var e effect
				reply, err = s.Run(strings.Fields(keys), strings.Fields(args), tx.call)
				runtime.ReadMemStats(&after)
				if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 128<<20 {
					t.Fatalf("a run allocated %d MiB", allocated>>20)
				}
				before = after
				if err == nil {
					e, err = tx.effect()
				}
				if missing, ok := errors.AsType[*missingError](err); ok && runs < maxRuns {
					known[missing.name], err = cluster[missing.name], nil
				} else if ok {
					return
				} else if err == nil {
					checkEffect(t, tx, e)
					if err := wire.WriteReply(io.Discard, 2, reply); err != nil {
						t.Fatal(err)
					}
					return
				}
			}
			if _, ok := errors.AsType[wire.Error](err); !ok {
				t.Fatalf("got %v; want an error reply", err)
			}
		})
	})
}

func checkEffect(t *testing.T, tx *transaction, e effect) {
	for _, k := range tx.keys {
		verified := false
		switch e.kind { //exhaustive:enforce
		case noEffect:
			verified = !k.assumed && k.exists == k.before.taken
		case acquires:
			verified = slices.Contains(e.names, k.name) && !k.before.taken && k.value == e.value && (e.ttl == 0 || e.ttl >= k.ttl && k.ttl > 0)
		case renews:
			verified = slices.Contains(e.grant.names, k.name) && k.exists && k.value == e.grant.value
		case releases:
			verified = slices.Contains(e.grant.names, k.name) && !k.exists && len(tx.keys) == len(e.grant.names)
		case overwrites:
		}
		if !verified {
			t.Fatalf("the effect %+v does not account for %+v", e, k)
		}
	}
}
