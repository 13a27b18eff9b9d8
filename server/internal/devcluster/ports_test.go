package devcluster

import (
	"os/exec"
	"sync"
	"testing"
)

// Ports that were given away are given to nobody else, though nothing listens on them yet.
func TestFreePortsAreGivenOnce(t *testing.T) {
	given := map[int]bool{}
	for range 200 {
		port, err := FreePorts(3)
		if err != nil {
			t.Fatal(err)
		}
		if given[port] {
			t.Fatalf("port %d was given twice", port)
		}
		given[port] = true
	}
}

// A process that starts has copies of all that is open until it has become another program: a port that was
// looked at just then seemed to be taken.
func TestPortsStayFreeWhileProcessesStart(t *testing.T) {
	port, err := FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	c, err := New(Config{Nodes: 1, ClientPort: port})
	if err != nil {
		t.Fatal(err)
	}
	over := make(chan struct{})
	var starting sync.WaitGroup
	for range 4 {
		starting.Go(func() {
			for {
				select {
				case <-over:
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
	close(over)
	starting.Wait()
}
