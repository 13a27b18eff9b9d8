package sdkgo

import (
	"fmt"
	"testing"
	"testing/synctest"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// HF-5.3: a wrong reference or namespace does not reach a grant.
func TestWrongGrantRef(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		endpoint := holdfast.Endpoints(startServer(t).URL())
		a := newClient(t, endpoint, holdfast.WithNamespace("team-a"))
		b := newClient(t, endpoint, holdfast.WithNamespace("team-b"))
		detach := func(name string) holdfast.GrantRef {
			d, err := a.AcquireDetached(testContext(t), a.Lock(name))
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
			_, err := test.client.RenewDetached(testContext(t), test.ref)
			wantErr(t, err, test.want)
			_, err = test.client.ReleaseDetached(testContext(t), test.ref)
			wantErr(t, err, test.want)
		}
		wantErr(t, a.Admin().RevokeGrant(testContext(t), holdfast.GrantRef{GrantID: theirs.GrantID}, ""), holdfast.ErrInvalidArgument)
		wantErr(t, a.Admin().RevokeGrant(testContext(t), holdfast.GrantRef{GrantID: theirs.GrantID, SessionID: mine.SessionID}, ""), holdfast.ErrNotHolder)
		wantErr(t, b.Admin().RevokeGrant(testContext(t), theirs, ""), holdfast.ErrNotHolder)
		wantErr(t, b.Admin().RevokeSession(testContext(t), theirs.SessionID, ""), holdfast.ErrSessionNotFound)
		if err := a.Admin().RevokeGrant(testContext(t), theirs, ""); err != nil {
			t.Fatal(err)
		}

		if got, err := holdfast.ParseGrantRef(fmt.Sprintf("%d-%d", mine.GrantID, mine.SessionID)); got != mine {
			t.Errorf("parsed %v, %v; want %v", got, err, mine)
		}
		if got, err := holdfast.ParseGrantRef(" " + mine.String() + "\r\n"); got != mine {
			t.Errorf("parsed %v, %v from a line; want %v", got, err, mine)
		}
		for _, bad := range []string{"", "35", "35-", "0-1", "01-1", "1-2-3", "1-9223372036854775808"} {
			_, err := holdfast.ParseGrantRef(bad)
			wantErr(t, err, holdfast.ErrInvalidArgument)
		}
	})
}
