package integration

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
)

// testGroup records the functions that the members of the group "g" run, and checks their exclusion.
type testGroup struct {
	t          *testing.T
	partitions int

	mu      sync.Mutex
	running map[int]*partitionRun
	tokens  map[int]int64
	starts  int
}

type partitionRun struct {
	member string
	h      *holdfast.Handle
}

func newTestGroup(t *testing.T, partitions int) *testGroup {
	return &testGroup{t: t, partitions: partitions, running: map[int]*partitionRun{}, tokens: map[int]int64{}}
}

// join starts a member, and returns a function that cancels it and returns the result of Run.
func (g *testGroup) join(c *holdfast.Client, member string) (leave func() error) {
	ctx, cancel := context.WithCancel(g.t.Context())
	done := start(func() error {
		return c.Group("g", g.partitions, holdfast.WithMember(member)).Run(ctx, func(ctx context.Context, partition int, h *holdfast.Handle) error {
			stopped := g.started(partition, &partitionRun{member, h})
			defer stopped()
			<-ctx.Done()
			time.Sleep(20 * time.Millisecond) // a release before the return would show
			if err := h.Check(); errors.Is(err, holdfast.ErrReleased) {
				g.t.Errorf("partition %d was released while its function ran", partition)
			}
			return ctx.Err()
		})
	})
	leave = sync.OnceValue(func() error { cancel(); return <-done })
	g.t.Cleanup(func() { _ = leave() })
	return leave
}

func (g *testGroup) started(partition int, run *partitionRun) (stopped func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	// Only a loss allows an overlap, and never within one member.
	if old := g.running[partition]; old != nil && (old.member == run.member || old.h.Check() == nil) {
		g.t.Errorf("%s started partition %d while %s ran it", run.member, partition, old.member)
	}
	if run.h.Token() <= g.tokens[partition] {
		g.t.Errorf("partition %d has token %d after %d", partition, run.h.Token(), g.tokens[partition])
	}
	g.running[partition], g.tokens[partition] = run, run.h.Token()
	g.starts++
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.running[partition] == run {
			delete(g.running, partition)
		}
	}
}

func (g *testGroup) handle(partition int) *holdfast.Handle {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.running[partition].h
}

// state returns the sizes of the shares in ascending order, and the number of functions started so far.
func (g *testGroup) state() (shares []int, starts int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	byMember := map[string]int{}
	for _, run := range g.running {
		byMember[run.member]++
	}
	return slices.Sorted(maps.Values(byMember)), g.starts
}

// await waits until that many members share all partitions evenly, and returns the number of functions started so far.
func (g *testGroup) await(members int) (starts int) {
	g.t.Helper()
	want := make([]int, members)
	for i := range want {
		want[i] = (g.partitions + i) / members
	}
	var shares []int
	for ctx := testContext(g.t); !slices.Equal(shares, want); shares, starts = g.state() {
		if ctx.Err() != nil {
			g.t.Fatalf("shares are %v, want %v", shares, want)
		}
		time.Sleep(5 * time.Millisecond)
	}
	return starts
}

func (g *testGroup) awaitStarts(want int) {
	g.t.Helper()
	waitFor(g.t, func() bool {
		time.Sleep(5 * time.Millisecond)
		_, starts := g.state()
		return starts == want
	})
}

// countingTransport counts the reads, watches and lock operations.
type countingTransport struct {
	*http.Transport
	count *atomic.Int64
}

func (c countingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if strings.Contains(r.URL.Path, "LockService/") {
		c.count.Add(1)
	}
	return c.Transport.RoundTrip(r)
}

// HF-11.43. The test logs the time to balance, which depends on the load of the machine.
func TestLargeGroupMovesOnlyWhatItMustAndThenRests(t *testing.T) {
	t.Parallel()
	const partitions, members = 1024, 32
	url := holdfasttest.Start(t).URL()
	g := newTestGroup(t, partitions)
	var requests atomic.Int64
	join := func(i int) func() error {
		return g.join(newClient(t, holdfast.Endpoints(url), holdfast.WithTransport(func() http.RoundTripper {
			return countingTransport{&http.Transport{}, &requests}
		})), fmt.Sprint("member ", i))
	}
	leave := join(0)
	for i := 1; i < members-1; i++ {
		join(i)
	}
	before := g.await(members - 1)

	begin := time.Now()
	join(members - 1)
	joined := g.await(members)
	t.Logf("balanced %v after a join", time.Since(begin))
	begin = time.Now()
	wantErr(t, leave(), context.Canceled)
	left := g.await(members - 1)
	t.Logf("balanced %v after a departure", time.Since(begin))
	if want := partitions / members; joined-before != want || left-joined != want {
		t.Errorf("%d partitions moved for the join and %d for the departure, want %d", joined-before, left-joined, want)
	}

	if requests.Swap(0) == 0 {
		t.Fatal("no requests were counted")
	}
	time.Sleep(1500 * time.Millisecond)
	if _, starts := g.state(); requests.Load() != 0 || starts != left {
		t.Errorf("%d requests and %d moves at rest, want none", requests.Load(), starts-left)
	}
}

