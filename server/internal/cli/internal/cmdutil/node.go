package cmdutil

import (
	"net/http"
	"strings"

	"connectrpc.com/connect/v2"

	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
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
	client := rpcclient.New(n, n.URL())
	n.AdminServiceClient = holdfastv1connect.NewAdminServiceClient(client)
	n.AuditServiceClient = holdfastv1connect.NewAuditServiceClient(client)
	n.AuthServiceClient = holdfastv1connect.NewAuthServiceClient(client)
	n.BackupServiceClient = holdfastv1connect.NewBackupServiceClient(client)
	n.BrowseServiceClient = holdfastv1connect.NewBrowseServiceClient(client)
	n.ClusterServiceClient = holdfastv1connect.NewClusterServiceClient(client)
	n.EncryptionServiceClient = holdfastv1connect.NewEncryptionServiceClient(client)
	n.HistoryServiceClient = holdfastv1connect.NewHistoryServiceClient(client)
	n.LockServiceClient = holdfastv1connect.NewLockServiceClient(client)
	n.NamespaceServiceClient = holdfastv1connect.NewNamespaceServiceClient(client)
	n.SessionServiceClient = holdfastv1connect.NewSessionServiceClient(client)
	n.StatsServiceClient = holdfastv1connect.NewStatsServiceClient(client)
	return n
}

// Do adds the trace of the environment to a request, and explains a port that requires TLS.
func (n *Node) Do(req *http.Request) (*http.Response, error) {
	resp, err := n.Node.Do(withTraceHeaders(req))
	// Connect ignores the body of this response if the call is a stream.
	if err == nil && resp.StatusCode == http.StatusBadRequest && strings.HasPrefix(resp.Header.Get("Upgrade"), "TLS/") {
		resp.Body.Close()
		usage := exit.Usagef("use https://"+req.URL.Host+" as the endpoint", "%s requires TLS", req.URL.Host)
		return nil, connect.NewError(connect.CodeUnimplemented, usage.Error()).WithCause(usage)
	}
	return resp, err
}
