package rpc

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// tableNode is a node that has a table, for stale reads.
type tableNode struct {
	unreachable
	table  *locktable.Table
	viewed func()
}

func (n *tableNode) View(f func(*locktable.Table)) { n.viewed(); f(n.table) }
func (*tableNode) Term() uint64                    { return 1 }
func (*tableNode) Leader() (id, addr string)       { return "", "" }

// showing gives services whose table has had so many commands.
func showing(commands int, command func(i int) locktable.Command) (*Services, *tableNode) {
	n := &tableNode{table: locktable.New(), viewed: func() {}}
	batch := locktable.Batch{Index: 1, Version: 1, Commands: []locktable.Command{opening("")}}
	for i := range commands {
		batch.Commands = append(batch.Commands, command(i))
	}
	n.table.Apply(batch)
	return New(Config{
		Node: n, Observer: silent{}, Logger: slog.New(slog.DiscardHandler), Cluster: func() (string, uint32) { return "c", 1 },
	}), n
}

func opening(metadata string) locktable.Command {
	return &locktable.OpenSession{Namespace: locktable.DefaultNamespace, TTL: 60_000, Metadata: metadata}
}

func acquiring(name string, owner int, mode locktable.Mode, metadata string) locktable.Command {
	return &locktable.Acquire{
		Caller: locktable.Caller{Session: 1, Request: uint64(owner + 1)}, Owner: fmt.Sprint(owner), WaitLimit: 60_000,
		Claims:       []locktable.Claim{{Name: name, Mode: mode}},
		GrantOptions: locktable.GrantOptions{Metadata: metadata},
	}
}

func scattered(i int) locktable.Command {
	return acquiring(fmt.Sprint(i*7919%100_003), i, locktable.X, "")
}

// HF-10.6 The newest locks were sorted anew for each lock of a page, and all commands waited over a second for that.
func TestAPageOfLocksIsFoundInOneGo(t *testing.T) {
	s, _ := showing(4000, scattered)
	const size = 100
	allocations := testing.AllocsPerRun(1, func() {
		page, err := lockService{s}.ListLocks(t.Context(), &v1.ListLocksRequest{PageSize: size, Stale: true})
		if len(page.GetLocks()) != size {
			t.Fatal(page, err)
		}
	})
	if allocations > 15*size { // a search has as many again
		t.Errorf("%v allocations", allocations)
	}
}

// HF-10.6 A page took all claims of thousands of holders out of the table while commands waited, and most were thrown away.
func TestAPageOfLocksCountsClaims(t *testing.T) {
	_, n := showing(100, func(i int) locktable.Command {
		acquire := acquiring("0", i, locktable.S, "").(*locktable.Acquire)
		for name := 1; name < 64; name++ {
			acquire.Claims = append(acquire.Claims, locktable.Claim{Name: fmt.Sprint(name), Mode: locktable.S})
		}
		return acquire
	})
	if locks, more := n.table.Locks(locktable.DefaultNamespace, "", "", 1000); len(locks) != 1 || !more {
		t.Errorf("%d locks with 6,400 claims each", len(locks))
	}
}

// HF-9.1 The last grants of a revoked session were shown with all the time that it would have had.
func TestAGrantThatIsEndingHasNoTimeLeft(t *testing.T) {
	const grants = 1100 // more than end in one batch
	s, n := showing(grants, func(i int) locktable.Command { return acquiring(fmt.Sprint(i), i, locktable.X, "") })
	n.table.Apply(locktable.Batch{Index: 2, Version: 1, Commands: []locktable.Command{&locktable.RevokeSession{Session: 1}}})
	got, err := lockService{s}.GetLock(t.Context(), &v1.GetLockRequest{Name: fmt.Sprint(grants - 1), Stale: true})
	if holders := got.GetLock().GetHolders(); len(holders) != 1 || holders[0].GetGrant().GetExpiresIn().AsDuration() != 0 {
		t.Errorf("got %v, %v", got, err)
	}
}

// HF-9.1 A page had up to 40 MB, ten times what clients of gRPC take.
func TestPagesEndEarlyAndMissNothing(t *testing.T) {
	for _, c := range []struct {
		what           string
		locks, holders int
		metadata       string
	}{
		{"much metadata", 700, 1, long(metadataBytesMax)},
		{"many holders", 70, 100, ""},
	} {
		s, _ := showing(c.locks*c.holders, func(i int) locktable.Command {
			return acquiring(fmt.Sprint(i%c.locks), i, locktable.S, c.metadata)
		})
		var names []string
		for token, more := "", true; more; more = token != "" {
			page, err := lockService{s}.ListLocks(t.Context(), &v1.ListLocksRequest{PageSize: 1000, PageToken: token, Stale: true})
			if n := len(page.GetLocks()); err != nil || n == c.locks || proto.Size(page) > pageBytesMax*101/100 {
				t.Fatalf("%s: a page has %d locks in %d bytes: %v", c.what, n, proto.Size(page), err)
			}
			for _, lock := range page.GetLocks() {
				names = append(names, lock.GetName())
			}
			token = page.GetNextPageToken()
		}
		if len(names) != c.locks || !slices.IsSorted(names) || len(slices.Compact(names)) != c.locks {
			t.Errorf("%s: listed are %v", c.what, names)
		}
	}
}