// HF-11.42
func TestGroupSurvivesLeaderFailureAndDeadMember(t *testing.T) {
	t.Parallel()
	cluster := holdfasttest.StartCluster(t, 3)
	endpoints := holdfast.Endpoints(cluster.URLs()...)
	g := newTestGroup(t, 7)
	g.join(newClient(t, endpoints), "a")
	dying := newClient(t, endpoints)
	leave := g.join(dying, "b")
	g.await(2)
	cluster.Leader().Kill()
	g.join(newClient(t, endpoints), "c")
	g.await(3)
	wantErr(t, dying.Close(testContext(t), holdfast.ReleaseLocks()), nil)
	g.await(2)
	if err := leave(); !errors.Is(err, holdfast.ErrClosed) {
		t.Errorf("Run = %v, want ErrClosed", err)
	}
}

// HF-11.44
func TestMemberOutlastsOperatorActions(t *testing.T) {
	t.Parallel()
	c := newClient(t, holdfast.Endpoints(holdfasttest.Start(t).URL()))
	ctx, admin, g := testContext(t), c.Admin(), newTestGroup(t, 2)
	g.join(c, "a")
	g.await(1)
	wantErr(t, admin.RevokeGrant(ctx, g.handle(0).Ref(), "test"), nil)
	g.awaitStarts(3)

	wantErr(t, admin.Freeze(ctx, "g/parts/1", "test"), nil)
	requested := g.handle(1)
	wantErr(t, admin.RequestRelease(ctx, requested.Ref(), "test", 0), nil)
	<-requested.Context().Done()
	time.Sleep(100 * time.Millisecond) // the next attempt is suspended
	wantErr(t, admin.Thaw(ctx, "g/parts/1"), nil)
	g.awaitStarts(4)

	permit := func() holdfast.GrantRef {
		info, err := c.GetLock(ctx, "g/members")
		if err != nil || info.Holders[0].Metadata != "a" {
			t.Fatalf("members are %+v, %v; want a", info, err)
		}
		return holdfast.GrantRef{SessionID: info.Holders[0].SessionID, GrantID: info.Holders[0].Grant.ID}
	}
	wantErr(t, admin.RevokeGrant(ctx, permit(), "test"), nil)
	g.awaitStarts(6)
	wantErr(t, admin.RequestRelease(ctx, permit(), "test", 0), nil)
	g.awaitStarts(8)
}

// HF-11.42, HF-11.44
func TestSurplusMemberTakesOverAfterClose(t *testing.T) {
	t.Parallel()
	url := holdfasttest.Start(t).URL()
	first, second := newClient(t, holdfast.Endpoints(url)), newClient(t, holdfast.Endpoints(url))
	ctx, g := testContext(t), newTestGroup(t, 1)
	g.join(first, "a")
	g.await(1)
	g.join(second, "b")
	waitFor(t, func() bool { return waiters(t, second, "g/members") == 1 })
	wantErr(t, second.Group("g", 2).Run(ctx, nil), holdfast.ErrPermitsMismatch)
	for _, partitions := range []int{-1, 0, 4097} {
		wantErr(t, second.Group("g", partitions).Run(ctx, nil), holdfast.ErrInvalidArgument)
	}
	h := g.handle(0)
	wantErr(t, first.Close(ctx), nil)
	wantErr(t, h.Err(), holdfast.ErrReleased)
	g.awaitStarts(2)
}

// HF-11.44
func TestFailedFunctionEndsMembership(t *testing.T) {
	t.Parallel()
	c := newClient(t, holdfast.Endpoints(holdfasttest.Start(t).URL()))
	ctx, failure := testContext(t), errors.New("disk full")
	finished, waiting := make(chan *holdfast.Handle, 1), make(chan struct{})
	err := c.Group("g", 3).Run(ctx, func(ctx context.Context, partition int, h *holdfast.Handle) error {
		switch partition {
		case 0:
			finished <- h
			return nil
		case 1:
			close(waiting)
			<-ctx.Done()
			return errors.New("a failure after the cancellation is only logged")
		}
		<-waiting
		kept := <-finished
		time.Sleep(100 * time.Millisecond)
		if err := kept.Check(); err != nil {
			t.Errorf("the partition of a finished function was not kept: %v", err)
		}
		return failure
	})
	wantErr(t, err, failure)
	for lock, err := range c.ListLocks(ctx, "g") {
		t.Errorf("%+v, %v remains", lock, err)
	}
}
