package cli

import (
	"net/http"
	"strings"

	"connectrpc.com/connect"

	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// nodeClient provides the generated API clients for one endpoint.
type nodeClient struct{ holdfast.Node }

// Do adds the trace of the environment to a request, and explains a port that requires TLS.
func (n *nodeClient) Do(req *http.Request) (*http.Response, error) {
	resp, err := n.Node.Do(withTraceHeaders(req))
	// Connect ignores the body of this response if the call is a stream.
	if err == nil && resp.StatusCode == http.StatusBadRequest && strings.HasPrefix(resp.Header.Get("Upgrade"), "TLS/") {
		resp.Body.Close()
		return nil, connect.NewError(connect.CodeUnimplemented,
			usageError("use https://"+req.URL.Host+" as the endpoint", "%s requires TLS", req.URL.Host))
	}
	return resp, err
}

func (n *nodeClient) locks() holdfastv1connect.LockServiceClient {
	return holdfastv1connect.NewLockServiceClient(n, n.URL())
}

func (n *nodeClient) sessions() holdfastv1connect.SessionServiceClient {
	return holdfastv1connect.NewSessionServiceClient(n, n.URL())
}

func (n *nodeClient) stats() holdfastv1connect.StatsServiceClient {
	return holdfastv1connect.NewStatsServiceClient(n, n.URL())
}

func (n *nodeClient) cluster() holdfastv1connect.ClusterServiceClient {
	return holdfastv1connect.NewClusterServiceClient(n, n.URL())
}

func (n *nodeClient) keys() holdfastv1connect.EncryptionServiceClient {
	return holdfastv1connect.NewEncryptionServiceClient(n, n.URL())
}

func (n *nodeClient) admin() holdfastv1connect.AdminServiceClient {
	return holdfastv1connect.NewAdminServiceClient(n, n.URL())
}

func (n *nodeClient) browse() holdfastv1connect.BrowseServiceClient {
	return holdfastv1connect.NewBrowseServiceClient(n, n.URL())
}

func (n *nodeClient) history() holdfastv1connect.HistoryServiceClient {
	return holdfastv1connect.NewHistoryServiceClient(n, n.URL())
}

func (n *nodeClient) audit() holdfastv1connect.AuditServiceClient {
	return holdfastv1connect.NewAuditServiceClient(n, n.URL())
}

func (n *nodeClient) auth() holdfastv1connect.AuthServiceClient {
	return holdfastv1connect.NewAuthServiceClient(n, n.URL())
}

func (n *nodeClient) shards() holdfastv1connect.NamespaceServiceClient {
	return holdfastv1connect.NewNamespaceServiceClient(n, n.URL())
}

func (n *nodeClient) backups() holdfastv1connect.BackupServiceClient {
	return holdfastv1connect.NewBackupServiceClient(n, n.URL())
}
