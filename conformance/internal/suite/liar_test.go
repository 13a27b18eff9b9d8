package suite

import (
	"bufio"
	"context"
	"net/http"
	"os"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-dev/holdfast/conformance/internal/wire"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// liar is a driver with a small client of its own, which does one thing wrong if it is told to: see
// TestEverySinIsSeen. Without a sin it is as good as a client without renewals can be.
type liar struct {
	sin string
	out sync.Mutex

	mu      sync.Mutex
	clients map[string]*liarClient
	handles map[string]*liarHandle
}

type liarClient struct {
	url     string
	session uint64
	request uint64
}

type liarHandle struct {
	client *liarClient
	grant  *v1.Grant
	lease  time.Time // zero: none
	over   bool
}

// beLiar is the main function of the driver.
func beLiar(sin string) {
	l := &liar{sin: sin, clients: map[string]*liarClient{}, handles: map[string]*liarHandle{}}
	in := bufio.NewReader(os.Stdin)
	for {
		c := &pb.Command{}
		if err := wire.Read(in, c); err != nil {
			break
		}
		go func() {
			r := l.answer(c)
			r.Command = c.GetId()
			l.say(&pb.Report{Report: &pb.Report_Result{Result: r}})
			if l.sin == "answers twice" && c.GetRelease() != nil {
				l.say(&pb.Report{Report: &pb.Report_Result{Result: r}})
			}
		}()
	}
	switch sin {
	case "ends badly":
		os.Exit(3)
	case "does not end":
		select {}
	}
}

func (l *liar) say(r *pb.Report) {
	l.out.Lock()
	defer l.out.Unlock()
	if wire.Write(os.Stdout, r) != nil {
		os.Exit(1)
	}
}

func (l *liar) answer(c *pb.Command) *pb.Result {
	if l.sin == "is slow" {
		time.Sleep(2 * promptly)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch a := c.GetAction().(type) {
	case *pb.Command_Hello:
		return &pb.Result{Driver: &pb.Driver{Sdk: "liar", Version: "1", Flavors: []string{"sync"}}}
	case *pb.Command_Open:
		url := a.Open.GetEndpoints()[0]
		s, err := holdfastv1connect.NewSessionServiceClient(http.DefaultClient, url).OpenSession(context.Background(),
			&v1.OpenSessionRequest{Namespace: a.Open.GetNamespace()})
		l.clients[a.Open.GetClient()] = &liarClient{url: url, session: s.GetSessionId()}
		return told(err)
	case *pb.Command_Acquire:
		return l.acquire(a.Acquire)
	case *pb.Command_Release:
		return l.release(l.handles[a.Release.GetHandle()])
	case *pb.Command_Check:
		return &pb.Result{Handle: l.show(l.handles[a.Check.GetHandle()])}
	case *pb.Command_Close:
		return l.close(l.clients[a.Close.GetClient()])
	case *pb.Command_Cancel:
		return &pb.Result{}
	}
	return &pb.Result{Reason: "UNSUPPORTED"}
}

func told(err error) *pb.Result {
	if err != nil {
		return &pb.Result{Reason: "FAILED", Message: err.Error()}
	}
	return &pb.Result{}
}

// acquire lets go of the lock while it waits, so that others can release.
func (l *liar) acquire(a *pb.Acquire) *pb.Result {
	c := l.clients[a.GetClient()]
	c.request++
	q := &v1.AcquireRequest{Name: a.GetClaims()[0].GetName(), SessionId: c.session, RequestId: c.request,
		Owner: a.GetHandle(), Wait: durationpb.New(20 * time.Second)}
	if a.WaitMs != nil {
		q.Wait = durationpb.New(time.Duration(a.GetWaitMs()) * time.Millisecond)
	}
	h := &liarHandle{client: c}
	if a.LeaseMs != nil {
		lease := time.Duration(a.GetLeaseMs()) * time.Millisecond
		q.Lease = durationpb.New(lease)
		h.lease = time.Now().Add(lease * 9 / 10)
	}
	if l.sin == "invents a grant" {
		h.grant = &v1.Grant{Id: 1 << 40, Token: 1 << 40}
	} else {
		l.mu.Unlock()
		r, err := holdfastv1connect.NewLockServiceClient(http.DefaultClient, c.url).Acquire(context.Background(), q)
		l.mu.Lock()
		if err != nil {
			return told(err)
		}
		if r.GetOutcome() != v1.Outcome_OUTCOME_GRANTED {
			return &pb.Result{Reason: r.GetOutcome().String()[len("OUTCOME_"):]}
		}
		h.grant = r.GetGrant()
	}
	l.handles[a.GetHandle()] = h
	if l.sin == "loses a lock" {
		l.say(&pb.Report{Report: &pb.Report_Event{Event: &pb.Event{Kind: pb.EventKind_EVENT_KIND_LOST, Handle: a.GetHandle(), Lost: "expired"}}})
	}
	return &pb.Result{Handle: l.show(h)}
}

func (l *liar) show(h *liarHandle) *pb.Handle {
	expired := !h.lease.IsZero() && time.Now().After(h.lease) && l.sin != "believes in a lock that has ended"
	return &pb.Handle{Held: !h.over && !expired, Token: h.grant.GetToken(), GrantId: h.grant.GetId(), SessionId: h.client.session}
}

func (l *liar) release(h *liarHandle) *pb.Result {
	h.over = true
	h.client.request++
	if l.sin == "invents a grant" {
		return &pb.Result{Handle: l.show(h)}
	}
	_, err := holdfastv1connect.NewLockServiceClient(http.DefaultClient, h.client.url).Release(context.Background(),
		&v1.ReleaseRequest{GrantId: h.grant.GetId(), SessionId: h.client.session, RequestId: h.client.request})
	r := told(err)
	r.Handle = l.show(h)
	return r
}

func (l *liar) close(c *liarClient) *pb.Result {
	for _, h := range l.handles {
		h.over = h.over || h.client == c
	}
	service := holdfastv1connect.NewSessionServiceClient(http.DefaultClient, c.url)
	switch l.sin {
	case "leaves its session":
		return &pb.Result{}
	case "calls after it was closed":
		go func() {
			for { // the process ends first
				_, _ = service.ListSessions(context.Background(), &v1.ListSessionsRequest{})
				time.Sleep(100 * time.Millisecond)
			}
		}()
	}
	_, err := service.CloseSession(context.Background(), &v1.CloseSessionRequest{SessionId: c.session})
	return told(err)
}
