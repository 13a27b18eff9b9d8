package rpc

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
)

// HF-8.5: a report that exceeds the size limit keeps the newest deadlocks.
func TestListDeadlocksKeepsNewest(t *testing.T) {
	t.Parallel()
	const deadlocks = 1000
	s, _ := newTableServices(2*deadlocks+2, func(i int) lockcmd.Command {
		name := []string{"a", "b", "b", "a"}[min(i, 2+i%2)] + filler(500)
		c := acquireCommand(name, i%2, lockcmd.X, "").(*lockcmd.Acquire)
		c.Request = uint64(i + 1)
		return c
	})
	report, err := adminService{s}.ListDeadlocks(t.Context(), &v1.ListDeadlocksRequest{PageSize: deadlocks, Stale: true})
	if size := proto.Size(report); err != nil || size < protoconv.MaxPageBytes*99/100 || size > protoconv.MaxPageBytes*101/100 {
		t.Fatalf("%d deadlocks in %d bytes: %v", len(report.GetDeadlocks()), size, err)
	}
	if newest := report.GetDeadlocks()[0].GetVictim().GetRequestId(); newest != 2*deadlocks+2 {
		t.Errorf("first victim is request %d, want %d", newest, 2*deadlocks+2)
	}
}

// newSuspectedDeadlocks returns services whose table has had two cycles for 10 s. Sessions 1 to 3 hold
// billing, hr and legal, and each wants the next. Session 4 waits for its own grant of sales.
func newSuspectedDeadlocks() (*Services, *tableNode) {
	s, node := newTableServices(3, func(i int) lockcmd.Command { return openSessionCommand(fmt.Sprint("client ", i+2)) })
	var commands []lockcmd.Command
	for i, name := range []string{"billing", "hr", "legal", "sales", "hr", "legal", "billing", "sales"} {
		c := acquireCommand(name, i, lockcmd.X, "").(*lockcmd.Acquire)
		c.Session = lockcmd.SessionID(i%4 + 1)
		commands = append(commands, c)
	}
	node.table.Apply(lockcmd.Batch{Index: node.table.Index() + 1, Version: 1, Commands: commands})
	node.table.Apply(lockcmd.Batch{Index: node.table.Index() + 1, Version: 1, Stamp: 10_000})
	return s, node
}

// HF-8.8: a report that omits suspected deadlocks says so.
func TestListDeadlocksLimitsSuspected(t *testing.T) {
	t.Parallel()
	s, _ := newSuspectedDeadlocks()
	for size, incomplete := range map[uint32]bool{1: true, 2: false} {
		report, err := adminService{s}.ListDeadlocks(t.Context(), &v1.ListDeadlocksRequest{PageSize: size, Stale: true})
		if err != nil || len(report.GetSuspected()) != int(size) || report.GetSuspectedIncomplete() != incomplete {
			t.Errorf("page size %d: got %v, %v", size, report, err)
		}
	}
}

// HF-15.7, HF-15.8: a tenant sees only the suspected deadlocks with a visible lock, and only the sessions on it.
func TestSuspectedDeadlocksAreRedacted(t *testing.T) {
	t.Parallel()
	rules := []policy.Rule{{Actions: []string{"read"}, Namespace: lockcmd.DefaultNamespace, Prefix: "billing"}}
	compiled, err := policy.Compile(policy.Document{Roles: []policy.Role{{Name: "reader", Subjects: []string{"token:a"}, Rules: rules}}})
	if err != nil {
		t.Fatal(err)
	}
	_, node := newSuspectedDeadlocks()
	view := &tableView{node.table, redact.Filter{Access: compiled.For("token:a", nil), Namespace: lockcmd.DefaultNamespace}}
	got, want := &v1.ListDeadlocksResponse{}, &v1.ListDeadlocksResponse{}
	got.Suspected, got.SuspectedIncomplete = view.suspectedDeadlocks(1)
	view.filter.Response(got)
	const visible, hidden = `{name: "billing" mode: MODE_EXCLUSIVE}`, `{name: "$redacted" mode: MODE_EXCLUSIVE}`
	err = prototext.Unmarshal([]byte(`suspected {
		age {seconds: 10}
		sessions {session_id: 1 held `+visible+` grant_id: 1 held_for {seconds: 10} wanted `+hidden+`}
		sessions {held `+hidden+` wanted `+hidden+`}
		sessions {session_id: 3 session_metadata: "client 3" held `+hidden+` wanted `+visible+` waited {seconds: 10}}
	}`), want)
	if err != nil || !proto.Equal(got, want) {
		t.Errorf("got %v, want %v: %v", got, want, err)
	}
}
