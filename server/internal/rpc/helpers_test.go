package rpc

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectproto"
	"go.uber.org/goleak"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memnet"
	"github.com/holdfast-dev/holdfast/server/internal/journal/watch"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/router"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	acquirePath       = holdfastv1connect.LockServiceAcquireProcedure
	connectStreamType = "application/connect+proto"
)

// testNode is the set of interfaces that the fake nodes implement.
type testNode interface {
	Node
	router.Proposer
	router.Peers
}

// testConfig returns the configuration of node "n1".
func testConfig(node testNode) Config {
	return Config{
		NodeID: "n1", Node: node, Proposer: node, Peers: node,
		Watch:    watch.New(watch.Config{}),
		Observer: rpctest.NopObserver{},
		Logger:   slog.New(slog.DiscardHandler),
		Cluster:  func() (string, uint32) { return "c", 1 },
		Ready:    func() bool { return true },

		Members:     fakeMembers{},
		Doctor:      fakeDoctor{},
		Encryption:  fakeEncryption{},
		WriteBackup: func(context.Context, io.Writer, func(float64)) error { return nil },
	}
}

func newTestServices(node testNode) *Services { return New(testConfig(node)) }

// panickingNode panics if a request gets past validation.
type panickingNode struct{ router.Peers }

func (panickingNode) View(func(locktable.Table)) { panic("unexpected table read") }
func (panickingNode) Announce()                  { panic("unexpected commit announcement") }
func (panickingNode) WaitApplied(context.Context, uint64) error {
	panic("unexpected wait for an index")
}
func (panickingNode) Leader() (id, addr string)      { panic("unexpected leader lookup") }
func (panickingNode) Term() uint64                   { return 1 }
func (panickingNode) Leaderless() time.Duration      { return 0 }
func (panickingNode) LeaderChanged() <-chan struct{} { panic("unexpected leader lookup") }
func (panickingNode) IsLeader() bool                 { panic("unexpected leadership check") }
func (panickingNode) Submit(context.Context, proposer.Batch) (proposer.Response, error) {
	panic("unexpected proposal")
}

// network connects the servers and clients of all tests. Each test runs in a synctest bubble.
var network memnet.Network

// validationHandler returns a handler in which every valid request panics.
func validationHandler() http.Handler {
	config := testConfig(panickingNode{})
	config.Cluster = func() (string, uint32) { panic("unexpected cluster lookup") }
	return New(config).Handler()
}

func startValidationServer(t *testing.T) (url string, client *http.Client) {
	t.Helper()
	return startServer(t, NewHTTPServer(validationHandler()), 1)
}

// startServer starts a server and returns a client for the given major version of HTTP.
func startServer(t *testing.T, server *http.Server, version int) (url string, client *http.Client) {
	t.Helper()
	listener, err := network.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = server.Serve(listener) }()
	transport := &http.Transport{Protocols: new(http.Protocols), DialContext: network.DialContext}
	transport.Protocols.SetHTTP1(version == 1)
	transport.Protocols.SetUnencryptedHTTP2(version == 2)
	t.Cleanup(func() {
		transport.CloseIdleConnections()
		_ = server.Close()
		time.Sleep(time.Minute) // net/http lingers on a connection that it closes with unread data
	})
	return "http://" + listener.Addr().String(), &http.Client{Transport: transport, Timeout: time.Minute}
}

