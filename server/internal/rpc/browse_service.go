package rpc

import (
	"cmp"
	"context"
	"slices"
	"strings"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/input/search"
	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

// maxScanSteps limits one call of ListChildren or SearchLocks to about two million short names.
const maxScanSteps = 512

// browseService implements holdfast.v1.BrowseService. The methods are documented in browse.proto.
type browseService struct{ *Services }

func (s browseService) ListNamespaces(ctx context.Context, req *v1.ListNamespacesRequest) (*v1.ListNamespacesResponse, error) {
	from, size, invalid := protoconv.Namespaces.Parse(req)
	if invalid != nil {
		return nil, apierror.ToConnect(invalid)
	}
	resp := &v1.ListNamespacesResponse{}
	var recorded []string
	if s.LockOrder != nil {
		recorded = s.LockOrder.Namespaces()
	}
	err := s.readTable(ctx, req.GetStale(), guard.Requirement{}, resp, func(t *tableView) {
		names := t.visibleNamespaces(from, size+1, recorded)
		if len(names) > size {
			names, resp.NextPageToken = names[:size], protoconv.Namespaces.Token(names[size])
		}
		for _, name := range names {
			info := &v1.NamespaceInfo{Name: name, Restricted: !t.filter.Access.Allows(policy.Read, name, "")}
			if usage := t.Usage(lockcmd.NamespaceScope, name); !info.GetRestricted() {
				info.Locks, info.Sessions, info.Waiters = uint64(view.LockCount(t.Table, name)), uint64(usage.Sessions), uint64(usage.Waiters)
			}
			resp.Namespaces = append(resp.Namespaces, info)
		}
		resp.Sharded = t.AdmissionState().Sharding.Enabled()
		resp.Stamp = protoconv.TableStamp(t.Table)
	})
	resp.Cluster = s.router.ClusterRef()
	return resp, err
}

// visibleNamespaces returns sorted names, starting at from. Only the first limit are sure to have no gaps.
// recorded has the namespaces of which this node has records outside the table.
func (t *tableView) visibleNamespaces(from string, limit int, recorded []string) []string {
	access, names := t.filter.Access, []string{lockcmd.DefaultNamespace}
	if access.Allows(policy.Read, policy.Wildcard, "") {
		names = slices.Concat(names, view.NamespacesWithRecords(t.Table), recorded)
	}
	for _, role := range access.Roles() {
		for _, rule := range role.Rules {
			names = append(names, rule.Namespace)
		}
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		return name == "" || name == policy.Wildcard || name < from || !access.AllowsAny(policy.Read, name, "")
	})
	if roots := access.Prefixes(policy.Read, policy.Wildcard); len(roots) > 0 {
		names = append(names, view.Tenants(t.Table, lockcmd.NamespaceScope, from, limit, func(name string) bool {
			return slices.ContainsFunc(roots, func(root string) bool { return root == "" || view.InUse(t.Table, name, root) })
		})...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (s browseService) ListChildren(ctx context.Context, req *v1.ListChildrenRequest) (*v1.ListChildrenResponse, error) {
	if err := protoconv.CheckParent(req.GetParent()); err != nil {
		return nil, apierror.ToConnect(err)
	}
	return s.scan(ctx, req, protoconv.Children, req.GetParent(), view.ScanChildren, req.GetParent())
}

func (s browseService) SearchLocks(ctx context.Context, req *v1.SearchLocksRequest) (*v1.SearchLocksResponse, error) {
	if err := cmp.Or(protoconv.CheckQuery(req.GetQuery()), protoconv.CheckPrefix(req.GetPrefix())); err != nil {
		return nil, apierror.ToConnect(err)
	}
	page, err := s.scan(ctx, req, protoconv.Matches, req.GetPrefix(), scanMatches, req.GetQuery())
	return &v1.SearchLocksResponse{
		Locks: page.GetLocks(), NextPageToken: page.GetNextPageToken(), Stamp: page.GetStamp(), Cluster: page.GetCluster(),
	}, err
}

type scanRequest interface {
	protoconv.PageRequest
	GetNamespace() string
	GetStale() bool
}

// scanStep is ScanChildren, whose selector is the parent, or scanMatches, whose selector is the query.
type scanStep func(t locktable.Table, namespace, selector string, roots []string, from string, limit int) ([]view.LockSummary, string)

func scanMatches(t locktable.Table, namespace, query string, roots []string, from string, limit int) ([]view.LockSummary, string) {
	return view.ScanMatches(t, namespace, search.Matcher(query), roots, from, limit)
}

// scan fills a page from the visible names at or below prefix. Log entries are applied between its steps,
// so each step is authorized and redacted separately (HF-9.6).
func (s browseService) scan(
	ctx context.Context, req scanRequest, listing protoconv.Listing, prefix string, step scanStep, selector string,
) (*v1.ListChildrenResponse, error) {
	namespace, namespaceErr := protoconv.ParseNamespace(req.GetNamespace())
	position, size, pageErr := listing.Parse(req)
	if err := cmp.Or(namespaceErr, pageErr); err != nil {
		return nil, apierror.ToConnect(err)
	}
	need := mayReadPartOf(namespace, prefix)
	if err := s.beginRead(ctx, req.GetStale(), need); err != nil {
		return nil, err
	}
	resp := &v1.ListChildrenResponse{Cluster: s.router.ClusterRef()}
	for range maxScanSteps {
		part := &v1.ListChildrenResponse{}
		err := s.viewTable(ctx, need, part, func(t *tableView) {
			var locks []view.LockSummary
			locks, position = step(t.Table, namespace, selector, t.filter.Subtrees(prefix), position, size-len(resp.Locks))
			for i := range locks {
				part.Locks = append(part.Locks, protoconv.LockSummary(&locks[i], t.Time()))
			}
			resp.Stamp = protoconv.TableStamp(t.Table)
		})
		if err != nil {
			return nil, err
		}
		resp.Locks = append(resp.Locks, part.Locks...)
		if position == "" || len(resp.Locks) == size || ctx.Err() != nil {
			break
		}
	}
	if page := protoconv.TruncatePage(resp.Locks); len(page) < len(resp.Locks) {
		resp.Locks, position = page, resp.Locks[len(page)].GetName()
	}
	resp.NextPageToken = listing.Token(position)
	return resp, nil
}

func (s browseService) ListWaits(ctx context.Context, req *v1.ListWaitsRequest) (*v1.ListWaitsResponse, error) {
	namespace, namespaceErr := protoconv.ParseNamespace(req.GetNamespace())
	size, sizeErr := protoconv.ParsePageSize(req.GetPageSize())
	after, tokenErr := protoconv.ParseWaitPageToken(req)
	if err := cmp.Or(protoconv.CheckPrefix(req.GetPrefix()), namespaceErr, sizeErr, tokenErr); err != nil {
		return nil, apierror.ToConnect(err)
	}
	resp := &v1.ListWaitsResponse{}
	var list view.WaitList
	err := s.readTable(ctx, req.GetStale(), mayReadPartOf(namespace, req.GetPrefix()), resp, func(t *tableView) {
		match := func(c lockcmd.Claim) bool {
			return lockname.InSubtree(c.Name, req.GetPrefix()) && t.filter.Visible(c.Name)
		}
		if req.GetSample() {
			list = view.SampleWaits(t.Table, namespace, match, size)
		} else {
			list = view.LongestWaits(t.Table, namespace, match, after, size)
		}
		resp.Waits, resp.WaitsTotal, resp.Incomplete = protoconv.Waits(list.Waits, t.Time()), uint32(list.Total), list.Incomplete
		resp.Stamp = protoconv.TableStamp(t.Table)
	})
	resp.Waits, resp.Cluster = protoconv.TruncatePage(resp.Waits), s.router.ClusterRef()
	if n := len(resp.Waits); !req.GetSample() && (list.More || n < len(list.Waits)) {
		resp.NextPageToken = protoconv.WaitPageToken(list.Waits[n-1].Waiter.Arrival)
	}
	return resp, err
}

// principalPosition precedes a principal in a page token of ListQuotaUsage. No namespace contains it.
const principalPosition = "/"

func (s browseService) ListQuotaUsage(ctx context.Context, req *v1.ListQuotaUsageRequest) (*v1.ListQuotaUsageResponse, error) {
	position, size, invalid := protoconv.QuotaUsages.Parse(req)
	if invalid != nil {
		return nil, apierror.ToConnect(invalid)
	}
	resp := &v1.ListQuotaUsageResponse{}
	var all []*v1.QuotaUsage
	err := s.readTable(ctx, false, guard.Requirement{Action: policy.Audit}, resp, func(t *tableView) {
		list := func(scope lockcmd.QuotaScope, from string) {
			for _, name := range view.Tenants(t.Table, scope, from, size+1, func(string) bool { return true }) {
				all = append(all, protoconv.QuotaUsage(t.Table, scope, name))
			}
		}
		from, isPrincipal := strings.CutPrefix(position, principalPosition)
		if !isPrincipal {
			list(lockcmd.NamespaceScope, from)
			from = ""
		}
		list(lockcmd.PrincipalScope, from)
		resp.Stamp = protoconv.TableStamp(t.Table)
	})
	resp.Usage = protoconv.TruncatePage(all[:min(len(all), size)])
	if len(resp.Usage) < len(all) {
		next := all[len(resp.Usage)]
		resp.NextPageToken = protoconv.QuotaUsages.Token(cmp.Or(next.GetNamespace(), principalPosition+next.GetPrincipal()))
	}
	resp.Cluster = s.router.ClusterRef()
	return resp, err
}
