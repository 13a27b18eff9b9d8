package serve_test

import (
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth/authn"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki/pkitest"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

// startShard starts a secured cluster of a leader and a gateway. The gateway listens on addr, so every
// request to that address is forwarded.
func startShard(t *testing.T, ca *pkitest.CA, addr, adminToken string, sharding config.Sharding) {
	t.Helper()
	settings := serve.Config{
		Bootstrap: true, ClientAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", Sharding: sharding,
		TLS: config.TLS{Dir: ca.Dir(ca.Node(sharding.Name))}, Audit: &config.Audit{MaxSizeMiB: 64, MaxAge: time.Hour},
		Authenticate: true, Auth: config.Auth{AdminToken: adminToken, Admins: []string{"cert:root"}},
		Logger: slog.New(slog.DiscardHandler),
	}
	for range 2 {
		settings.Dir = memdir.New(t)
		node, err := serve.StartInMemory(t.Context(), settings)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(node.Kill)
		waitFor(t, "a ready node", node.Ready)
		settings.Bootstrap, settings.Join, settings.Kind, settings.ClientAddr = false, []string{node.PeerAddr()}, datadir.Gateway, addr
	}
}

func wantAudited(t *testing.T, client *http.Client, url, principal, action string) {
	t.Helper()
	waitFor(t, action+" by "+principal, func() bool {
		resp, _ := holdfastv1connect.NewAuditServiceClient(rpcclient.New(client, url)).ListAuditRecords(t.Context(), &v1.ListAuditRecordsRequest{PageSize: 1000})
		return slices.ContainsFunc(resp.GetRecords(), func(r *v1.AuditRecord) bool {
			return r.GetAction() == action && strings.HasPrefix(r.GetPrincipal(), principal) && r.GetResult() == "done"
		})
	})
}

// HF-31.1, HF-31.2, HF-31.13: the directory uses a token, which is wrong at first, and the member uses a
// certificate without any role.
func TestSecuredClustersMoveNamespace(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		ca, eastAddr, westAddr, token := pkitest.NewCA(t), serve.TestNetwork.FreeAddr(), serve.TestNetwork.FreeAddr(), authn.GenerateAdminToken()
		east, west, files, root := "https://"+eastAddr, "https://"+westAddr, ca.Dir(ca.Client("west")), serve.TLSClient(t, ca, ca.Client("root"))
		caFile, tokenFile := filepath.Join(files, pki.CAFile), filepath.Join(files, "token")
		setToken := func(token string) {
			if err := os.WriteFile(tokenFile, []byte(token+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		setToken(authn.GenerateAdminToken())
		startShard(t, ca, westAddr, token, config.Sharding{
			Name: "west", Directory: []string{east + "/"},
			CAFile: caFile, CertFile: filepath.Join(files, pki.CertFile), KeyFile: filepath.Join(files, pki.KeyFile),
		})
		startShard(t, ca, eastAddr, "", config.Sharding{
			Name: "east", Clusters: []string{"east=" + east, "west=" + west}, CAFile: caFile, TokenFile: tokenFile,
		})
		namespaces := holdfastv1connect.NewNamespaceServiceClient(rpcclient.New(root, east))
		status := func() *v1.GetDirectoryResponse {
			resp, _ := namespaces.GetDirectory(t.Context(), &v1.GetDirectoryRequest{})
			return resp
		}
		acquire := func(url string) (*v1.Grant, *v1.Error) {
			resp, err := holdfastv1connect.NewLockServiceClient(rpcclient.New(root, url)).Acquire(t.Context(), &v1.AcquireRequest{Namespace: "billing", Name: "a"})
			return resp.GetGrant(), apierror.FromError(err)
		}
		waitFor(t, "a rejected token", func() bool { return strings.Contains(status().GetError(), "unauthenticated") })
		for _, url := range []string{east, west} {
			if _, err := acquire(url); err.GetReason() != apierror.NamespaceUnavailable {
				t.Fatalf("before the survey: got %v, want NAMESPACE_UNAVAILABLE", err)
			}
		}

		setToken(token)
		waitFor(t, "ready clusters", func() bool {
			clusters := status().GetClusters()
			return len(clusters) == 2 && clusters[0].GetReady() && clusters[1].GetReady()
		})
		if _, err := namespaces.MoveNamespace(t.Context(), &v1.MoveNamespaceRequest{Namespace: "billing", Cluster: "west"}); err != nil {
			t.Fatal(err)
		}
		waitFor(t, "a grant in the target", func() bool {
			grant, _ := acquire(west)
			return grant != nil
		})
		waitFor(t, "a redirect by the source", func() bool {
			_, err := acquire(east)
			return slices.Equal(err.GetHome().GetEndpoints(), []string{west})
		})
		wantAudited(t, root, east, "cert:root", "namespace.move")
		wantAudited(t, root, east, "node:", "namespace.commit")
		wantAudited(t, root, west, "system:admin", "sharding.place")
	})
}
