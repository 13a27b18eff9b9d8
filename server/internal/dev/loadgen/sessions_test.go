package loadgen

import (
	"testing"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
)

func TestLostSessionsAreCounted(t *testing.T) {
	t.Parallel()
	srv := holdfasttest.Start(t)
	c := Default(Sessions)
	c.Clients = 5
	c.Connect = func(opts ...holdfast.Option) (*holdfast.Client, error) {
		return holdfast.New(append(opts, holdfast.Endpoints(srv.URL()))...)
	}
	clients, err := openClients(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	defer clients.close()
	if n := clients.lostSessions(t.Context()); n != 0 {
		t.Errorf("%d sessions lost, want 0", n)
	}
	if err := clients.observer.Admin().RevokeSession(t.Context(), clients.sessionIDs[3], "test"); err != nil {
		t.Fatal(err)
	}
	_, _ = clients.all[3].Lock("a").Acquire(t.Context()) // make sure the client notices the revocation
	if r := clients.report(t.Context(), false); r.Lost != 1 || r.Idle {
		t.Errorf("report %+v, want one lost", r)
	}
}
