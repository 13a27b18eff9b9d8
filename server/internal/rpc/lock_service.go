package rpc

import (
	"cmp"
	"context"
	"fmt"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/journal/watch"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
)

// maxExplainSteps bounds the number of blockers that ExplainWait returns.
const maxExplainSteps = 64

// lockService implements holdfast.v1.LockService. The methods are documented in lock.proto.
type lockService struct{ *Services }

// Execute applies a batch of operations. The SDKs send their lock operations through this method.
func (s lockService) Execute(ctx context.Context, req *v1.ExecuteRequest) (*v1.ExecuteResponse, error) {
	reply, err := s.route(ctx, &peerv1.Call{Call: &peerv1.Call_Execute{Execute: req}})
	return respond(s.Services, reply.GetExecute(), err)
}

func (s lockService) Acquire(ctx context.Context, req *v1.AcquireRequest) (*v1.AcquireResponse, error) {
	result, err := s.routeOperation(ctx, &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: req}})
	return respond(s.Services, result.GetAcquire(), err)
}

func (s lockService) Release(ctx context.Context, req *v1.ReleaseRequest) (*v1.ReleaseResponse, error) {
	if req.GetRefuseCached() {
		if err := s.refuseCached(ctx, req); err != nil {
			return respond(s.Services, (*v1.ReleaseResponse)(nil), err)
		}
	}
	result, err := s.routeOperation(ctx, &v1.Operation{Operation: &v1.Operation_Release{Release: req}})
	return respond(s.Services, result.GetRelease(), err)
}

func (s lockService) Convert(ctx context.Context, req *v1.ConvertRequest) (*v1.ConvertResponse, error) {
	result, err := s.routeOperation(ctx, &v1.Operation{Operation: &v1.Operation_Convert{Convert: req}})
	return respond(s.Services, result.GetConvert(), err)
}

func (s lockService) Renew(ctx context.Context, req *v1.RenewRequest) (*v1.RenewResponse, error) {
	result, err := s.routeOperation(ctx, &v1.Operation{Operation: &v1.Operation_Renew{Renew: req}})
	return respond(s.Services, result.GetRenew(), err)
}

func (s lockService) Cancel(ctx context.Context, req *v1.CancelRequest) (*v1.CancelResponse, error) {
	result, err := s.routeOperation(ctx, &v1.Operation{Operation: &v1.Operation_Cancel{Cancel: req}})
	return respond(s.Services, result.GetCancel(), err)
}

func (s lockService) routeOperation(ctx context.Context, op *v1.Operation) (*v1.OperationResult, *v1.Error) {
	return s.router.RouteOperation(ctx, guard.Forward(ctx), op)
}

// refuseCached fails if the grant is or was marked (HF-32.18). That is decided when the grant is created, so
// the local table can answer. Only a node that does not know the grant has to catch up first.
func (s lockService) refuseCached(ctx context.Context, req *v1.ReleaseRequest) *v1.Error {
	var cached, known bool
	lookUp := func(t locktable.Table) {
		cached, known = view.WasCached(t, lockcmd.SessionID(req.GetSessionId()), lockcmd.GrantID(req.GetGrantId()))
	}
	s.Node.View(lookUp)
	if !known {
		if err := s.router.WaitLinearizable(ctx); err != nil {
			return err
		}
		s.Node.View(lookUp)
	}
	if !cached {
		return nil
	}
	// A renewal applies the checks of the caller and the namespace, so the refusal reveals nothing to others.
	renew := &v1.RenewRequest{GrantId: req.GetGrantId(), SessionId: req.GetSessionId(), Namespace: req.GetNamespace()}
	if _, err := s.routeOperation(ctx, &v1.Operation{Operation: &v1.Operation_Renew{Renew: renew}}); err != nil {
		return err
	}
	problem := fmt.Sprintf("grant %d is cached, so its reference may name an earlier use", req.GetGrantId())
	refusal := apierror.Invalid("grant_id", problem, "")
	refusal.Hint = "release it through its handle, or revoke it"
	return refusal
}

// isProbe reports whether a client is checking that the node responds (HF-11.7) or asking for the cluster
// ID (HF-11.13). These reads need no permission, but show the lock as free to a caller that may not read it.
func isProbe(req *v1.GetLockRequest) bool {
	return req.GetStale() && (req.GetName() == "holdfast" || req.GetName() == "holdfast/cluster-id")
}

func (s lockService) GetLock(ctx context.Context, req *v1.GetLockRequest) (*v1.GetLockResponse, error) {
	namespace, namespaceErr := protoconv.ParseNamespace(req.GetNamespace())
	if err := cmp.Or(protoconv.CheckName(req.GetName()), namespaceErr); err != nil {
		return nil, apierror.ToConnect(err)
	}
	need := mayRead(namespace, req.GetName())
	if isProbe(req) {
		need.Action = 0
	}
	resp := &v1.GetLockResponse{Lock: &v1.Lock{Name: req.GetName()}}
	err := s.readTable(ctx, req.GetStale(), need, resp, func(t *tableView) {
		if t.filter.Visible(req.GetName()) {
			lock := view.Lock(t.Table, namespace, req.GetName())
			resp.Lock = protoconv.Lock(&lock, t.Time())
			for _, step := range view.CoveredBy(t.Table, namespace, req.GetName()) {
				resp.Lock.CoveredBy = append(resp.Lock.CoveredBy, protoconv.WaitStep(&step, t.Time()))
			}
		}
		resp.Stamp = protoconv.TableStamp(t.Table)
	})
	if err != nil {
		return nil, err
	}
	protoconv.TruncateLock(resp.Lock)
	resp.Cluster = s.router.ClusterRef()
	return resp, nil
}

