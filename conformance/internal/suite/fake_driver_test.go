package suite

import (
	"bufio"
	"context"
	"net/http"
	"os"
	"sync"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-dev/holdfast/conformance/internal/wire"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// fakeDriver is a driver with a minimal built-in client that never renews its session. If bug is
// set, it misbehaves in that one way. See TestInvariantsDetectClientBugs.
type fakeDriver struct {
	bug string
	out sync.Mutex

	mu      sync.Mutex
	clients map[string]*fakeClient
	handles map[string]*fakeHandle
}

type fakeClient struct {
	url     string
	session uint64
	request uint64
}

type fakeHandle struct {
	client   *fakeClient
	grant    *v1.Grant
	lease    time.Time // zero if the grant has no lease
	released bool
}

// runFakeDriver is the main function of the fake driver process.
func runFakeDriver(bug string) {
	d := &fakeDriver{bug: bug, clients: map[string]*fakeClient{}, handles: map[string]*fakeHandle{}}
	in := bufio.NewReader(os.Stdin)
	for {
		c := &pb.Command{}
		if err := wire.Read(in, c); err != nil {
			break
		}
		go func() {
			r := d.execute(c)
			r.Command = c.GetId()
			d.send(&pb.Report{Report: &pb.Report_Result{Result: r}})
			if d.bug == "duplicate result" && c.GetRelease() != nil {
				d.send(&pb.Report{Report: &pb.Report_Result{Result: r}})
			}
		}()
	}
	switch bug {
	case "nonzero exit":
		os.Exit(3)
	case "hang on exit":
		select {}
	}
}

func (d *fakeDriver) send(r *pb.Report) {
	d.out.Lock()
	defer d.out.Unlock()
	if wire.Write(os.Stdout, r) != nil {
		os.Exit(1)
	}
}

func (d *fakeDriver) execute(c *pb.Command) *pb.Result {
	if d.bug == "slow" {
		time.Sleep(2 * maxPingLatency)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	switch a := c.GetAction().(type) {
	case *pb.Command_Hello:
		return &pb.Result{Driver: &pb.Driver{Sdk: "fake", Version: "1", Flavors: []string{"sync"}}}
	case *pb.Command_Open:
		url := a.Open.GetEndpoints()[0]
		s, err := holdfastv1connect.NewSessionServiceClient(connect.NewClient(connecthttp.NewTransport(http.DefaultClient, url))).OpenSession(context.Background(),
			&v1.OpenSessionRequest{Namespace: a.Open.GetNamespace()})
		d.clients[a.Open.GetClient()] = &fakeClient{url: url, session: s.GetSessionId()}
		return resultOf(err)
	case *pb.Command_Acquire:
		return d.acquire(a.Acquire)
	case *pb.Command_Release:
		return d.release(d.handles[a.Release.GetHandle()])
	case *pb.Command_Check:
		return &pb.Result{Handle: d.handleState(d.handles[a.Check.GetHandle()])}
	case *pb.Command_Close:
		return d.close(d.clients[a.Close.GetClient()])
	case *pb.Command_Cancel:
		return &pb.Result{}
	}
	return &pb.Result{Reason: "UNSUPPORTED"}
}

func resultOf(err error) *pb.Result {
	if err != nil {
		return &pb.Result{Reason: "FAILED", Message: err.Error()}
	}
	return &pb.Result{}
}

// acquire unlocks mu during the RPC so that a concurrent release can proceed.
func (d *fakeDriver) acquire(a *pb.Acquire) *pb.Result {
	c := d.clients[a.GetClient()]
	c.request++
	q := &v1.AcquireRequest{Name: a.GetClaims()[0].GetName(), SessionId: c.session, RequestId: c.request,
		Owner: a.GetHandle(), Wait: durationpb.New(20 * time.Second)}
	if a.WaitMs != nil {
		q.Wait = durationpb.New(time.Duration(a.GetWaitMs()) * time.Millisecond)
	}
	h := &fakeHandle{client: c}
	if a.LeaseMs != nil {
		lease := time.Duration(a.GetLeaseMs()) * time.Millisecond
		q.Lease = durationpb.New(lease)
		h.lease = time.Now().Add(lease * 9 / 10)
	}
	if d.bug == "fabricated grant" {
		h.grant = &v1.Grant{Id: 1 << 40, Token: 1 << 40}
	} else {
		d.mu.Unlock()
		r, err := holdfastv1connect.NewLockServiceClient(connect.NewClient(connecthttp.NewTransport(http.DefaultClient, c.url))).Acquire(context.Background(), q)
		d.mu.Lock()
		if err != nil {
			return resultOf(err)
		}
		if r.GetOutcome() != v1.Outcome_OUTCOME_GRANTED {
			return &pb.Result{Reason: r.GetOutcome().String()[len("OUTCOME_"):]}
		}
		h.grant = r.GetGrant()
	}
	d.handles[a.GetHandle()] = h
	if d.bug == "spurious loss" {
		d.send(&pb.Report{Report: &pb.Report_Event{Event: &pb.Event{Kind: pb.EventKind_EVENT_KIND_LOST, Handle: a.GetHandle(), Lost: "expired"}}})
	}
	return &pb.Result{Handle: d.handleState(h)}
}

func (d *fakeDriver) handleState(h *fakeHandle) *pb.Handle {
	expired := !h.lease.IsZero() && time.Now().After(h.lease) && d.bug != "ignored expiry"
	return &pb.Handle{Held: !h.released && !expired, Token: h.grant.GetToken(), GrantId: h.grant.GetId(), SessionId: h.client.session}
}

func (d *fakeDriver) release(h *fakeHandle) *pb.Result {
	h.released = true
	h.client.request++
	if d.bug == "fabricated grant" {
		return &pb.Result{Handle: d.handleState(h)}
	}
	_, err := holdfastv1connect.NewLockServiceClient(connect.NewClient(connecthttp.NewTransport(http.DefaultClient, h.client.url))).Release(context.Background(),
		&v1.ReleaseRequest{GrantId: h.grant.GetId(), SessionId: h.client.session, RequestId: h.client.request})
	r := resultOf(err)
	r.Handle = d.handleState(h)
	return r
}

func (d *fakeDriver) close(c *fakeClient) *pb.Result {
	for _, h := range d.handles {
		h.released = h.released || h.client == c
	}
	service := holdfastv1connect.NewSessionServiceClient(connect.NewClient(connecthttp.NewTransport(http.DefaultClient, c.url)))
	switch d.bug {
	case "leaked session":
		return &pb.Result{}
	case "call after close":
		go func() {
			for { // until the process exits
				_, _ = service.ListSessions(context.Background(), &v1.ListSessionsRequest{})
				time.Sleep(100 * time.Millisecond)
			}
		}()
	}
	_, err := service.CloseSession(context.Background(), &v1.CloseSessionRequest{SessionId: c.session})
	return resultOf(err)
}
