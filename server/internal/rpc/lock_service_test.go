package rpc

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

// largeMetadata is the largest metadata that a request may carry.
var largeMetadata = filler(4 << 10)

func TestExecuteHonorsClientTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &rpctest.Node{OnSubmit: func(ctx context.Context, _ proposer.Batch) (proposer.Response, error) {
			<-ctx.Done()
			return proposer.Response{}, proposer.ErrOutcomeUnknown
		}}
		node.Leading.Store(true)
		r := httptest.NewRequest(http.MethodPost, holdfastv1connect.LockServiceExecuteProcedure,
			strings.NewReader(`{"sessionId":1,"operations":[{"acquire":{"name":"a"}}]}`))
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Connect-Timeout-Ms", "5")
		w, start := httptest.NewRecorder(), time.Now()
		newTestServices(node).Handler().ServeHTTP(w, r)
		if elapsed := time.Since(start); w.Code != http.StatusServiceUnavailable || elapsed != 5*time.Millisecond {
			t.Errorf("got %d %s after %v, want 503 after 5ms", w.Code, w.Body, elapsed)
		}
	})
}

// HF-10.6: a listing blocks the state machine, so it must search the name index once per page, not
// once per lock.
func TestListLocksSearchesIndexOnce(t *testing.T) {
	s, _ := newTableServices(4000, acquireScattered)
	const size = 100
	allocations := testing.AllocsPerRun(1, func() {
		page, err := lockService{s}.ListLocks(t.Context(), &v1.ListLocksRequest{PageSize: size, Stale: true})
		if len(page.GetLocks()) != size {
			t.Fatal(page, err)
		}
	})
	if allocations > 15*size { // A search per lock would double the count.
		t.Errorf("got %v allocations, want at most %d", allocations, 15*size)
	}
}

// HF-10.6: claims count toward the page size, which bounds the data copied while commands are
// blocked.
func TestListLocksBoundsCopiedClaims(t *testing.T) {
	_, n := newTableServices(100, func(i int) lockcmd.Command {
		acquire := acquireCommand("0", i, lockcmd.S, "").(*lockcmd.Acquire)
		for name := 1; name < 64; name++ {
			acquire.Claims = append(acquire.Claims, lockcmd.Claim{Name: fmt.Sprint(name), Mode: lockcmd.S})
		}
		return acquire
	})
	if locks, more := view.LocksIn(n.table, lockcmd.DefaultNamespace, []string{""}, "", 1000); len(locks) != 1 || !more {
		t.Errorf("got %d locks with 6,400 claims each, want 1 and another page", len(locks))
	}
}

// HF-9.1: grants of a revoked session that are still awaiting removal have no time left.
func TestGetLockReportsEndingGrantAsExpired(t *testing.T) {
	const grants = 1100 // more than one log entry can remove
	s, n := newTableServices(grants, func(i int) lockcmd.Command { return acquireCommand(fmt.Sprint(i), i, lockcmd.X, "") })
	n.table.Apply(lockcmd.Batch{Index: 2, Version: 1, Commands: []lockcmd.Command{&lockcmd.RevokeSession{Session: 1}}})
	got, err := lockService{s}.GetLock(t.Context(), &v1.GetLockRequest{Name: fmt.Sprint(grants - 1), Stale: true})
	if holders := got.GetLock().GetHolders(); len(holders) != 1 || holders[0].GetGrant().GetExpiresIn().AsDuration() != 0 {
		t.Errorf("got %v, %v; want one holder with no time left", got, err)
	}
}

// HF-9.1: pages are cut at the size limit without skipping or repeating a lock.
func TestListLocksTruncatesLargePages(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name           string
		locks, holders int
		metadata       string
	}{
		{"large metadata", 700, 1, largeMetadata},
		{"many holders", 70, 100, ""},
	} {
		s, _ := newTableServices(c.locks*c.holders, func(i int) lockcmd.Command {
			return acquireCommand(fmt.Sprint(i%c.locks), i, lockcmd.S, c.metadata)
		})
		var names []string
		for token, more := "", true; more; more = token != "" {
			page, err := lockService{s}.ListLocks(t.Context(), &v1.ListLocksRequest{PageSize: 1000, PageToken: token, Stale: true})
			if n := len(page.GetLocks()); err != nil || n == c.locks || proto.Size(page) > protoconv.MaxPageBytes*101/100 {
				t.Fatalf("%s: a page has %d locks in %d bytes: %v", c.name, n, proto.Size(page), err)
			}
			for _, lock := range page.GetLocks() {
				names = append(names, lock.GetName())
			}
			token = page.GetNextPageToken()
		}
		if len(names) != c.locks || !slices.IsSorted(names) || len(slices.Compact(names)) != c.locks {
			t.Errorf("%s: got %v, want each lock once and in order", c.name, names)
		}
	}
}

// HF-9.1: holders and waiters are truncated separately, and the totals stay exact.
func TestGetLockTruncatesHoldersAndWaiters(t *testing.T) {
	t.Parallel()
	const perMode = 600
	s, _ := newTableServices(2*perMode, func(i int) lockcmd.Command {
		return acquireCommand("a", i, []lockcmd.Mode{lockcmd.S, lockcmd.X}[i/perMode], largeMetadata)
	})
	got, err := lockService{s}.GetLock(t.Context(), &v1.GetLockRequest{Name: "a", Stale: true})
	lock := got.GetLock()
	if size := proto.Size(lock); err != nil || size < 2*protoconv.MaxPageBytes*99/100 || size > 2*protoconv.MaxPageBytes*101/100 ||
		lock.GetHoldersTotal() != perMode || lock.GetWaitersTotal() != perMode {
		t.Errorf("%d bytes of %d holders and %d waiters: %v", size, lock.GetHoldersTotal(), lock.GetWaitersTotal(), err)
	}
	page, err := lockService{s}.ListLocks(t.Context(), &v1.ListLocksRequest{Stale: true})
	if err != nil || len(page.GetLocks()) != 1 || !proto.Equal(page.GetLocks()[0], lock) || page.GetNextPageToken() != "" {
		t.Errorf("ListLocks differs from GetLock (%d bytes): %v", proto.Size(page), err)
	}
}
