package serve_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

// HF-10.1
func TestRestartPreservesAcknowledgedWrites(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		srv := startServer(t)
		c := newClient(t, srv.URL())
		session := c.openSession()
		before := c.mustAcquire(&v1.AcquireRequest{Name: "a", SessionId: session, RequestId: 1})
		for _, stop := range []func(){srv.Stop, srv.Kill} {
			stop()
			srv.Restart()
			again := c.mustAcquire(&v1.AcquireRequest{Name: "a", SessionId: session, RequestId: 1})
			if again.GetGrant().GetToken() != before.GetGrant().GetToken() || again.GetFirstIndex() == 0 {
				t.Errorf("before %v, after %v", before, again)
			}
		}
	})
}

func TestStartErrorsHaveMessageAndHint(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		quiet := slog.New(slog.DiscardHandler)
		ok := serve.Config{
			Dir: memdir.New(t), ClientAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", Bootstrap: true, Logger: quiet,
		}
		running, err := serve.StartInMemory(t.Context(), ok)
		if err != nil {
			t.Fatal(err)
		}
		defer running.Kill()
		other := ok
		other.Dir = memdir.New(t)
		foreign, err := serve.StartInMemory(t.Context(), other)
		if err != nil {
			t.Fatal(err)
		}
		foreign.Kill()
		with := func(change func(*serve.Config)) serve.Config {
			c := ok
			c.Dir = memdir.New(t)
			change(&c)
			return c
		}
		for what, c := range map[string]serve.Config{
			"no data directory":                with(func(c *serve.Config) { c.Dir = "" }),
			"cannot be combined with --join":   with(func(c *serve.Config) { c.Join = []string{"127.0.0.1:1"} }),
			"with --bootstrap-expect":          with(func(c *serve.Config) { c.BootstrapExpect = 3 }),
			"requires --join":                  with(func(c *serve.Config) { c.Bootstrap, c.BootstrapExpect = false, 3 }),
			"must be at least 2":               with(func(c *serve.Config) { c.Bootstrap, c.BootstrapExpect = false, 1 }),
			"is not host:port":                 with(func(c *serve.Config) { c.ClientAddr = "nowhere" }),
			"client port":                      with(func(c *serve.Config) { c.ClientAddr = running.ClientAddr() }),
			"admin port":                       with(func(c *serve.Config) { c.AdminAddr = running.ClientAddr() }),
			"peer port":                        with(func(c *serve.Config) { c.PeerAddr = running.PeerAddr() }),
			"is not a Holdfast data directory": with(func(c *serve.Config) { c.Dir = "." }),
			"is in use by another process":     with(func(c *serve.Config) { c.Dir = ok.Dir }),
			"does not belong to a cluster":     with(func(c *serve.Config) { c.Bootstrap = false }),
			"cannot advertise wildcard":        with(func(c *serve.Config) { c.PeerAddr, c.Insecure = "0.0.0.0:0", true }),
			"is not a URL":                     with(func(c *serve.Config) { c.AdvertiseClient = "h:1" }),
			`"app.example.com" is not an`:      with(func(c *serve.Config) { c.AllowOrigins = []string{"app.example.com"} }),
			`"https://a.example/" is not`:      with(func(c *serve.Config) { c.AllowOrigins = []string{"*", "https://a.example/"} }),
			"belongs to cluster " + foreign.ClusterID() + ", not to " + running.ClusterID(): with(func(c *serve.Config) {
				c.Dir, c.Bootstrap, c.Join = other.Dir, false, []string{running.PeerAddr()}
			}),
			"failed to join or bootstrap": with(func(c *serve.Config) {
				c.Bootstrap, c.Join = false, []string{running.ClientAddr()}
			}),
		} {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			_, err := serve.StartInMemory(ctx, c)
			cancel()
			if err == nil || !strings.Contains(err.Error(), what) {
				t.Errorf("%s: got %v", what, err)
				continue
			}
			var hinter interface{ Hint() string }
			if !errors.As(err, &hinter) || hinter.Hint() == "" {
				t.Errorf("no hint: %v", err)
			}
		}

		// HF-10.9: the node must not start if it had no time to look for another cluster.
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		other.Bootstrap, other.Join = false, []string{running.PeerAddr()}
		if node, err := serve.StartInMemory(ctx, other); err == nil {
			node.Kill()
			t.Error("the node started although its cluster check was interrupted")
		}
	})
}
