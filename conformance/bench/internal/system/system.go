// Package system runs Holdfast and the systems that it is compared with, behind one interface. Each
// system's file contains all of its server and client settings.
package system

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
)

// Prefix starts every lock name. The clients of a secured system have access to nothing else.
const Prefix = "bench/"

const (
	replicas     = 3
	sessionTTL   = 30 * time.Second // Holdfast's default
	startTimeout = time.Minute
	pollTimeout  = 5 * time.Second
)

// System is a cluster of server processes on loopback.
type System interface {
	// Start starts the nodes with their files in dir, and waits until they serve. Call Kill even if it fails.
	Start(ctx context.Context, dir string) error
	// Kill kills the nodes.
	Kill()
	// Nodes returns the server processes.
	Nodes() []*proc.Process
	// Addresses returns the address at which each node serves clients.
	Addresses() []string
	// Restart kills a node unless it has exited, starts it again, and waits until all nodes serve.
	Restart(ctx context.Context, node int) error
	// Version returns the product and its version, or empty strings for Holdfast.
	Version() (product, version string)
	// Leader returns the leader's index in Nodes.
	Leader(ctx context.Context) (int, error)
	// Connect creates one instance of the client library, for the given number of concurrent callers. It
	// uses the given node, unless the library finds the leader itself. The client is valid until ctx is done.
	Connect(ctx context.Context, node, callers int) (Client, error)
}

// Client is one instance of a client library, with its own connections.
type Client struct {
	Callers []load.Acquire
	Close   func()
	// Hold acquires a lock for good, and returns a channel that is closed when the client learns of its
	// loss. Only Holdfast and etcd implement it.
	Hold func(ctx context.Context, name string) (lost <-chan struct{}, _ error)
}

// ErrSessionLost is the error of an acquire whose client cannot be used again.
var ErrSessionLost = errors.New("the session has expired")

// servers implements the parts of System that all systems share.
type servers struct {
	product, version string
	addresses        []string // for clients
	commands         []proc.Command
	nodes            []*proc.Process
	ready            func(context.Context) error // set by launch
}

func (s *servers) Nodes() []*proc.Process { return s.nodes }

func (s *servers) Addresses() []string { return s.addresses }

func (s *servers) Version() (product, version string) { return s.product, s.version }

func (s *servers) Kill() {
	for _, p := range s.nodes {
		p.Kill()
	}
	s.nodes = nil
}

func (s *servers) Restart(ctx context.Context, node int) error {
	s.nodes[node].Kill()
	p, err := proc.Start(s.commands[node])
	if err != nil {
		return err
	}
	s.nodes[node] = p
	return s.await(ctx, s.ready)
}

// add defines a node for launch to start.
func (s *servers) add(dir, address string, command proc.Command) {
	command.Name = nodeName(len(s.commands))
	command.LogFile = filepath.Join(dir, command.Name+".log")
	s.addresses, s.commands = append(s.addresses, address), append(s.commands, command)
}

func nodeName(i int) string { return fmt.Sprint("n", i+1) }

// launch starts the nodes, and waits until findLeader succeeds.
func (s *servers) launch(ctx context.Context, findLeader func(context.Context) (int, error)) error {
	for _, command := range s.commands {
		p, err := proc.Start(command)
		if err != nil {
			return err
		}
		s.nodes = append(s.nodes, p)
	}
	s.ready = func(ctx context.Context) error {
		_, err := findLeader(ctx)
		return err
	}
	return s.await(ctx, s.ready)
}

// await polls until ready succeeds.
func (s *servers) await(ctx context.Context, ready func(context.Context) error) error {
	deadline := time.Now().Add(startTimeout)
	for {
		attempt, cancel := context.WithTimeout(ctx, pollTimeout)
		err := ready(attempt)
		cancel()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) || load.Sleep(ctx, 50*time.Millisecond) != nil {
			return fmt.Errorf("the cluster is not ready: %w\n%s", err, s.nodes[0].LogTail())
		}
	}
}

// findLeader asks every node, so it succeeds only if all of them serve.
func (s *servers) findLeader(leads func(address string) (bool, error)) (int, error) {
	leader := -1
	for i, address := range s.addresses {
		ok, err := leads(address)
		if err != nil {
			return 0, err
		}
		if ok {
			leader = i
		}
	}
	if leader < 0 {
		return 0, errors.New("no node is the leader")
	}
	return leader, nil
}

var versionPattern = regexp.MustCompile(`\d+\.\d+\.\d+`)

// Output runs a program with additional environment variables, and returns its trimmed standard output.
func Output(ctx context.Context, env []string, program string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), env...), &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd, err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}
