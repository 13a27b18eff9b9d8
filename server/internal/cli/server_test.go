package cli

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/devcluster"
)

// HF-10.6 Clients took all files that a node might open. It stopped at its next snapshot, and they went on to the next one.
func TestClientsLeaveANodeFilesToOpen(t *testing.T) {
	const files = 200
	port, err := devcluster.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	node := exec.CommandContext(t.Context(), "sh", "-c",
		fmt.Sprintf(`ulimit -n %d && exec holdfast server --bootstrap --dir "$0" --client-port %d`, files, port), t.TempDir())
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = node.Wait() }) // it is killed
	var conns []net.Conn
	hangUp := func() {
		for _, c := range conns {
			_ = c.Close()
		}
	}
	defer hangUp()
	// askOn gives the status of the answer; 0 if the connection was closed.
	askOn := func(c net.Conn, path string) int {
		late := time.AfterFunc(patience, func() { _ = c.Close() })
		fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: a\r\n\r\n", path)
		response, err := http.ReadResponse(bufio.NewReader(c), nil)
		if !late.Stop() {
			t.Fatalf("connection %d is neither answered nor closed", len(conns))
		}
		if err != nil {
			return 0
		}
		_ = response.Body.Close()
		return response.StatusCode
	}
	// ask keeps its connection.
	ask := func(port int, path string) int {
		c, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			return 0
		}
		conns = append(conns, c)
		return askOn(c, path)
	}
	until := func(what string, is func() bool) {
		for began := time.Now(); !is(); time.Sleep(10 * time.Millisecond) {
			if hangUp(); time.Since(began) > patience {
				t.Fatal("never: ", what)
			}
		}
	}

	until("it is ready", func() bool { return ask(port+2, "/readyz") == http.StatusOK })
	for range 2 * files {
		ask(port, "/")
	}
	served := 0
	for _, c := range conns[len(conns)-2*files:] { // the first ones, unless they were idle for so long that they gave way
		if askOn(c, "/") != 0 {
			served++
		}
	}
	if served != files/2 {
		t.Errorf("%d connections were served", served)
	}
	if got := ask(port+2, "/readyz"); got != http.StatusOK {
		t.Errorf("beside them /readyz says %d", got)
	}
	hangUp()
	until("there is room again", func() bool { return ask(port, "/") != 0 })
}

func TestOnlyANodeThatOthersCanReachWaitsBeforeItBootstraps(t *testing.T) {
	for hosts, waits := range map[[2]string]bool{
		{"127.0.0.1", ""}: false, {"::", "[::1]"}: false, {"0.0.0.0", "localhost"}: false,
		{"10.0.0.1", ""}: true, {"0.0.0.0", "n1.example"}: true,
	} {
		f := serverFlags{listen: hosts[0], advertise: hosts[1], clientPort: 7480, timing: "lan", logFormat: "text"}
		if config, err := f.config(io.Discard); err != nil || config.BootstrapWait > 0 != waits {
			t.Errorf("%v: %v, %v", hosts, config.BootstrapWait, err)
		}
	}
}

func TestListenAcceptsIPv6WithOrWithoutBrackets(t *testing.T) {
	for _, host := range []string{"::1", "[::1]"} {
		config, err := serverFlags{listen: host, clientPort: 7480, timing: "lan", logFormat: "text"}.config(t.Output())
		if err != nil || config.ClientAddr != "[::1]:7480" {
			t.Errorf("--listen %s: got %q, %v", host, config.ClientAddr, err)
		}
	}
}
