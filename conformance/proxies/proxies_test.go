//go:build proxies

package proxies

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-dev/holdfast/conformance/internal/driver"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

const (
	idleTimeout = 60 * time.Second // of the shipped configurations
	contended   = "contended"      // the lock for which all SDK clients wait
)

type setup struct {
	name, file string
	principal  string // of the SDK clients; empty for an open cluster
}

func (s setup) secured() bool     { return s.principal != "" }
func (s setup) passthrough() bool { return strings.Contains(s.file, "passthrough") }

// client is one flavor of one SDK, with the proxy as its only endpoint.
type client struct {
	name     string // also names the lock that it holds throughout, and that lock's handle
	driver   *driver.Driver
	wait     *driver.Pending
	watching atomic.Bool
	releases atomic.Int64 // of the contended lock, as reported by the watch
}

func TestSDKsThroughProxies(t *testing.T) {
	var drivers []*driver.Driver
	for _, sdk := range []string{"go", "java", "python", "ts"} {
		d, err := driver.Start(t.Context(), sdk, []string{"../drivers/" + sdk + "/run"})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(d.Kill)
		drivers = append(drivers, d)
	}
	for _, s := range []setup{
		{"haproxy-open", "haproxy-passthrough.cfg", ""},
		{"haproxy-passthrough", "haproxy-passthrough.cfg", "cert:app"},
		{"haproxy-terminate", "haproxy-terminate.cfg", "token:app"},
		{"nginx", "nginx.conf", "token:app"},
	} {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			newTestbed(t, s).run(drivers)
		})
	}
}

func (b *testbed) run(drivers []*driver.Driver) {
	b.checkAnonymousAccess()
	var clients []*client
	for _, d := range drivers {
		for _, flavor := range d.Info.GetFlavors() {
			if flavor == "web" && b.secured() {
				continue // the browser client has no option to trust the test's CA
			}
			clients = append(clients, b.openClient(d, flavor))
		}
	}
	holder := clients[0]
	token := b.result(holder, holder.acquire(contended, "first")).GetHandle().GetToken()
	for i, c := range clients {
		c.wait = c.acquire(contended, "wait")
		b.awaitWaiters(contended, i+1)
	}

	b.outlastIdleTimeout()

	leader, err := b.cluster.Leader(b.ctx)
	b.check(err)
	leader.Kill()
	for _, c := range clients {
		b.result(c, c.acquire("after-failover/"+c.name, "new"))
	}

	// A client that had lost its queue position would block this loop.
	b.result(holder, holder.release("first"))
	for _, c := range clients {
		next := b.result(c, c.wait).GetHandle().GetToken()
		if next <= token {
			b.Errorf("%s got token %d, want more than %d", c.name, next, token)
		}
		token = next
		b.result(c, c.release("wait"))
	}
	for _, c := range clients {
		b.await(c.name+" to see every release", func() bool { return int(c.releases.Load()) == len(clients)+1 })
		b.checkStillHeld(c)
	}
	b.checkNoBypass(clients)
}

// checkAnonymousAccess verifies that the proxy does not lend an identity to its clients.
func (b *testbed) checkAnonymousAccess() {
	anonymous := *b
	anonymous.token = ""
	_, err := anonymous.locks(http2).GetLock(b.ctx, &v1.GetLockRequest{Name: contended})
	if rejected := connect.CodeOf(err) == connect.CodeUnauthenticated; rejected != b.secured() {
		b.Errorf("a call without credentials returned %v, want rejection: %t", err, b.secured())
	}
}

// openClient returns a client that holds a lock of its own and watches the contended lock.
func (b *testbed) openClient(d *driver.Driver, flavor string) *client {
	c := &client{name: b.name + "-" + d.Info.GetSdk() + "-" + flavor, driver: d}
	open := proto.CloneOf(b.open)
	open.Client, open.Flavor, open.Namespace, open.Endpoints = c.name, flavor, "default", []string{b.url}
	open.CallTimeoutMs = proto.Uint32(30_000) // a cold JVM is slow on a busy machine
	b.result(c, d.Send(&pb.Command{Action: &pb.Command_Open{Open: open}}))
	b.result(c, c.acquire(c.name, ""))
	watch := &pb.Watch{Client: c.name, Kind: pb.WatchKind_WATCH_KIND_LOCKS, Name: contended}
	d.SendWith(&pb.Command{Action: &pb.Command_Watch{Watch: watch}}, func(e *pb.Event) {
		c.watching.Store(true)
		if e.GetRow().GetCells()["kind"] == "RELEASED" {
			c.releases.Add(1)
		}
	})
	b.await("the watch of "+c.name, c.watching.Load)
	return c
}

