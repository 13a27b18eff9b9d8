package cli

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// crowd is a session that fills the lists of a lock, so that they omit its later grants.
type crowd struct {
	*testing.T
	locks   holdfastv1connect.LockServiceClient
	session uint64
}

func (c crowd) acquire(name, owner string, minHold time.Duration, parents ...int64) *holdfastv1.Operation {
	r := &holdfastv1.AcquireRequest{Name: name, Owner: owner, Mode: holdfastv1.Mode_MODE_SHARED, MinHold: cmdutil.OptionalDuration(minHold)}
	for _, id := range parents {
		r.Parents = append(r.Parents, &holdfastv1.GrantRef{GrantId: id, SessionId: c.session})
	}
	return &holdfastv1.Operation{Operation: &holdfastv1.Operation_Acquire{Acquire: r}}
}

func (c crowd) execute(operations ...*holdfastv1.Operation) (grants []int64) {
	res, err := c.locks.Execute(c.Context(), &holdfastv1.ExecuteRequest{SessionId: c.session, Operations: operations})
	if err != nil {
		c.Fatal(err)
	}
	for _, r := range res.GetResults() {
		grants = append(grants, r.GetAcquire().GetGrant().GetId())
	}
	return grants
}

// add takes a name n times. With a minimum hold, it releases the grants, which leaves tombstones.
func (c crowd) add(n int, name string, minHold time.Duration) (last int64) {
	for done := 0; done < n; {
		var acquires, releases []*holdfastv1.Operation
		for ; done < n && len(acquires) < 100; done++ {
			acquires = append(acquires, c.acquire(name, fmt.Sprint(n, "/", done), minHold))
		}
		for _, last = range c.execute(acquires...) {
			releases = append(releases, &holdfastv1.Operation{Operation: &holdfastv1.Operation_Release{Release: &holdfastv1.ReleaseRequest{GrantId: last}}})
		}
		if minHold > 0 {
			c.execute(releases...)
		}
	}
	return last
}

// HF-9.1, HF-28.12: a command does not take a truncated list for a complete one.
func TestCrowdHidesNothingThatRemains(t *testing.T) {
	t.Parallel()
	url := holdfasttest.Start(t).URL()
	for name, test := range map[string]struct {
		prepare func(crowd) (command string)
		want    string // empty if the command succeeds
	}{
		"unrelated-holders": {func(c crowd) string {
			c.add(cmdutil.PageSize+1, "app/other", 0)
			return "request-release app/db --revoke-after 1s --wait"
		}, ""},
		"subtree-holder": {func(c crowd) string {
			c.add(cmdutil.PageSize, "app/other", 0)
			c.add(1, "app", 0)
			return "request-release app/db --revoke-after 1s --wait"
		}, "app has 1 subtree lock that could not be listed"},
		"subtree-tombstone": {func(c crowd) string {
			c.add(cmdutil.PageSize, "app/other", time.Hour)
			c.add(1, "app", time.Hour)
			return "request-release app/db --revoke-after 1s --wait"
		}, "app has 1 subtree lock that could not be listed"},
		"tombstones-listed-below": {func(c crowd) string {
			c.add(cmdutil.PageSize, "db/a", time.Hour)
			c.add(1, "db/b", time.Hour)
			return "request-release db --revoke-after 2h"
		}, ""},
		"long-tombstone": {func(c crowd) string {
			c.add(cmdutil.PageSize, "db", time.Hour)
			c.add(1, "db", 3*time.Hour)
			return "request-release db --revoke-after 2h"
		}, "db has 1 tombstone that could not be listed"},
		"tombstone-of-principal": {func(c crowd) string {
			c.add(cmdutil.PageSize+1, "db", time.Hour)
			return "revoke principal token:app --yes"
		}, "db has 1 tombstone that could not be listed"},
		"nested-grant": {func(c crowd) string {
			parent := c.add(1, "db", 0)
			c.add(cmdutil.PageSize, "db/other", 0)
			c.execute(c.acquire("db", "child", 0, parent))
			return "revoke grant " + output.GrantRef(parent, c.session)
		}, "db has 1 holder that could not be listed"},
	} {
		t.Run(name, func(t *testing.T) {
			opened, err := holdfastv1connect.NewSessionServiceClient(rpcclient.New(http.DefaultClient, url)).OpenSession(t.Context(),
				&holdfastv1.OpenSessionRequest{Namespace: name, Ttl: durationpb.New(time.Hour)})
			if err != nil {
				t.Fatal(err)
			}
			command := test.prepare(crowd{t, holdfastv1connect.NewLockServiceClient(rpcclient.New(http.DefaultClient, url)), opened.GetSessionId()})
			if out, code := runAt(t, url, command+" -n "+name); (code == exit.OK) != (test.want == "") || !strings.Contains(out, test.want) {
				t.Errorf("%s: got exit code %d and %q, want %q", command, code, out, test.want)
			}
		})
	}
}
