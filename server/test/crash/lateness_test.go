package crash

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

var leases = flag.Int("leases", 1, "how many leases end in each situation of TestLateness")

const (
	leaseTTL   = time.Second // the shortest there is
	standstill = time.Second
	pile       = 50_000 // grants that end together; 1,024 of them in a batch
	perCall    = 1000
)

// TestLateness lets locks end by their ttl and measures how much later than that the next in line gets them.
// None may end early (HF-2.6). What makes them late is one thing in each situation: the tick, the grace, the
// time without a leader, a standstill, the backlog (HF-2.7).
func TestLateness(t *testing.T) {
	h := newHarness(t)
	times := map[string][]time.Duration{}
	situations := []struct {
		what   string
		others int
		during func(ctx context.Context) error
	}{
		{what: "nothing happens"},
		{what: "leadership is handed over", during: h.handOver},
		{what: "the leader is killed", during: h.killLeader},
		{what: "all nodes stand still for 1 s", during: h.standStill},
		{what: "50,000 grants end with it", others: pile},
	}
	for range *leases {
		for _, s := range situations {
			late, err := h.late(t.Context(), s.others, s.during)
			if err != nil {
				t.Fatalf("%s: %v", s.what, err)
			}
			if late < -leaseTTL/100 {
				t.Errorf("%s: it ended %v early", s.what, -late)
			}
			times[s.what] = append(times[s.what], late)
		}
	}
	var b strings.Builder
	row := func(what string, times []time.Duration) {
		slices.Sort(times)
		at := func(q int) time.Duration { return times[(len(times)-1)*q/100].Round(time.Millisecond) }
		fmt.Fprintf(&b, "%-32s n=%-4d median %-7v p99 %-7v max %v\n", what, len(times), at(50), at(99), at(100))
	}
	for _, s := range situations {
		row(s.what, times[s.what])
	}
	row("(no command is done for)", h.afterLeader)
	t.Logf("a lock ends so much later than its ttl says, if\n%s", &b)
}

// late takes a lock that nobody renews, in a session with others, lets something happen, and tells how much
// later than its ttl the next in line gets it.
func (h *harness) late(ctx context.Context, others int, during func(context.Context) error) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, roundLimit)
	defer cancel()
	leader, err := h.leader(ctx)
	if err != nil {
		return 0, err
	}
	at := h.load.endpoints[(leader+1)%nodes] // it lives through all that happens
	session, err := at.sessions.OpenSession(ctx, &v1.OpenSessionRequest{Ttl: durationpb.New(leaseTTL)})
	if err != nil {
		return 0, err
	}
	if err := acquireMany(ctx, at, session.GetSessionId(), others); err != nil {
		return 0, err
	}
	name := "last/" + rand.Text()
	asked := time.Now()
	got, err := at.locks.Acquire(ctx, &v1.AcquireRequest{Name: name, SessionId: session.GetSessionId()})
	if err != nil || got.GetOutcome() != v1.Outcome_OUTCOME_GRANTED {
		return 0, fmt.Errorf("the first: %v, %w", got.GetOutcome(), err)
	}
	type grant struct {
		at      time.Time
		outcome v1.Outcome
		err     error
	}
	next := make(chan grant, 1)
	go func() {
		wait := &v1.AcquireRequest{Name: name, Wait: durationpb.New(roundLimit), Ttl: durationpb.New(leaseTTL), Nonce: rand.Text()}
		got, err := at.locks.Acquire(ctx, wait)
		// A standstill and an election may take longer than a call waits for a leader (HF-10.2); a client asks again then.
		for during != nil && connect.CodeOf(err) == connect.CodeUnavailable && time.Since(asked) > standstill {
			time.Sleep(10 * time.Millisecond)
			got, err = at.locks.Acquire(ctx, wait)
		}
		next <- grant{time.Now(), got.GetOutcome(), err}
	}()
	if during != nil {
		if err := during(ctx); err != nil {
			return 0, err
		}
	}
	n := <-next
	if n.err != nil || n.outcome != v1.Outcome_OUTCOME_GRANTED {
		return 0, fmt.Errorf("the next in line: %v, %w", n.outcome, n.err)
	}
	return n.at.Sub(asked) - leaseTTL, h.allRun(ctx)
}

// acquireMany acquires so many locks in a session.
func acquireMany(ctx context.Context, at *endpoint, session uint64, count int) error {
	prefix := "pile/" + rand.Text()
	for done := 0; done < count; done += perCall {
		request := &v1.ExecuteRequest{SessionId: session}
		for i := range perCall {
			request.Operations = append(request.Operations, &v1.Operation{Operation: &v1.Operation_Acquire{
				Acquire: &v1.AcquireRequest{Name: fmt.Sprintf("%s/%d", prefix, done+i)},
			}})
		}
		if _, err := at.locks.Execute(ctx, request); err != nil {
			return err
		}
	}
	return nil
}

func (h *harness) handOver(ctx context.Context) error {
	_, err := h.load.endpoints[0].cluster.TransferLeadership(ctx, &v1.TransferLeadershipRequest{})
	return err
}

// killLeader kills the leader, and notes how long it takes until a command is done.
func (h *harness) killLeader(ctx context.Context) error {
	leader, err := h.leader(ctx)
	if err != nil {
		return err
	}
	killed := time.Now()
	h.cluster.Nodes[leader].Kill()
	took, err := h.goesOn(ctx, leader, killed, len(h.afterLeader))
	h.afterLeader = append(h.afterLeader, took)
	return err
}

func (h *harness) standStill(context.Context) error {
	for _, n := range h.cluster.Nodes {
		n.Pause()
	}
	time.Sleep(standstill) // that is what is measured
	for _, n := range h.cluster.Nodes {
		n.Resume()
	}
	return nil
}

// allRun starts the nodes that were killed, and waits until all have caught up.
func (h *harness) allRun(ctx context.Context) error {
	for i, n := range h.cluster.Nodes {
		if n.PID() == 0 {
			if err := h.comesBack(ctx, i); err != nil {
				return err
			}
		}
	}
	return nil
}