// outlastIdleTimeout lets the idle timeout pass while calls without an SDK wait for the lock as well.
// A TCP proxy must cut off the HTTP/1.1 call, which shows that the timeout is in effect.
func (b *testbed) outlastIdleTimeout() {
	var calls sync.WaitGroup
	for _, protocol := range []string{http1, http2} {
		calls.Go(func() {
			start := time.Now()
			response, err := b.locks(protocol).Acquire(b.ctx, &v1.AcquireRequest{
				Name: contended, Wait: durationpb.New(idleTimeout + 10*time.Second),
			})
			completed := response.GetOutcome() == v1.Outcome_OUTCOME_WAIT_LIMIT_REACHED
			want := protocol == http2 || !b.passthrough()
			if elapsed := time.Since(start); completed != want || elapsed < idleTimeout-time.Second {
				b.Errorf("blocking call over %s returned %v, %v after %v; want completion: %t", protocol, response.GetOutcome(), err, elapsed, want)
			}
		})
	}
	calls.Wait()
}

// checkStillHeld verifies that the SDK and the cluster both consider the client's own lock held.
func (b *testbed) checkStillHeld(c *client) {
	handle := b.result(c, c.driver.Send(&pb.Command{Action: &pb.Command_Check{Check: &pb.Check{Handle: c.name}}})).GetHandle()
	if !handle.GetHeld() {
		b.Errorf("%s lost its lock: %v", c.name, handle)
	}
	rows := b.result(c, c.look()).GetRows()
	if len(rows) != 2 || b.secured() && rows[1].GetCells()["principal"] != b.principal {
		b.Errorf("%s read %v, want a lock with one holder whose principal is %q", c.name, rows, b.principal)
	}
}

// checkNoBypass stops the proxy, and verifies that no client can reach the cluster although it is healthy.
func (b *testbed) checkNoBypass(clients []*client) {
	b.proxy.Kill()
	var reads []*driver.Pending
	for _, c := range clients {
		reads = append(reads, c.look())
	}
	for i, c := range clients {
		reason := b.outcome(c, reads[i]).GetReason()
		b.Logf("%s without the proxy: %s", c.name, reason)
		if reason == "" {
			b.Errorf("%s reached the cluster without the proxy", c.name)
		}
	}
	_, err := b.cluster.Leader(b.ctx)
	b.check(err)
}

func (b *testbed) awaitWaiters(name string, want int) {
	locks := b.locks(http2)
	b.await("a request to be queued", func() bool {
		response, _ := locks.GetLock(b.ctx, &v1.GetLockRequest{Name: name})
		return len(response.GetLock().GetWaiters()) == want
	})
}

// result waits for a command, which must succeed.
func (b *testbed) result(c *client, command *driver.Pending) *pb.Result {
	b.Helper()
	result := b.outcome(c, command)
	if result.GetReason() != "" {
		b.Fatalf("%s: %s: %s", c.name, result.GetReason(), result.GetMessage())
	}
	return result
}

func (b *testbed) outcome(c *client, command *driver.Pending) *pb.Result {
	b.Helper()
	select {
	case <-command.Done():
	case <-b.ctx.Done():
		b.Fatalf("%s: timed out\n%s", c.name, c.driver.LogTail())
	}
	result, _ := command.Result()
	if result == nil {
		b.Fatalf("%s: the driver exited\n%s", c.name, c.driver.LogTail())
	}
	return result
}

// acquire uses a separate logical thread, and therefore a separate owner, for each handle.
func (c *client) acquire(name, handle string) *driver.Pending {
	return c.driver.Send(&pb.Command{Line: c.name + handle, Action: &pb.Command_Acquire{Acquire: &pb.Acquire{
		Client: c.name, Handle: c.name + handle, Claims: []*pb.Claim{{Name: name, Mode: "X"}},
	}}})
}

func (c *client) release(handle string) *driver.Pending {
	return c.driver.Send(&pb.Command{Line: c.name + handle, Action: &pb.Command_Release{Release: &pb.Release{Handle: c.name + handle}}})
}

func (c *client) look() *driver.Pending {
	return c.driver.Send(&pb.Command{Action: &pb.Command_Look{Look: &pb.Look{Client: c.name, Kind: pb.LookKind_LOOK_KIND_LOCK, Name: c.name}}})
}
