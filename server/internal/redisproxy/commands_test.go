package redisproxy

import (
	"fmt"
	"testing"
	"time"
)

func TestExpireTimesBecomeTTLs(t *testing.T) {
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
}

func TestRefusedSubscriptionEndsTheConnection(t *testing.T) {
	f := start(t)
	for _, command := range []string{"SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE"} {
		c := f.dial()
		c.expect("-ERR pub/sub is not supported...", command+" channel")
		if got := c.read(); got != "closed" {
			t.Errorf("after %s: got %q, want the connection closed", command, got)
		}
	}
}
