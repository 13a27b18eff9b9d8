package cmdutil

import (
	"context"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// PageSize is the largest page the server allows (HF-12).
const PageSize = 1000

// EachLockPage passes the locks to visit, one page at a time. It returns the last response without its locks. A
// limit of 0 means none.
func (env *Env) EachLockPage(ctx context.Context, request *holdfastv1.ListLocksRequest, limit int, visit func(*holdfastv1.ListLocksResponse) error) (*holdfastv1.ListLocksResponse, error) {
	for count := 0; ; {
		request.PageSize = PageSize
		if limit > 0 {
			request.PageSize = uint32(min(limit-count, PageSize))
		}
		page, err := Invoke(ctx, env, true, (*Node).ListLocks, request)
		if err == nil {
			err = visit(page)
		}
		if err != nil {
			return nil, err
		}
		count, request.PageToken = count+len(page.GetLocks()), page.GetNextPageToken()
		if request.PageToken == "" || limit > 0 && count >= limit {
			page.Locks = nil
			return page, nil
		}
	}
}

// FetchLocks returns all pages as one.
func (env *Env) FetchLocks(ctx context.Context, request *holdfastv1.ListLocksRequest) (*holdfastv1.ListLocksResponse, error) {
	var locks []*holdfastv1.Lock
	all, err := env.EachLockPage(ctx, request, 0, func(page *holdfastv1.ListLocksResponse) error {
		locks = append(locks, page.GetLocks()...)
		return nil
	})
	if err == nil {
		all.Locks = locks
	}
	return all, err
}

// EachSessionPage is like EachLockPage for sessions.
func (env *Env) EachSessionPage(ctx context.Context, request *holdfastv1.ListSessionsRequest, visit func(*holdfastv1.ListSessionsResponse) error) (*holdfastv1.ListSessionsResponse, error) {
	for {
		page, err := Invoke(ctx, env, true, (*Node).ListSessions, request)
		if err == nil {
			err = visit(page)
		}
		if err != nil {
			return nil, err
		}
		request.PageToken = page.GetNextPageToken()
		if request.PageToken == "" {
			page.Sessions = nil
			return page, nil
		}
	}
}

// FetchNamespaces returns all pages as one.
func (env *Env) FetchNamespaces(ctx context.Context, stale bool) (*holdfastv1.ListNamespacesResponse, error) {
	var all []*holdfastv1.NamespaceInfo
	for request := (&holdfastv1.ListNamespacesRequest{PageSize: PageSize, Stale: stale}); ; {
		page, err := Invoke(ctx, env, true, (*Node).ListNamespaces, request)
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

// FetchDirectory reads the directory of a sharded deployment, or a member cluster's copy of it.
func (env *Env) FetchDirectory(ctx context.Context) (*holdfastv1.GetDirectoryResponse, error) {
	return Invoke(ctx, env, true, (*Node).GetDirectory, &holdfastv1.GetDirectoryRequest{})
}
