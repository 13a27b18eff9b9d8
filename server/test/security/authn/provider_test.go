package authn

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
)

const (
	providerDir = "../../../../.cache/oidc-provider"
	audience    = "urn:holdfast"
)

var installProvider = sync.OnceValue(func() error {
	if err := os.RemoveAll(providerDir); err != nil {
		return err
	}
	if err := os.CopyFS(providerDir, os.DirFS("testdata")); err != nil {
		return err
	}
	cmd := exec.Command("npm", "ci", "--prefer-offline", "--ignore-scripts", "--no-audit", "--no-fund")
	cmd.Dir = providerDir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("npm ci: %w\n%s", err, out)
	}
	return nil
})

// provider is a process that runs testdata/provider.mjs.
type provider struct {
	t                    *testing.T
	address, secret, key string
	stop                 func()
}

func startProvider(t *testing.T) *provider {
	check(t, installProvider())
	p := &provider{t: t, address: fmt.Sprint("127.0.0.1:", must(devcluster.FreePorts(1))), secret: rand.Text(), key: newSigningKey()}
	p.start()
	return p
}

func newSigningKey() string {
	key := must(x509.MarshalPKCS8PrivateKey(must(rsa.GenerateKey(rand.Reader, 2048))))
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
}

func (p *provider) start() {
	cmd := exec.Command("node", filepath.Join(providerDir, "provider.mjs"))
	cmd.Env = append(os.Environ(), "ISSUER=http://"+p.address, "SIGNING_KEY="+p.key, "CLIENT_SECRET="+p.secret)
	cmd.Stderr = p.t.Output()
	check(p.t, cmd.Start())
	p.stop = sync.OnceFunc(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	p.t.Cleanup(p.stop)
	eventually(p.t, "the provider listens", func() bool {
		conn, err := net.Dial("tcp", p.address)
		return err == nil && conn.Close() == nil
	})
}

// settings returns a configuration file that trusts the provider.
func (p *provider) settings() string {
	return fmt.Sprintf(`auth: {oidc: [{name: corp, issuer: "http://%s", audience: %q, groups_claim: groups,
  required_claims: {groups: workers}}]}`, p.address, audience)
}

// tokenCommand returns a shell command that prints a new token.
func (p *provider) tokenCommand(client, audience string) string {
	return fmt.Sprintf(`curl -sS --noproxy '*' http://%s/token -d grant_type=client_credentials -d client_id=%s -d client_secret=%s `+
		`-d resource=%s | sed 's/.*"access_token":"\([^"]*\)".*/\1/'`, p.address, client, p.secret, audience)
}

func (p *provider) token(client, audience string) string {
	out, err := exec.Command("sh", "-c", p.tokenCommand(client, audience)).CombinedOutput()
	if err != nil || !strings.HasPrefix(string(out), "eyJ") {
		p.t.Fatalf("no token: %v: %s", err, out)
	}
	return strings.TrimSpace(string(out))
}