func (s lockService) ListLocks(ctx context.Context, req *v1.ListLocksRequest) (*v1.ListLocksResponse, error) {
	namespace, namespaceErr := protoconv.ParseNamespace(req.GetNamespace())
	size, sizeErr := protoconv.ParsePageSize(req.GetPageSize())
	after, tokenErr := protoconv.ParseLockPageToken(req.GetPageToken())
	if err := cmp.Or(protoconv.CheckPrefix(req.GetPrefix()), namespaceErr, sizeErr, tokenErr); err != nil {
		return nil, apierror.ToConnect(err)
	}
	resp, more := &v1.ListLocksResponse{}, false
	err := s.readTable(ctx, req.GetStale(), mayReadPartOf(namespace, req.GetPrefix()), resp, func(t *tableView) {
		var locks []view.LockView
		locks, more = view.LocksIn(t.Table, namespace, t.filter.Subtrees(req.GetPrefix()), after, size)
		for i := range locks {
			resp.Locks = append(resp.Locks, protoconv.Lock(&locks[i], t.Time()))
		}
		resp.Stamp = protoconv.TableStamp(t.Table)
	})
	if err != nil {
		return nil, err
	}
	for _, lock := range resp.Locks {
		protoconv.TruncateLock(lock)
	}
	if page := protoconv.TruncatePage(resp.Locks); more || len(page) < len(resp.Locks) {
		resp.Locks, resp.NextPageToken = page, protoconv.LockPageToken(page[len(page)-1].GetName())
	}
	resp.Cluster = s.router.ClusterRef()
	return resp, nil
}

func (s lockService) ExplainWait(
	ctx context.Context, req *v1.ExplainWaitRequest,
) (*v1.ExplainWaitResponse, error) {
	namespace, invalid := protoconv.ParseExplainWait(req)
	if invalid != nil {
		return nil, apierror.ToConnect(invalid)
	}
	var need guard.Requirement // A request that the caller may not see is reported as not waiting.
	if req.GetName() != "" {
		need = mayRead(namespace, req.GetName())
	}
	resp := &v1.ExplainWaitResponse{}
	err := s.readTable(ctx, req.GetStale(), need, resp, func(t *tableView) {
		var explanation view.Explanation
		if req.GetName() != "" {
			explanation = view.ExplainLock(t.Table, namespace, req.GetName(), maxExplainSteps)
		} else {
			session := lockcmd.SessionID(req.GetSessionId())
			_, t.filter.Namespace, _ = view.SessionOwner(t.Table, session)
			explanation = view.ExplainRequest(t.Table, session, req.GetRequestId(), maxExplainSteps)
		}
		resp.Stamp = protoconv.TableStamp(t.Table)
		resp.Waiting = explanation.Waiting
		if !explanation.Waiting {
			return
		}
		resp.Waiter = protoconv.Waiter(&explanation.Waiter, t.Time())
		for i := range explanation.Steps {
			resp.Steps = append(resp.Steps, protoconv.WaitStep(&explanation.Steps[i], t.Time()))
		}
	})
	if err == nil && !resp.GetWaiting() {
		err = s.checkServed(namespace)
	}
	if err != nil {
		return nil, err
	}
	resp.Cluster = s.router.ClusterRef()
	return resp, nil
}

func (s lockService) WatchLocks(
	ctx context.Context, req *v1.WatchLocksRequest, stream holdfastv1connect.LockServiceWatchLocksServerStream,
) error {
	namespace, namespaceErr := protoconv.ParseNamespace(req.GetNamespace())
	if err := cmp.Or(protoconv.CheckPrefix(req.GetPrefix()), namespaceErr, protoconv.CheckCursor(req.GetCursor())); err != nil {
		return apierror.ToConnect(err)
	}
	need := mayReadPartOf(namespace, req.GetPrefix())
	if err := s.admitRead(ctx, need); err != nil {
		return apierror.ToConnect(err)
	}
	sub, err := s.subscribeLocks(ctx, namespace, req.GetPrefix(), req.GetCursor())
	if err != nil {
		return s.streamError(ctx, err)
	}
	defer sub.Close()
	sender := lockEventSender{s.Services, req.GetPrefix(), sub, stream}
	return s.runStream(ctx, need, sub, sender, s.watchLimiter)
}

// lockEventSender is the eventSender of a WatchLocks stream.
type lockEventSender struct {
	*Services
	prefix string
	sub    *watch.Subscription
	stream holdfastv1connect.LockServiceWatchLocksServerStream
}

func (s lockEventSender) sendInitial(context.Context) error { return s.sendHeartbeat() }

func (s lockEventSender) sendHeartbeat() error {
	progress := &v1.WatchLocksResponse{Kind: v1.LockEventKind_LOCK_EVENT_KIND_PROGRESS, Cursor: s.sub.Cursor()}
	s.Node.View(func(t locktable.Table) { progress.Stamp = protoconv.TableStamp(t) })
	progress.Stamp.Index = s.sub.Index() // The subscription may lag far behind the table.
	progress.Cluster = s.router.ClusterRef()
	return s.stream.Send(progress)
}

func (s lockEventSender) sendEvent(item *watch.Item, filter redact.Filter) error {
	if event := protoconv.LockEvent(item); event != nil && filter.Matches(event, s.prefix) {
		filter.Response(event)
		return s.stream.Send(event)
	}
	return nil
}
