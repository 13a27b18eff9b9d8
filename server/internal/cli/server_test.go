package cli

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
)

// HF-10.6: clients must not exhaust a node's file descriptors, or its next snapshot would fail.
func TestServerReservesFileDescriptors(t *testing.T) {
	const files = 200
	port, err := devcluster.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	node := exec.CommandContext(t.Context(), "sh", "-c",
		fmt.Sprintf(`ulimit -n %d && exec holdfast server --bootstrap --grace-period=0s --dir "$0" --client-port %d`, files, port), t.TempDir())
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = node.Wait() }) // killed when t.Context ends
	var conns []net.Conn
	closeAll := func() {
		for _, c := range conns {
			_ = c.Close()
		}
	}
	defer closeAll()
	// get returns the HTTP status, or 0 if the connection was closed.
	get := func(c net.Conn, path string) int {
		timeout := time.AfterFunc(testTimeout, func() { _ = c.Close() })
		fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: localhost\r\n\r\n", path)
		response, err := http.ReadResponse(bufio.NewReader(c), nil)
		if !timeout.Stop() {
			t.Fatalf("connection %d got no response and was not closed", len(conns))
		}
		if err != nil {
			return 0
		}
		_ = response.Body.Close()
		return response.StatusCode
	}
	// dialAndGet sends a request on a new connection and leaves it open.
	dialAndGet := func(port int, path string) int {
		c, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			return 0
		}
		conns = append(conns, c)
		return get(c, path)
	}
	eventually := func(what string, done func() bool) {
		for start := time.Now(); !done(); time.Sleep(10 * time.Millisecond) {
			closeAll()
			if time.Since(start) > testTimeout {
				t.Fatal("timed out waiting until ", what)
			}
		}
	}

	eventually("the node is ready", func() bool { return dialAndGet(port+2, "/readyz") == http.StatusOK })
	for range 2 * files {
		dialAndGet(port, "/")
	}
	served := 0
	// Check all connections, because the server may have evicted idle ones in favor of new ones.
	for _, c := range conns[len(conns)-2*files:] {
		if get(c, "/") != 0 {
			served++
		}
	}
	if served != files/2 {
		t.Errorf("%d connections were served, want %d", served, files/2)
	}
	if got := dialAndGet(port+2, "/readyz"); got != http.StatusOK {
		t.Errorf("/readyz returned %d at the connection limit, want 200", got)
	}
	closeAll()
	eventually("connections are accepted again", func() bool { return dialAndGet(port, "/") != 0 })
}
