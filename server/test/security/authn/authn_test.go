package authn

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/security/pki"
)

// HF-14.6, HF-14.7
func TestOIDC(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	c := startCluster(t, 1, p.settings())
	token := p.token("billing", audience)
	if out := c.run(0, token, "auth", "whoami"); !strings.Contains(out, "oidc:corp:billing") {
		t.Errorf("whoami printed:\n%s", out)
	}
	c.run(0, token, "acquire", "jobs/a")
	c.run(exitDenied, token, "policy", "get") // although its groups claim lists system:admins
	c.run(exitDenied, p.token("billing", "urn:other"), "auth", "whoami")

	p.stop()
	p.key = newSigningKey()
	p.start()
	c.run(0, p.token("billing", audience), "auth", "whoami")
	c.run(exitDenied, token, "auth", "whoami")
	c.awaitMetric(c.Nodes[0], `holdfast_authentications_total{method="oidc",result="invalid"} 2`)
	if log := string(must(os.ReadFile(c.Nodes[0].LogFile))); strings.Contains(log, token) || strings.Contains(log, c.Credentials.AdminToken) {
		t.Error("the server log contains a token")
	}
}

// HF-14.8
func TestProviderOutageLosesNoLock(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	token, unseen := p.token("billing", audience), p.token("billing", audience)
	p.stop()
	c := startCluster(t, 3, p.settings())
	c.run(exitUnavailable, token, "auth", "whoami", "--timeout=3s")
	p.start()
	for _, n := range c.Nodes {
		c.awaitMetric(n, `holdfast_oidc_keys{provider="corp"} 1`)
	}
	const ttl = 15 * time.Second
	release := c.hold("jobs/a", token, "--ttl", ttl.String(), "--kill-after=0")
	p.stop()
	for _, n := range c.Nodes {
		n.Kill()
		check(t, n.Start())
		check(t, n.WaitReady(c.context()))
		c.run(0, unseen, "auth", "whoami", "--endpoints", n.ClientURL)
	}
	time.Sleep(ttl) // only renewals on restarted nodes can keep the lock
	release()
}

// HF-14.9: holders, waiters and watchers outlive their first credential.
func TestCLISurvivesRotation(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	c := startCluster(t, 1, p.settings())
	tokenFile, dir := filepath.Join(t.TempDir(), "token"), t.TempDir()
	const validity, ttl = 8 * time.Second, 6 * time.Second
	var renewedSinceExpiry <-chan time.Time
	var finish []func()
	for name, credential := range map[string]struct {
		flags []string
		issue func(validity time.Duration)
	}{
		"jobs/command": {[]string{"--auth-token-command", p.tokenCommand("shortlived", audience)}, func(time.Duration) {}},
		"jobs/file": {[]string{"--auth-token-file", tokenFile}, func(validity time.Duration) {
			check(t, os.WriteFile(tokenFile, []byte(c.admin("auth", "token", "create", "billing", "--ttl", validity.String())), 0o600))
		}},
		"jobs/certificate": {[]string{"--cert", filepath.Join(dir, "tls.crt"), "--key", filepath.Join(dir, "tls.key")}, func(validity time.Duration) {
			check(t, must(c.Credentials.CA.IssueClient(pki.Request{Name: "billing", Validity: validity})).Save(dir))
		}},
	} {
		credential.issue(validity)
		flags := credential.flags
		watcher := c.background("", append([]string{"watch", name + "-done", "--count=1"}, flags...)...)
		release := c.hold(name, "", append([]string{"--ttl", ttl.String(), "--kill-after=0"}, flags...)...)
		waiter := c.background("", append([]string{"acquire", name, "--wait=5m"}, flags...)...)
		eventually(t, name+" has a waiter", func() bool { return strings.Contains(c.admin("get", name), "1 waiting") })
		credential.issue(time.Hour)
		renewedSinceExpiry = time.After(validity + ttl)
		finish = append(finish, func() {
			release()
			waiter(0)
			c.admin("acquire", name+"-done")
			watcher(0)
		})
	}
	<-renewedSinceExpiry
	for _, f := range finish {
		f()
	}
}

// HF-14.4
func TestTokensOnRestartedNode(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, "")
	last := c.Nodes[2]
	status := []string{"cluster", "status", "--endpoints", last.ClientURL}
	revoked := c.admin("auth", "token", "create", "billing")
	c.run(0, revoked, status...)
	last.Stop(c.context())
	c.admin("auth", "token", "revoke", revoked)
	created := c.admin("auth", "token", "create", "billing")
	c.Nodes[0].Kill()
	c.Nodes[1].Kill()

	check(t, last.Start())
	c.awaitMetric(last, "holdfast_has_leader 0") // the admin token needs no quorum
	status = append(status, "--timeout=1m")
	withRevoked, withCreated := c.background(revoked, status...), c.background(created, status...)
	c.awaitMetric(last, `holdfast_authentications_total{method="token",result="unavailable"}`)
	check(t, c.Nodes[0].Start())
	check(t, c.Nodes[1].Start())
	withRevoked(exitDenied)
	withCreated(0)
}

// HF-14.5: the procedure in docs/guides/access-control.md.
func TestRecoverLostAdminToken(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, "")
	release := c.hold("jobs/a", c.admin("auth", "token", "create", "billing"))
	lost, file := c.Credentials.AdminToken, c.Credentials.AdminTokenFile
	c.run(0, "", "auth", "generate-admin-token", file+".new")
	check(t, os.Rename(file+".new", file))
	c.Credentials.AdminToken = string(must(os.ReadFile(file)))
	for _, n := range c.Nodes {
		c.awaitMetric(n, "holdfast_node_info")
		c.admin("auth", "token", "create", "ops", "--endpoints", n.ClientURL)
		c.run(exitDenied, lost, "auth", "whoami", "--endpoints", n.ClientURL)
	}
	release()
}

// HF-14.1, HF-14.2
func TestCertificates(t *testing.T) {
	t.Parallel()
	const id = "spiffe://example.org/ops"
	c := startCluster(t, 1, `auth: {admins: ["`+id+`", "cert:n1"]}`)
	getPolicy := func(dir string) []string {
		return []string{"policy", "get", "--cert", filepath.Join(dir, "tls.crt"), "--key", filepath.Join(dir, "tls.key")}
	}
	dir := t.TempDir()
	check(t, must(c.Credentials.CA.IssueClient(pki.Request{Name: "ops", SPIFFEID: id})).Save(dir))
	c.run(0, "", getPolicy(dir)...)
	c.run(exitDenied, "wrong", getPolicy(dir)...)
	c.run(exitDenied, "", getPolicy(c.Nodes[0].TLSDir)...)
}
