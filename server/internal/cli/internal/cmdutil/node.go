package cmdutil

import (
	"net/http"
	"strings"

	"connectrpc.com/connect"

	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
)

// Node is one endpoint, with a method for each RPC of the API.
type Node struct {
	holdfast.Node
	holdfastv1connect.AdminServiceClient
	holdfastv1connect.AuditServiceClient
	holdfastv1connect.AuthServiceClient
	holdfastv1connect.BackupServiceClient
	holdfastv1connect.BrowseServiceClient
	holdfastv1connect.ClusterServiceClient
	holdfastv1connect.EncryptionServiceClient
	holdfastv1connect.HistoryServiceClient
	holdfastv1connect.LockServiceClient
	holdfastv1connect.NamespaceServiceClient
	holdfastv1connect.SessionServiceClient
	holdfastv1connect.StatsServiceClient
}

func newNode(endpoint holdfast.Node) *Node {
	n := &Node{Node: endpoint}
	n.AdminServiceClient = holdfastv1connect.NewAdminServiceClient(n, n.URL())
	n.AuditServiceClient = holdfastv1connect.NewAuditServiceClient(n, n.URL())
	n.AuthServiceClient = holdfastv1connect.NewAuthServiceClient(n, n.URL())
	n.BackupServiceClient = holdfastv1connect.NewBackupServiceClient(n, n.URL())
	n.BrowseServiceClient = holdfastv1connect.NewBrowseServiceClient(n, n.URL())
	n.ClusterServiceClient = holdfastv1connect.NewClusterServiceClient(n, n.URL())
	n.EncryptionServiceClient = holdfastv1connect.NewEncryptionServiceClient(n, n.URL())
	n.HistoryServiceClient = holdfastv1connect.NewHistoryServiceClient(n, n.URL())
	n.LockServiceClient = holdfastv1connect.NewLockServiceClient(n, n.URL())
	n.NamespaceServiceClient = holdfastv1connect.NewNamespaceServiceClient(n, n.URL())
	n.SessionServiceClient = holdfastv1connect.NewSessionServiceClient(n, n.URL())
	n.StatsServiceClient = holdfastv1connect.NewStatsServiceClient(n, n.URL())
	return n
}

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
