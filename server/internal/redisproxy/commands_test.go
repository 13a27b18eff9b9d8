package redisproxy

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestExpireTimesBecomeTTLs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t).dial()
		now := time.Now().Unix()
		c.run(fmt.Sprintf(`
		SET k v NX PXAT %d -> +OK
		TTL k -> :1##
		PEXPIREAT k %d -> :1
		TTL k -> :2##
		EXPIREAT k %d -> :1
		TTL k -> :3##
		SET k v XX EXAT %d -> +OK
		TTL k -> :4##
		PEXPIREAT k 5 -> -ERR the expire time 5 has passed...
		EXPIREAT k -9223372036854775808 -> -ERR the expire time...
		EXPIREAT k 9223372036854775807 -> -ERR the TTL exceeds...
		TTL k -> :4##
		SET other v NX EXAT 5 -> -ERR the expire time 5 has passed...
		EXISTS other -> :0`, (now+190)*1000, (now+290)*1000, now+390, now+490))
	})
}

func TestOptionsThatDependOnTheTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, func(c *Config) { c.DefaultTTL = time.Minute }).dial()
		c.run(`
		SETNX k v -> :1
		EXPIRE k 190 XX -> :0
		EXPIRE k 190 GT -> :0
		EXPIRE k 190 NX -> :1
		EXPIRE k 290 NX -> :0
		EXPIRE k 290 LT -> :0
		EXPIRE k 0 GT -> :0
		TTL k -> :1##
		PEXPIRE k 290000 xx gt -> :1
		SET k v XX KEEPTTL -> +OK
		TTL k -> :2##
		SET k w XX KEEPTTL -> -ERR cannot change the value...
		EXPIRE k 5 NX GT -> -ERR NX and XX, GT or LT options...
		EXPIRE k 5 LT GT -> -ERR GT and LT options...
		EXPIRE k 5 soon -> -ERR Unsupported option soon`)
		const readOnly = "#!lua flags=no-writes\n"
		c.expect(`\$v`, "EVAL", readOnly+`return redis.call("get", "k")`, "0")
		c.expect("-ERR Write commands are not allowed...", "EVAL", readOnly+`return redis.call("del", "k")`, "0")
		c.run(`DELEX k -> :1`)
	})
}

// These are the commands that the library chooses for the version that the proxy reports.
func TestCommandsOfStackExchangeRedis(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start(t).dial().run(`
		INFO server -> $...redis_version:8.4...
		SUBSCRIBE __Booksleeve_MasterChanged -> -ERR pub/sub is not supported...
		SET k v EX 100 NX -> +OK
		SET k v IFEQ v EX 200 -> +OK
		DELEX k IFEQ v -> :1`)
	})
}

func TestRefusedSubscriptionEndsTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		for _, command := range []string{"SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE"} {
			c := f.dial()
			c.expect("-ERR pub/sub is not supported...", command+" channel")
			if got := c.read(); got != "closed" {
				t.Errorf("after %s: got %q, want the connection closed", command, got)
			}
		}
	})
}
