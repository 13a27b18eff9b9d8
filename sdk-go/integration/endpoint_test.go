package integration

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"testing"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
)

// HF-11.34: the proxy serves nothing outside its prefix. Batches, reads and the event stream all use it.
func TestCallsThroughAPathPrefix(t *testing.T) {
	t.Parallel()
	target, err := url.Parse(holdfasttest.Start(t).URL())
	wantErr(t, err, nil)
	proxy := httptest.NewUnstartedServer(http.StripPrefix("/team/locks", httputil.NewSingleHostReverseProxy(target)))
	proxy.Config.Protocols = new(http.Protocols)
	proxy.Config.Protocols.SetHTTP1(true)
	proxy.Config.Protocols.SetUnencryptedHTTP2(true)
	proxy.Start()
	t.Cleanup(proxy.Close)

	c := newClient(t, holdfast.Endpoints(proxy.URL+"/team/locks/"), holdfast.WithLeaderFollowing(false))
	h := acquire(t, c.Lock("a"))
	if n := waiters(t, c, "a"); n != 0 {
		t.Errorf("%d waiters", n)
	}
	wantErr(t, c.Admin().RevokeGrant(testContext(t), h.Ref(), ""), nil)
	waitFor(t, func() bool { return h.LostReason() == holdfast.LostRevoked })
}
