//go:build amd64 && !race

package cli

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/poll"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// HF-10.6: admission control estimates the memory used by each connection and stream. This test
// compares the estimates with a real server process. They depend on stack frame sizes, hence the
// build constraint.
func TestClientMemoryStaysWithinBudget(t *testing.T) {
	t.Parallel()
	const tolerance = 0.05 // unrelated allocations and cached stacks
	for name, c := range map[string]struct {
		fill   func(*smallNode)
		budget float64
	}{
		"HTTP2 connections":         {(*smallNode).fillConnections, 0.6},
		"streams after one event":   {(*smallNode).fillStreams, 0.5},
		"streams with many headers": {func(n *smallNode) { n.headers = 350; n.fillStreams() }, 0.5},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := startSmallNode(t)
			before := n.memoryFraction()
			c.fill(n)
			if used := n.memoryFraction() - before; used > c.budget+tolerance || used < c.budget/2 {
				t.Errorf("clients use %.2f of the memory limit, want about %.2f", used, c.budget)
			}
		})
	}
}

const (
	smallMemory   = 64 << 20
	excessClients = smallMemory / (16 << 10) // more clients than the node admits

	streamsPerSession = 32 // the limit of HF-16.8
)

// smallNode is a server process with GOMEMLIMIT=smallMemory.
type smallNode struct {
	t             *testing.T
	client, admin string
	headers       int // number of extra headers per stream
}

func startSmallNode(t *testing.T) *smallNode {
	port, err := devcluster.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	node := exec.CommandContext(t.Context(),
		"holdfast", "server", "--bootstrap", "--grace-period=0s", "--pprof", "--dir", t.TempDir(), "--client-port", strconv.Itoa(port))
	node.Env = append(os.Environ(), fmt.Sprint("GOMEMLIMIT=", smallMemory))
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = node.Wait() }) // killed when t.Context ends
	n := &smallNode{t: t, client: fmt.Sprint("http://127.0.0.1:", port), admin: fmt.Sprint("http://127.0.0.1:", port+2)}
	sessions := holdfastv1connect.NewSessionServiceClient(rpcclient.New(n.newConnection(), n.client))
	poll.Poller{Interval: 10 * time.Millisecond, Timeout: testTimeout}.Succeeds(t, func() error {
		_, err := sessions.OpenSession(t.Context(), &v1.OpenSessionRequest{})
		return err
	})
	return n
}

// newConnection returns a client with its own HTTP/2 connection, kept open until the test ends.
func (n *smallNode) newConnection() *http.Client {
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	n.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// fillConnections opens more connections than the node admits.
func (n *smallNode) fillConnections() {
	for range excessClients / 2 {
		locks := holdfastv1connect.NewLockServiceClient(rpcclient.New(n.newConnection(), n.client))
		_, _ = locks.GetLock(n.t.Context(), &v1.GetLockRequest{Name: "a"})
	}
}

// fillStreams opens event streams until one is rejected, then delivers a lease expiry to each.
func (n *smallNode) fillStreams() {
	connection := n.newConnection()
	sessions := holdfastv1connect.NewSessionServiceClient(rpcclient.New(connection, n.client))
	ctx, call := connect.NewClientContext(n.t.Context())
	for i := range n.headers {
		call.RequestHeader().Set(fmt.Sprint("X", i), "")
	}
	var streams []holdfastv1connect.SessionServiceEventsClientStream
	var ids []uint64
	for i := range excessClients {
		if i%streamsPerSession == 0 {
			opened, err := sessions.OpenSession(n.t.Context(),
				&v1.OpenSessionRequest{Namespace: fmt.Sprint("tenant", i), Ttl: durationpb.New(time.Hour)})
			if err != nil {
				n.t.Fatal(err)
			}
			ids = append(ids, opened.GetSessionId())
		}
		stream, err := sessions.Events(ctx, &v1.EventsRequest{SessionId: ids[len(ids)-1]})
		if err == nil {
			_, err = stream.Receive()
		}
		if err != nil {
			break
		}
		streams = append(streams, stream)
	}
	for _, id := range ids {
		short := &v1.AcquireRequest{Name: "a", SessionId: id, RequestId: 1, Lease: durationpb.New(time.Second)}
		// A node that is this short of memory can miss its deadline for the result. The request ID makes a repetition safe.
		poll.Poller{Interval: 10 * time.Millisecond, Timeout: testTimeout}.Succeeds(n.t, func() error {
			_, err := holdfastv1connect.NewLockServiceClient(rpcclient.New(connection, n.client)).Acquire(n.t.Context(), short)
			return err
		})
	}
	for _, stream := range streams {
		for lost := false; !lost; {
			event, err := stream.Receive()
			if err != nil {
				n.t.Fatal(err)
			}
			lost = event.GetKind() == v1.SessionEventKind_SESSION_EVENT_KIND_LOST
		}
	}
}

var heapAndStacks = regexp.MustCompile(`# (?:HeapAlloc|Stack) = (\d+)`)

// memoryFraction returns the node's live heap and stacks as a fraction of its limit. It collects
// twice, because sync.Pool contents survive one GC cycle.
func (n *smallNode) memoryFraction() (fraction float64) {
	var profile []byte
	for range 2 {
		response, err := http.Get(n.admin + "/debug/pprof/heap?gc=1&debug=1")
		if err != nil {
			n.t.Fatal(err)
		}
		profile, _ = io.ReadAll(response.Body) // a truncated profile yields 0 and fails the test
		_ = response.Body.Close()
	}
	for _, match := range heapAndStacks.FindAllSubmatch(profile, -1) {
		bytes, _ := strconv.ParseFloat(string(match[1]), 64)
		fraction += bytes / smallMemory
	}
	return fraction
}
