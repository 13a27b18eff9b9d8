// Package adaptertest runs a server and a TCP proxy for the tests of k8slock and gocronlock.
package adaptertest

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/holdfasttest"
)

// Timeout bounds every wait in a test. It is reached only if the test fails.
const Timeout = time.Minute

const endpointsVariable = "HOLDFAST_ENDPOINTS"

// Main starts a node, applies policy, which is YAML, and runs the tests with the node's URL in
// HOLDFAST_ENDPOINTS. Call it from TestMain. The executable is HOLDFAST_BIN, or else that of `make build`.
func Main(m *testing.M, policy string) {
	if err := run(m, policy); err != nil {
		fmt.Fprintln(os.Stderr, "adaptertest:", err)
		os.Exit(1)
	}
}

func run(m *testing.M, policy string) error {
	binary := cmp.Or(os.Getenv("HOLDFAST_BIN"), "../../bin/holdfast")
	server, err := holdfasttest.New(binary)
	if err != nil {
		return err
	}
	defer server.Close()
	if err := os.Setenv(endpointsVariable, server.URL()); err != nil {
		return err
	}
	apply := exec.Command(binary, "policy", "apply", "-f", "-")
	apply.Stdin = strings.NewReader(policy)
	if out, err := apply.CombinedOutput(); err != nil {
		return fmt.Errorf("apply the policy: %w\n%s", err, out)
	}
	m.Run()
	return nil
}

// Name returns a lock name that no other test uses, even with -count.
func Name(t *testing.T) string { return holdfast.EscapeSegment(t.Name()) + "-" + rand.Text()[:8] }

// NewClient returns a client of the node, which is closed when the test ends.
func NewClient(t *testing.T, opts ...holdfast.Option) *holdfast.Client {
	t.Helper()
	return newClient(t, os.Getenv(endpointsVariable), opts)
}

func newClient(t *testing.T, endpoint string, opts []holdfast.Option) *holdfast.Client {
	t.Helper()
	c, err := holdfast.New(append(opts, holdfast.Endpoints(endpoint), holdfast.WithLeaderFollowing(false))...)
	Must(t, err)
	t.Cleanup(func() { c.Close(context.Background(), holdfast.ReleaseLocks()) })
	return c
}

// Holders returns the holders of a lock.
func Holders(t *testing.T, c *holdfast.Client, name string) []holdfast.HolderInfo {
	t.Helper()
	info, err := c.GetLock(t.Context(), name)
	Must(t, err)
	return info.Holders
}

// Must fails the test if err is not nil.
func Must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Receive returns the next value of a channel. what describes it in the failure message.
func Receive[T any](t *testing.T, what string, values <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-values:
	case <-time.After(Timeout):
		t.Fatalf("timed out waiting for %s", what)
	}
	return value
}

// WaitFor polls cond until it is true. what describes it in the failure message.
func WaitFor(t *testing.T, what string, cond func() bool) {
	t.Helper()
	for deadline := time.Now().Add(Timeout); !cond(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}
