package history

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/dev/clockshift"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// HF-14.10, HF-17.5, HF-20.3: the clock is wrong in a running node, and then in one that starts.
func TestWrongClockDeletesNothing(t *testing.T) {
	const jump = 20 * 24 * time.Hour // less than the validity of the certificates
	c := startCluster(t, 1, "--audit-max-age=2d", "--history-max-age=2d")
	node, tokenFile := c.Nodes[0], filepath.Join(t.TempDir(), "token")
	restartWith := func(offset time.Duration) {
		node.Stop(c.ctx)
		c.check(clockshift.Set(c.clocks, node.Name, offset))
		c.check(node.Start())
		c.check(node.WaitReady(c.ctx))
	}
	c.run(0, 0, "lock", "early", "--timeout=1m", "--", "/bin/true")
	c.run(0, 0, "freeze", "audited-prefix", "--reason=test")
	secret := regexp.MustCompile(`(?m)^hf\S+`).FindString(c.run(0, 0, "auth", "token", "create", "app", "--ttl=1h"))
	c.check(os.WriteFile(tokenFile, []byte(secret), 0o600))

	c.check(clockshift.Set(c.clocks, node.Name, jump))
	for logged := regexp.MustCompile("the clock has stepped"); !logged.MatchString(node.LogTail()); time.Sleep(50 * time.Millisecond) {
		c.check(c.ctx.Err())
	}
	c.want(c.refusedTokenCreation(), "clock has jumped")
	restartWith(jump)
	c.want(c.refusedTokenCreation(), "would delete the token")
	restartWith(0)

	c.want(c.run(0, 0, "history", "early"), "released")
	c.want(c.run(0, 0, "audit", "list"), "audited-prefix")
	c.want(c.run(0, 0, "auth", "whoami", "--auth-token-file", tokenFile), "token:app")
}

// refusedTokenCreation returns the message with which the first node refuses to create an API token.
func (c *cluster) refusedTokenCreation() string {
	c.t.Helper()
	_, err := holdfastv1connect.NewAuthServiceClient(rpcclient.New(c.AdminClient(), c.Nodes[0].ClientURL)).CreateToken(c.ctx, &v1.CreateTokenRequest{Name: "late"})
	if err == nil {
		c.t.Fatal("created a token by a wrong clock")
	}
	return err.Error()
}