// HF-9.1
func TestPagesOfSessions(t *testing.T) {
	const sessions = 700
	s, _ := showing(sessions-1, func(int) locktable.Command { return opening(long(metadataBytesMax)) })
	for _, size := range []uint32{1, 7, 233, 1000} {
		next := uint64(1)
		for token, more := "", true; more; more = token != "" {
			page, err := sessionService{s}.ListSessions(t.Context(), &v1.ListSessionsRequest{PageSize: size, PageToken: token, Stale: true})
			if n := len(page.GetSessions()); err != nil || n == 0 || n > int(size) || proto.Size(page) > pageBytesMax*101/100 {
				t.Fatalf("a page of %d has %d sessions in %d bytes: %v", size, n, proto.Size(page), err)
			}
			for _, session := range page.GetSessions() {
				if session.GetSessionId() != next {
					t.Fatalf("pages of %d have session %d instead of %d", size, session.GetSessionId(), next)
				}
				next++
			}
			token = page.GetNextPageToken()
		}
		if next != sessions+1 {
			t.Errorf("pages of %d end before session %d", size, next)
		}
	}
}

// HF-9.1
func TestALockShowsTheHoldersAndWaitersThatFit(t *testing.T) {
	const each = 600
	s, _ := showing(2*each, func(i int) locktable.Command {
		return acquiring("a", i, []locktable.Mode{locktable.S, locktable.X}[i/each], long(metadataBytesMax))
	})
	got, err := lockService{s}.GetLock(t.Context(), &v1.GetLockRequest{Name: "a", Stale: true})
	lock := got.GetLock()
	if size := proto.Size(lock); err != nil || size < 2*pageBytesMax*99/100 || size > 2*pageBytesMax*101/100 ||
		lock.GetHoldersTotal() != each || lock.GetWaitersTotal() != each {
		t.Errorf("%d bytes of %d holders and %d waiters: %v", size, lock.GetHoldersTotal(), lock.GetWaitersTotal(), err)
	}
	page, err := lockService{s}.ListLocks(t.Context(), &v1.ListLocksRequest{Stale: true})
	if err != nil || len(page.GetLocks()) != 1 || !proto.Equal(page.GetLocks()[0], lock) || page.GetNextPageToken() != "" {
		t.Errorf("a list shows it otherwise, in %d bytes: %v", proto.Size(page), err)
	}
}

// HF-8.5
func TestTheNewestDeadlocksThatFitAreShown(t *testing.T) {
	const deadlocks = 1000
	s, _ := showing(2*deadlocks+2, func(i int) locktable.Command {
		name := []string{"a", "b", "b", "a"}[min(i, 2+i%2)] + long(500)
		c := acquiring(name, i%2, locktable.X, "").(*locktable.Acquire)
		c.Request = uint64(i + 1)
		return c
	})
	report, err := adminService{s}.ListDeadlocks(t.Context(), &v1.ListDeadlocksRequest{PageSize: deadlocks, Stale: true})
	if size := proto.Size(report); err != nil || size < pageBytesMax*99/100 || size > pageBytesMax*101/100 {
		t.Fatalf("%d deadlocks in %d bytes: %v", len(report.GetDeadlocks()), size, err)
	}
	if newest := report.GetDeadlocks()[0].GetVictim().GetRequestId(); newest != 2*deadlocks+2 {
		t.Errorf("the first is that of request %d", newest)
	}
}

// BenchmarkPages shows for how long a page of 1,000 among 100,000 keeps the log waiting, at most.
func BenchmarkPages(b *testing.B) {
	b.Run("locks", func(b *testing.B) {
		s, _ := showing(100_000, scattered)
		for b.Loop() {
			page, err := lockService{s}.ListLocks(b.Context(), &v1.ListLocksRequest{PageSize: 1000, Stale: true})
			if len(page.GetLocks()) != 1000 {
				b.Fatalf("%d locks, %v", len(page.GetLocks()), err)
			}
		}
	})
	b.Run("sessions", func(b *testing.B) {
		s, _ := showing(100_000, func(int) locktable.Command { return opening("") })
		for b.Loop() {
			page, err := sessionService{s}.ListSessions(b.Context(), &v1.ListSessionsRequest{PageSize: 1000, Stale: true})
			if len(page.GetSessions()) != 1000 {
				b.Fatalf("%d sessions, %v", len(page.GetSessions()), err)
			}
		}
	})
}
