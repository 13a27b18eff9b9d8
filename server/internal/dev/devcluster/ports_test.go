package devcluster

import (
	"os/exec"
	"sync"
	"testing"
)

// A reserved port must not be returned again, even though nothing listens on it yet.
func TestFreePortsAreUnique(t *testing.T) {
	seen := map[int]bool{}
	for range 200 {
		port, err := FreePorts(3)
		if err != nil {
			t.Fatal(err)
		}
		if seen[port] {
			t.Fatalf("port %d was returned twice", port)
		}
		seen[port] = true
	}
}

// Between fork and exec, a child holds copies of all open descriptors. That must not make a port
// appear to be in use just because it was being checked at the time.
func TestPortsStayFreeWhileProcessesStart(t *testing.T) {
	port, err := FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	c, err := New(Config{Nodes: 1, ClientPort: port})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
					_ = exec.Command("true").Run()
				}
			}
		})
	}
	for range 3000 {
		if err := c.checkPorts(); err != nil {
			t.Error(err)
			break
		}
	}
	close(done)
	wg.Wait()
}
