package sdkgo

import (
	"testing"
	"testing/synctest"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// HF-32.7, HF-32.9
func TestCachedGrantIsReusedAndRecalled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		srv := startServer(t)
		c, other := newClient(t, holdfast.Endpoints(srv.URL())), newClient(t, holdfast.Endpoints(srv.URL()))
		l := c.Lock("account", holdfast.WithCached())
		first := acquire(t, l)
		release(t, first)
		last := acquire(t, l)
		info, err := other.GetLock(testContext(t), "account")
		wantErr(t, err, nil)
		release(t, last)
		if !info.Holders[0].Grant.Cached || last.Token() != first.Token() {
			t.Fatalf("got %+v, want the cached grant with token %d", info.Holders[0], first.Token())
		}
		if next := acquire(t, other.Lock("account")); next.Token() <= last.Token() {
			t.Errorf("token after the recall = %d, want more than %d", next.Token(), last.Token())
		}
	})
}
