package cmdutil

import (
	"context"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// PageSize is the largest page the server allows (HF-12).
const PageSize = 1000

// FetchLocks returns all pages as one. A limit of 0 means none.
func (env *Env) FetchLocks(ctx context.Context, request *holdfastv1.ListLocksRequest, limit int) (*holdfastv1.ListLocksResponse, error) {
	all := &holdfastv1.ListLocksResponse{}
	for {
		request.PageSize = PageSize
		if remaining := limit - len(all.GetLocks()); limit > 0 && remaining < PageSize {
			request.PageSize = uint32(remaining)
		}
		page, err := Invoke(ctx, env, true,
			func(ctx context.Context, n *Node) (*holdfastv1.ListLocksResponse, error) {
				return n.Locks().ListLocks(ctx, request)
			})
		if err != nil {
			return nil, err
		}
		all.Locks = append(all.Locks, page.GetLocks()...)
		all.Stamp, all.Cluster, all.NextPageToken = page.GetStamp(), page.GetCluster(), page.GetNextPageToken()
		request.PageToken = page.GetNextPageToken()
		if request.PageToken == "" || limit > 0 && len(all.GetLocks()) >= limit {
			return all, nil
		}
	}
}

// GetDirectory is the RPC that reads the directory of a sharded deployment, in the form that Invoke takes.
func GetDirectory(ctx context.Context, n *Node) (*holdfastv1.GetDirectoryResponse, error) {
	return n.Shards().GetDirectory(ctx, &holdfastv1.GetDirectoryRequest{})
}

// FetchSessions returns all pages as one.
func (env *Env) FetchSessions(ctx context.Context, request *holdfastv1.ListSessionsRequest) (*holdfastv1.ListSessionsResponse, error) {
	all := &holdfastv1.ListSessionsResponse{}
	for {
		page, err := Invoke(ctx, env, true,
			func(ctx context.Context, n *Node) (*holdfastv1.ListSessionsResponse, error) {
				return n.Sessions().ListSessions(ctx, request)
			})
		if err != nil {
			return nil, err
		}
		all.Sessions = append(all.Sessions, page.GetSessions()...)
		all.Stamp, all.Cluster = page.GetStamp(), page.GetCluster()
		request.PageToken = page.GetNextPageToken()
		if request.PageToken == "" {
			return all, nil
		}
	}
}

// FetchNamespaces returns all pages as one.
func (env *Env) FetchNamespaces(ctx context.Context, stale bool) (*holdfastv1.ListNamespacesResponse, error) {
	var all []*holdfastv1.NamespaceInfo
	for request := (&holdfastv1.ListNamespacesRequest{PageSize: PageSize, Stale: stale}); ; {
		page, err := Invoke(ctx, env, true, func(ctx context.Context, n *Node) (*holdfastv1.ListNamespacesResponse, error) {
			return n.Browse().ListNamespaces(ctx, request)
		})
		if err != nil {
			return nil, err
		}
		all, request.PageToken = append(all, page.GetNamespaces()...), page.GetNextPageToken()
		if request.PageToken == "" {
			page.Namespaces = all
			return page, nil
		}
	}
}
