package monitoring

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/dev/ports"
)

// redisProxy holds the addresses of a Redis proxy that cannot reach its cluster.
type redisProxy struct{ redis, admin string }

func startRedisProxy(t *testing.T) redisProxy {
	p := redisProxy{redis: ports.For(t), admin: ports.For(t)}
	startServer(t, "http://"+p.admin+"/healthz", binary, "redis-proxy", "--listen="+p.redis, "--admin-listen="+p.admin,
		"--endpoints=http://"+ports.For(t), "--timeout=1s")
	return p
}

// exercise sends a command that needs the cluster, and an unknown one.
func (p redisProxy) exercise(t *testing.T) {
	conn, err := net.Dial("tcp", p.redis)
	check(t, err)
	defer conn.Close()
	check(t, conn.SetDeadline(time.Now().Add(timeout)))
	replies := bufio.NewReader(conn)
	for _, command := range []string{"GET", canary} {
		_, err := fmt.Fprintf(conn, "*2\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n", len(command), command, len(canary), canary)
		check(t, err)
		if reply, err := replies.ReadString('\n'); !strings.HasPrefix(reply, "-") {
			t.Errorf("%s: got %q, %v; want an error reply", command, reply, err)
		}
	}
}
