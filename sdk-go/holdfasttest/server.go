// Package holdfasttest runs a real Holdfast server for tests, and lets them hold locks, cut clients off and
// advance time.
//
//	func TestReport(t *testing.T) {
//		srv := holdfasttest.Start(t)
//		c, err := holdfast.New(holdfast.Endpoints(srv.URL()))
//		...
//		srv.Advance(t, 5*time.Minute)
//	}
//
// It runs the holdfast executable, which is $HOLDFAST_BIN or else on the PATH, so it adds no module to go.mod.
// Functions that take a testing.TB call its Fatal method if they fail.
package holdfasttest

import (
	"bufio"
	"cmp"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
)

// nodeRow matches the node's URL in the output of `holdfast dev`.
var nodeRow = regexp.MustCompile(`^n1\s+\d+\s+(http://\S+)`)

// Server is a single node on 127.0.0.1 with temporary data. It also stops if this process is killed. It is safe
// for concurrent use.
type Server struct {
	url    string
	secret string // authorizes the controls
	stop   func()
}

// Start starts a server, waits until it is ready, and stops it when the test ends.
func Start(t testing.TB) *Server {
	t.Helper()
	s, err := New("")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// New starts a server that several tests can share, as from TestMain, and waits until it is ready. The caller must
// close it. binary is the path of the executable, or empty for the default.
func New(binary string) (*Server, error) {
	s := &Server{secret: rand.Text()}
	dev := exec.Command(cmp.Or(binary, os.Getenv("HOLDFAST_BIN"), "holdfast"), "dev", "--temporary", "--client-port", "0", "--until-stdin-ends")
	dev.Env = append(os.Environ(), "HOLDFAST_DEV_CONTROLS="+s.secret)
	stdin, err := dev.StdinPipe()
	if err != nil {
		return nil, fmt.Errorf("holdfasttest: %w", err)
	}
	stdout, err := dev.StdoutPipe()
	if err != nil {
		return nil, fmt.Errorf("holdfasttest: %w", err)
	}
	dev.Stderr = dev.Stdout
	if err := dev.Start(); err != nil {
		return nil, fmt.Errorf("holdfasttest: cannot run holdfast; add it to PATH or set HOLDFAST_BIN: %w", err)
	}
	var output strings.Builder
	for lines := bufio.NewScanner(stdout); s.url == "" && lines.Scan(); {
		output.WriteString(lines.Text() + "\n")
		if row := nodeRow.FindStringSubmatch(lines.Text()); row != nil {
			s.url = row[1]
		}
	}
	var running sync.WaitGroup
	running.Go(func() {
		_, _ = io.Copy(io.Discard, stdout) // so that the process never blocks on a full pipe
		_ = dev.Wait()
	})
	s.stop = func() {
		stdin.Close()
		running.Wait()
	}
	if s.url == "" {
		s.Close()
		return nil, fmt.Errorf("holdfasttest: holdfast dev did not start:\n%s", &output)
	}
	return s, nil
}

// URL returns the base URL for clients.
func (s *Server) URL() string { return s.url }

// Close stops the server and deletes its data. It is idempotent.
func (s *Server) Close() { s.stop() }
