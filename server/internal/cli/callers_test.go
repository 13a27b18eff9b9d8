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

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/devcluster"
)

// HF-10.6 Callers are counted by weights: two were a third too low, and headers had none. Here a real process is weighed, and so
// only in builds whose stacks have the frames that the weights were measured with.
func TestCallersTakeNoMoreMemoryThanTheirShare(t *testing.T) {
	const noise = 0.05 // what the node has besides, and stacks that are free
	for what, c := range map[string]struct {
		fill  func(*smallNode)
		share float64
	}{
		"connections of HTTP/2":          {(*smallNode).connectAll, 0.6},
		"streams that have had an event": {(*smallNode).streamAll, 0.5},
		"streams with many headers":      {func(n *smallNode) { n.headers = 400; n.streamAll() }, 0.5},
	} {
		t.Run(what, func(t *testing.T) {
			n := startSmallNode(t)
			before := n.shareInUse()
			c.fill(n)
			if took := n.shareInUse() - before; took > c.share+noise || took < c.share/2 {
				t.Errorf("they take %.2f of the memory, and are to have %.2f", took, c.share)
			}
		})
	}
}

const (
	smallMemory = 64 << 20
	tooMany     = smallMemory / (16 << 10) // callers
)

// smallNode is a process that may have smallMemory, with one session.
type smallNode struct {
	t             *testing.T
	client, admin string
	session       uint64
	headers       int // that a stream has besides the usual ones
}

func startSmallNode(t *testing.T) *smallNode {
	port, err := devcluster.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	node := exec.CommandContext(t.Context(),
		"holdfast", "server", "--bootstrap", "--dir", t.TempDir(), "--client-port", strconv.Itoa(port))
	node.Env = append(os.Environ(), fmt.Sprint("GOMEMLIMIT=", smallMemory))
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = node.Wait() }) // it is killed
	n := &smallNode{t: t, client: fmt.Sprint("http://127.0.0.1:", port), admin: fmt.Sprint("http://127.0.0.1:", port+2)}
	sessions := holdfastv1connect.NewSessionServiceClient(n.connection(), n.client)
	for began := time.Now(); n.session == 0; time.Sleep(10 * time.Millisecond) { // until it listens and leads
		opened, err := sessions.OpenSession(t.Context(), &v1.OpenSessionRequest{Ttl: durationpb.New(time.Hour)})
		if n.session = opened.GetSessionId(); err != nil && time.Since(began) > patience {
			t.Fatal(err)
		}
	}
	return n
}

// connection is a new one of HTTP/2, which stays until the test ends.
func (n *smallNode) connection() *http.Client {
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	n.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// connectAll makes more connections than the node takes: it closes the new ones, or old ones in their place.
func (n *smallNode) connectAll() {
	for range tooMany / 2 {
		locks := holdfastv1connect.NewLockServiceClient(n.connection(), n.client)
		_, _ = locks.GetLock(n.t.Context(), &v1.GetLockRequest{Name: "a"})
	}
}

// streamAll opens streams until one is refused, and lets each tell that a lock has run out.
func (n *smallNode) streamAll() {
	connection := n.connection()
	sessions := holdfastv1connect.NewSessionServiceClient(connection, n.client)
	ctx, call := connect.NewClientContext(n.t.Context())
	for i := range n.headers {
		call.RequestHeader().Set(fmt.Sprint("X", i), "")
	}
	var streams []*connect.ServerStreamForClient[v1.EventsResponse]
	for range tooMany {
		stream, err := sessions.Events(ctx, &v1.EventsRequest{SessionId: n.session})
		if err != nil || !stream.Receive() {
			break
		}
		streams = append(streams, stream)
	}
	short := &v1.AcquireRequest{Name: "a", SessionId: n.session, RequestId: 1, Lease: durationpb.New(time.Second)}
	if _, err := holdfastv1connect.NewLockServiceClient(connection, n.client).Acquire(n.t.Context(), short); err != nil {
		n.t.Fatal(err)
	}
	for _, stream := range streams {
		for stream.Msg().GetKind() != v1.SessionEventKind_SESSION_EVENT_KIND_LOST {
			if !stream.Receive() {
				n.t.Fatal(stream.Err())
			}
		}
	}
}

var heapAndStacks = regexp.MustCompile(`# (?:HeapAlloc|Stack) = (\d+)`)

// shareInUse is what the node has of its memory once the garbage is collected; what is in pools goes the second time.
func (n *smallNode) shareInUse() (share float64) {
	var profile []byte
	for range 2 {
		response, err := http.Get(n.admin + "/debug/pprof/heap?gc=1&debug=1")
		if err != nil {
			n.t.Fatal(err)
		}
		profile, _ = io.ReadAll(response.Body) // what is cut short has no figures
		_ = response.Body.Close()
	}
	for _, figure := range heapAndStacks.FindAllSubmatch(profile, -1) {
		bytes, _ := strconv.ParseFloat(string(figure[1]), 64)
		share += bytes / smallMemory
	}
	return share
}
