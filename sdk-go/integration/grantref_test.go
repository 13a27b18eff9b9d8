package integration

import (
	"fmt"
	"testing"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
)

// HF-5.3: a wrong reference or namespace does not reach a grant.
func TestWrongGrantRef(t *testing.T) {
	t.Parallel()
	endpoint := holdfast.Endpoints(holdfasttest.Start(t).URL())
	a := client(t, endpoint, holdfast.WithNamespace("team-a"))
	b := client(t, endpoint, holdfast.WithNamespace("team-b"))
	detach := func(name string) holdfast.GrantRef {
		d, err := a.AcquireDetached(soon(t), a.Lock(name))
		if err != nil {
			t.Fatal(err)
		}
		return d.Ref()
	}
	theirs, mine := detach("theirs"), detach("mine")
	for _, test := range []struct {
		client *holdfast.Client
		ref    holdfast.GrantRef
		want   error
	}{
		{a, holdfast.GrantRef{GrantID: theirs.GrantID}, holdfast.ErrInvalidArgument},
		{a, holdfast.GrantRef{GrantID: theirs.GrantID, SessionID: mine.SessionID}, holdfast.ErrNotHolder},
		{a, holdfast.GrantRef{GrantID: theirs.GrantID, SessionID: mine.SessionID - 1}, holdfast.ErrSessionNotFound},
		{b, theirs, holdfast.ErrSessionNotFound},
	} {
		_, err := test.client.RenewDetached(soon(t), test.ref)
		want(t, err, test.want)
		_, err = test.client.ReleaseDetached(soon(t), test.ref)
		want(t, err, test.want)
	}
	want(t, a.Admin().RevokeGrant(soon(t), holdfast.GrantRef{GrantID: theirs.GrantID}, ""), holdfast.ErrInvalidArgument)
	want(t, a.Admin().RevokeGrant(soon(t), holdfast.GrantRef{GrantID: theirs.GrantID, SessionID: mine.SessionID}, ""), holdfast.ErrNotHolder)
	want(t, b.Admin().RevokeGrant(soon(t), theirs, ""), holdfast.ErrNotHolder)
	want(t, b.Admin().RevokeSession(soon(t), theirs.SessionID, ""), holdfast.ErrSessionNotFound)
	if err := a.Admin().RevokeGrant(soon(t), theirs, ""); err != nil {
		t.Fatal(err)
	}

	if got, err := holdfast.ParseGrantRef(fmt.Sprintf("%d-%d", mine.GrantID, mine.SessionID)); got != mine {
		t.Errorf("parsed %v, %v; want %v", got, err, mine)
	}
	for _, bad := range []string{"", "35", "35-", "0-1", "01-1", "1-2-3", "1-9223372036854775808"} {
		_, err := holdfast.ParseGrantRef(bad)
		want(t, err, holdfast.ErrInvalidArgument)
	}
}
