package cmdutil

import (
	"net/http"
	"strings"

	"connectrpc.com/connect"

	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
)

// Node provides the generated API clients for one endpoint.
type Node struct{ holdfast.Node }

// Do adds the trace of the environment to a request, and explains a port that requires TLS.
func (n *Node) Do(req *http.Request) (*http.Response, error) {
	resp, err := n.Node.Do(withTraceHeaders(req))
	// Connect ignores the body of this response if the call is a stream.
	if err == nil && resp.StatusCode == http.StatusBadRequest && strings.HasPrefix(resp.Header.Get("Upgrade"), "TLS/") {
		resp.Body.Close()
		return nil, connect.NewError(connect.CodeUnimplemented,
			exit.Usagef("use https://"+req.URL.Host+" as the endpoint", "%s requires TLS", req.URL.Host))
	}
	return resp, err
}

// The following methods return the clients of the services.

func (n *Node) Locks() holdfastv1connect.LockServiceClient {
	return holdfastv1connect.NewLockServiceClient(n, n.URL())
}

func (n *Node) Sessions() holdfastv1connect.SessionServiceClient {
	return holdfastv1connect.NewSessionServiceClient(n, n.URL())
}

func (n *Node) Stats() holdfastv1connect.StatsServiceClient {
	return holdfastv1connect.NewStatsServiceClient(n, n.URL())
}

func (n *Node) Cluster() holdfastv1connect.ClusterServiceClient {
	return holdfastv1connect.NewClusterServiceClient(n, n.URL())
}

func (n *Node) Keys() holdfastv1connect.EncryptionServiceClient {
	return holdfastv1connect.NewEncryptionServiceClient(n, n.URL())
}

func (n *Node) Admin() holdfastv1connect.AdminServiceClient {
	return holdfastv1connect.NewAdminServiceClient(n, n.URL())
}

func (n *Node) Browse() holdfastv1connect.BrowseServiceClient {
	return holdfastv1connect.NewBrowseServiceClient(n, n.URL())
}

func (n *Node) History() holdfastv1connect.HistoryServiceClient {
	return holdfastv1connect.NewHistoryServiceClient(n, n.URL())
}

func (n *Node) Audit() holdfastv1connect.AuditServiceClient {
	return holdfastv1connect.NewAuditServiceClient(n, n.URL())
}

func (n *Node) Auth() holdfastv1connect.AuthServiceClient {
	return holdfastv1connect.NewAuthServiceClient(n, n.URL())
}

func (n *Node) Shards() holdfastv1connect.NamespaceServiceClient {
	return holdfastv1connect.NewNamespaceServiceClient(n, n.URL())
}

func (n *Node) Backups() holdfastv1connect.BackupServiceClient {
	return holdfastv1connect.NewBackupServiceClient(n, n.URL())
}
