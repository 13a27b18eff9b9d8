package inspect

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
)

// HF-8.8: each suspected deadlock shows its sessions, names, durations and a remedy.
func TestPrintSuspectedDeadlocks(t *testing.T) {
	a := lockcmd.Claim{Name: "a", Mode: lockcmd.S}
	own := protoconv.SuspectedDeadlock(view.SuspectedDeadlock{Since: 3000, Sessions: []view.SuspectedSession{
		{ID: 7, Principal: "bank", Metadata: "teller\x1b", Held: a, Grant: 4, GrantedAt: 1000, Wanted: a, ArrivedAt: 3000, BehindWaiter: true},
	}}, 15_000)
	hidden := &holdfastv1.SuspectedSession{Held: &holdfastv1.Claim{Name: redact.Name}, Wanted: &holdfastv1.Claim{Name: redact.Name}}
	several := &holdfastv1.SuspectedDeadlock{Age: own.GetAge(), Sessions: []*holdfastv1.SuspectedSession{hidden, hidden}}
	res := &holdfastv1.ListDeadlocksResponse{Suspected: []*holdfastv1.SuspectedDeadlock{several, own}, SuspectedIncomplete: true}
	const want = `Suspected deadlock for 12s: each session waits for the next, and the last for the first
  another session
    holds $redacted X
    wants $redacted X
  another session
    holds $redacted X
    wants $redacted X
  If they are stuck, stop one client or run 'holdfast revoke grant GRANT'.
  To prevent it, acquire the locks in one request or in a fixed order.

Suspected deadlock for 12s: a session waits for its own grant
  s7 ["bank; teller\x1b"]
    holds a S for 14s, grant 4-7
    wants a S for 12s, behind a blocked request
  This is harmless if another task of the client holds the lock and is only slow.
  If it is stuck, stop the client or run 'holdfast revoke grant GRANT'.
  To prevent it, acquire the locks in one request or in a fixed order.

`
	var stdout, stderr strings.Builder
	list := &cmdutil.Listing{Env: &cmdutil.Env{Stdout: &stdout, Stderr: &stderr}, Nothing: "no deadlocks"}
	err := list.Run(t.Context(), func(string) (proto.Message, error) {
		addDeadlocks(list, res)
		return res, nil
	})
	if err != nil || stdout.String() != want {
		t.Errorf("got %v and\n%s\nwant\n%s", err, &stdout, want)
	}
	if got := stderr.String(); !strings.Contains(got, "there may be more") || strings.Contains(got, "no deadlocks") {
		t.Errorf("got %q, want only a note that the list is incomplete", got)
	}
}
