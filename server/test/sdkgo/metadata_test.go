package sdkgo

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// HF-11.19.
func TestSessionsAndDetachedGrantsCarryTheMetadata(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		srv := startServer(t)
		host, err := os.Hostname()
		if err != nil {
			t.Fatal(err)
		}
		process := fmt.Sprintf("%s, %.64s, pid %d", filepath.Base(os.Args[0]), host, os.Getpid())
		for want, opts := range map[string][]holdfast.Option{
			process: nil,
			"":      {holdfast.WithClientMetadata(""), holdfast.WithNamespace("empty")},
			"mine":  {holdfast.WithClientMetadata("mine"), holdfast.WithNamespace("explicit")},
		} {
			c := newClient(t, append(opts, holdfast.Endpoints(srv.URL()))...)
			holder := func(name string) holdfast.HolderInfo {
				info, err := c.GetLock(testContext(t), name)
				if err != nil || len(info.Holders) != 1 {
					t.Fatalf("%s: got %v, %v, want one holder", name, info, err)
				}
				return info.Holders[0]
			}
			detached := func(name string, opts ...holdfast.DetachedOption) string {
				if _, err := c.AcquireDetached(testContext(t), c.Lock(name), opts...); err != nil {
					t.Fatal(err)
				}
				return holder(name).Metadata
			}
			acquire(t, c.Lock("a"))
			got := [...]string{holder("a").SessionMetadata, detached("b"),
				detached("c", holdfast.WithMetadata("own")), detached("d", holdfast.WithNonce("n"))}
			if want := [...]string{want, want, "own", ""}; got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	})
}