// dial opens a raw connection to the server at url.
func dial(t *testing.T, url string) net.Conn {
	t.Helper()
	conn, err := network.DialContext(t.Context(), "tcp", strings.TrimPrefix(url, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// runInBubble runs a subtest in virtual time.
func runInBubble(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

// tableNode serves stale reads from a real lock table.
type tableNode struct {
	panickingNode
	table  locktable.Table
	onView func()
}

func (n *tableNode) View(read func(locktable.Table)) {
	n.onView()
	read(n.table)
}

func (*tableNode) Leader() (id, addr string) { return "", "" }

// newTableServices returns services whose table has opened session 1 and then applied command(0) to
// command(commands-1).
func newTableServices(commands int, command func(i int) lockcmd.Command) (*Services, *tableNode) {
	n := &tableNode{table: locktable.New(), onView: func() {}}
	apply := func(c lockcmd.Command) {
		n.table.Apply(lockcmd.Batch{Index: n.table.Index() + 1, Version: 1, Commands: []lockcmd.Command{c}})
	}
	apply(openSessionCommand(""))
	for i := range commands {
		apply(command(i)) // one batch would not have the steps for all of them
	}

	return newTestServices(n), n
}

func openSessionCommand(metadata string) lockcmd.Command {
	return &lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: 60_000, Metadata: metadata}
}

func acquireCommand(name string, owner int, mode lockcmd.Mode, metadata string) lockcmd.Command {
	return &lockcmd.Acquire{
		Caller: lockcmd.Caller{Session: 1, Request: uint64(owner + 1)}, Owner: fmt.Sprint(owner), WaitLimit: 60_000,
		Claims:       []lockcmd.Claim{{Name: name, Mode: mode}},
		GrantOptions: lockcmd.GrantOptions{Metadata: metadata},
	}
}

// acquireScattered acquires a distinct name for each i, in no particular name order.
func acquireScattered(i int) lockcmd.Command {
	return acquireCommand(fmt.Sprint(i*7919%100_003), i, lockcmd.X, "")
}

// apiMethods returns every method of holdfast.v1, keyed by "Service/Method".
func apiMethods() map[string]protoreflect.MethodDescriptor {
	all := map[string]protoreflect.MethodDescriptor{}
	protoregistry.GlobalFiles.RangeFilesByPackage("holdfast.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				method := service.Methods().Get(j)
				all[string(service.Name())+"/"+string(method.Name())] = method
			}
		}
		return true
	})
	return all
}

// errorDetail returns the API error in err, which must be a Connect error with exactly one detail.
func errorDetail(t *testing.T, err error) *v1.Error {
	t.Helper()
	var connectErr *connect.Error
	if !errors.As(err, &connectErr) || len(connectErr.Details()) != 1 {
		t.Fatalf("not an error with one detail: %v", err)
	}
	value, err := connectproto.UnmarshalErrorDetail(connectErr.Details()[0])
	if err != nil {
		t.Fatal(err)
	}
	detail, ok := value.(*v1.Error)
	if !ok {
		t.Fatalf("detail is a %T", value)
	}
	return detail
}

// envelope encodes m as one message of an enveloped protocol.
func envelope(m proto.Message) []byte {
	data, err := proto.Marshal(m)
	if err != nil {
		panic(err)
	}
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(data))), data...)
}

// roundTripText sends r and returns the headers, trailers, body and any error as one string.
func roundTripText(client *http.Client, r *http.Request) string {
	resp, err := client.Do(r)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	return fmt.Sprint(resp.Header, resp.Trailer, string(body), err)
}

// filler returns a string of n bytes.
func filler(n int) string { return strings.Repeat("x", n) }

// stalledWriter simulates a client that does not read: Write blocks until ctx is done.
type stalledWriter struct {
	*httptest.ResponseRecorder
	ctx context.Context
}

func (w stalledWriter) Write(p []byte) (int, error) {
	<-w.ctx.Done()
	return len(p), nil
}

// exhaust takes all permits of limiter.
func exhaust(t *testing.T, limiter *admission.Limiter) {
	t.Helper()
	for range limiter.Capacity() {
		if err := limiter.Acquire(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
	}
}

type fakeDoctor struct{ Doctor }

func (fakeDoctor) Diagnose(context.Context, bool) (*v1.DiagnoseResponse, error) {
	return &v1.DiagnoseResponse{}, nil
}

// fakeMembers has no rollback findings.
type fakeMembers struct{ Members }

func (fakeMembers) ClearRollback(context.Context) *v1.ClearRollbackResponse {
	return &v1.ClearRollbackResponse{}
}
