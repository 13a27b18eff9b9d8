package chaos

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/conformance/check"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/journal/audit"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/snapshot"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

const (
	tokenName       = "chaos-client"
	clientPrincipal = "token:" + tokenName
	// tenantName is the token of a second client, which only commitBadEntry creates.
	tenantName = "chaos-tenant"

	// Client processes receive their credentials in these variables.
	tokenEnv  = "HOLDFAST_AUTH_TOKEN"
	caFileEnv = "HOLDFAST_CACERT"
)

// addWrappingKey puts a new key first in the key file and returns its ID. All nodes share the file,
// because address-swap moves data directories between them.
func (r *round) addWrappingKey() (id string, err error) {
	line, id := encryption.GenerateKey()
	return id, r.setWrappingKeys(append([]string{line}, r.wrappingKeys...))
}

func (r *round) setWrappingKeys(lines []string) error {
	r.wrappingKeys = lines
	dir, name := filepath.Split(r.key.Location)
	return fsutil.WriteFileAtomic(dir, name, []byte(strings.Join(lines, "\n")))
}

// setUpSecurity creates the key file. It must be called before the nodes start.
func (r *round) setUpSecurity(setup *devcluster.Config) error {
	if r.config.Insecure {
		return nil
	}
	r.key.Location = filepath.Join(r.testbed.dir, "encryption.key")
	setup.Secure, setup.ServerArgs = true, []string{"--encryption-key", r.key.Location}
	if err := os.MkdirAll(r.testbed.dir, 0o700); err != nil {
		return err
	}
	_, err := r.addWrappingKey()
	return err
}

// authorizeClients creates a token that may only use locks, and audits everything that it does in the default namespace.
func (r *round) authorizeClients(ctx context.Context) error {
	if r.config.Insecure {
		return nil
	}
	client := holdfastv1connect.NewAuthServiceClient(rpcclient.New(r.cluster.AdminClient(), r.node(0).ClientURL))
	_, err := client.SetPolicy(ctx, &v1.SetPolicyRequest{Policy: &v1.Policy{
		Roles: []*v1.Role{{Name: "worker", Subjects: []string{clientPrincipal, "token:" + tenantName},
			Rules: []*v1.Rule{{Actions: []string{"lock"}, Namespace: "default"}, {Actions: []string{"lock"}, Namespace: cachedNamespace}}}},
		Audit: []*v1.AuditRule{{Namespace: "default"}},
	}})
	if err != nil {
		return fmt.Errorf("set the policy: %w", err)
	}
	created, err := client.CreateToken(ctx, &v1.CreateTokenRequest{Name: tokenName})
	if err != nil {
		return fmt.Errorf("create a token: %w", err)
	}
	r.clientEnv = []string{tokenEnv + "=" + created.GetSecret(), caFileEnv + "=" + r.cluster.Credentials.CAFile}
	return nil
}

// loadCredentials reads the variables that authorizeClients sets for a client process.
func (c *client) loadCredentials() error {
	c.token = os.Getenv(tokenEnv)
	if c.token == "" {
		return nil
	}
	pem, err := os.ReadFile(os.Getenv(caFileEnv))
	c.tls = &tls.Config{RootCAs: x509.NewCertPool()}
	c.tls.RootCAs.AppendCertsFromPEM(pem)
	return err
}

// bearerTransport authenticates the calls that bypass the SDK.
type bearerTransport struct {
	next  http.RoundTripper
	token string // empty on an open cluster
}

func (t bearerTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if t.token != "" {
		req = req.Clone(req.Context())
		req.Header.Set("Authorization", "Bearer "+t.token)
	}
	return t.next.RoundTrip(req)
}

// attributeCommands makes the checker require the clients' principal on all of their commands, if the
// cluster is secured. It also accounts for administrative commands, which no recorder sees.
func attributeCommands(h *check.History, secured bool) {
	if secured {
		for i := range h.Attempts {
			h.Attempts[i].Command.Principal = clientPrincipal
		}
	}
	for _, e := range h.Log {
		for _, c := range e.Commands {
			if c.Principal != clientPrincipal && slices.Contains([]string{"SetPolicy", "CreateToken", "RevokeToken", "RecordAction"}, c.Kind) {
				h.Attempts = append(h.Attempts, check.Attempt{Client: "harness", Command: c, Status: check.Unknown, Return: now()})
			}
		}
	}
}

// scanRaftFiles checks that the stopped nodes' files do not reveal a lock name (HF-18.1). On an
// open cluster it must find the name, which shows that the scan works.
func (r *round) scanRaftFiles() error {
	var readable []string
	for _, n := range r.cluster.Nodes {
		snapshots, _ := filepath.Glob(filepath.Join(n.Dir, datadir.SnapshotDir, "*", snapshot.StateFile))
		for _, path := range append(snapshots, filepath.Join(n.Dir, datadir.DatabaseFile), filepath.Join(n.Dir, datadir.WALFile)) {
			content, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			if bytes.Contains(content, []byte(registerLock)) || bytes.Contains(content, []byte(clientPrincipal)) {
				readable = append(readable, path)
			}
		}
	}
	switch {
	case r.config.Insecure && len(readable) == 0:
		return errors.New("the scan found no lock name in unencrypted Raft files")
	case !r.config.Insecure && len(readable) > 0:
		return fmt.Errorf("lock names or principals are readable in %s", strings.Join(readable, ", "))
	}
	return nil
}

// verifyAudit checks the stopped nodes' audit logs, as `holdfast audit verify` does. Together they
// must cover every entry, unless a fault has destroyed some of them.
func (r *round) verifyAudit() (records int, err error) {
	if r.config.Insecure {
		return 0, nil
	}
	var dirs []string
	for _, n := range r.cluster.Nodes {
		dirs = append(dirs, filepath.Join(n.Dir, "audit"))
	}
	report, err := audit.Verify(dirs, audit.Trust{CipherOf: func(dir string) (encryption.Cipher, error) {
		return audit.ReadCipher(context.Background(), dir, r.key)
	}})
	if err != nil {
		return 0, err
	}
	for _, chain := range report.Chains {
		records += chain.Records
	}
	if records == 0 || len(report.Problems) > 0 || len(report.Missing) > 0 && !r.dataDestroyed {
		return 0, fmt.Errorf("audit logs have %d records, problems %v and missing ranges %v", records, report.Problems, report.Missing)
	}
	return records, nil
}
