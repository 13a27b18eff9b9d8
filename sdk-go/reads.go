package holdfast

import (
	"cmp"
	"context"
	"iter"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// maxPageSize is also the default, because each page costs a round trip to a majority of the nodes.
const maxPageSize = 1000

// GetLock returns the holders, waiters and lock-delay tombstones of a lock.
func (c *Client) GetLock(ctx context.Context, name string, opts ...ReadOption) (*LockInfo, error) {
	cfg := configure(opts, ReadOption.applyToRead)
	req := &v1.GetLockRequest{Name: name, Namespace: c.cfg.namespace, Stale: cfg.stale}
	resp, err := callSessionless(ctx, c, readCall, "get "+name,
		func(ctx context.Context, svc *transport.Services) (*v1.GetLockResponse, error) {
			return svc.Lock().GetLock(ctx, req)
		})
	if err != nil {
		return nil, err
	}
	lock := lockFromProto(resp.GetLock())
	return &lock, nil
}

// ListLocks yields the locks at and below prefix, ordered by name. An empty prefix matches all
// locks. Pages are fetched on demand, and an error ends the sequence.
func (c *Client) ListLocks(ctx context.Context, prefix string, opts ...ListOption) iter.Seq2[LockInfo, error] {
	cfg := configure(opts, ListOption.applyToList)
	return paginate(func(token string) ([]LockInfo, string, error) {
		req := &v1.ListLocksRequest{Prefix: prefix, Namespace: c.cfg.namespace, Stale: cfg.stale,
			PageSize: uint32(cmp.Or(max(0, cfg.pageSize), maxPageSize)), PageToken: token}
		resp, err := callSessionless(ctx, c, readCall, "list "+prefix,
			func(ctx context.Context, svc *transport.Services) (*v1.ListLocksResponse, error) {
				return svc.Lock().ListLocks(ctx, req)
			})
		if err != nil {
			return nil, "", err
		}
		return mapSlice(resp.GetLocks(), lockFromProto), resp.GetNextPageToken(), nil
	})
}

// ListSessions yields the sessions of the namespace, ordered by ID. Pages are fetched on demand,
// and an error ends the sequence.
func (c *Client) ListSessions(ctx context.Context, opts ...ListOption) iter.Seq2[SessionInfo, error] {
	cfg := configure(opts, ListOption.applyToList)
	return paginate(func(token string) ([]SessionInfo, string, error) {
		req := &v1.ListSessionsRequest{Namespace: c.cfg.namespace, Stale: cfg.stale,
			PageSize: uint32(cmp.Or(max(0, cfg.pageSize), maxPageSize)), PageToken: token}
		resp, err := callSessionless(ctx, c, readCall, "list sessions",
			func(ctx context.Context, svc *transport.Services) (*v1.ListSessionsResponse, error) {
				return svc.Session().ListSessions(ctx, req)
			})
		if err != nil {
			return nil, "", err
		}
		return mapSlice(resp.GetSessions(), sessionFromProto), resp.GetNextPageToken(), nil
	})
}

// paginate turns a function that fetches one page into a sequence of items.
func paginate[T any](fetch func(token string) ([]T, string, error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for token := ""; ; {
			page, next, err := fetch(token)
			if err != nil {
				var zero T
				yield(zero, err)
				return
			}
			for _, item := range page {
				if !yield(item, nil) {
					return
				}
			}
			if next == "" {
				return
			}
			token = next
		}
	}
}

// WatchLocks yields the events of the locks at and below prefix. The first event is
// [EventProgress], which marks the start of the watch. After a disconnect, the watch resumes
// without missing events. If the namespace moves to another cluster, it continues with [EventMoved].
//
// If the server has already discarded the next events, WatchLocks yields [ErrCompacted] once and
// continues from the present. Any other error ends the sequence, as when ctx is done or the client
// is closed.
func (c *Client) WatchLocks(ctx context.Context, prefix string, opts ...WatchOption) iter.Seq2[LockEvent, error] {
	return func(yield func(LockEvent, error) bool) {
		ctx, done := cancelWith(ctx, c.closing)
		defer done()
		req := &v1.WatchLocksRequest{Prefix: prefix, Namespace: c.cfg.namespace,
			Cursor: configure(opts, WatchOption.applyToWatch).cursor}
		more, moved := true, false
		var at, source *transport.Transport // of the current stream and of the last event
		for failures := 0; more; {
			err := readStream(ctx, c.router, transport.CallOptions{},
				func(ctx context.Context, svc *transport.Services) (holdfastv1connect.LockServiceWatchLocksClientStream, error) {
					at = svc.Transport()
					return svc.Lock().WatchLocks(ctx, req)
				},
				func(e *v1.WatchLocksResponse) bool {
					failures = 0
					if e.GetCursor() != "" {
						req.Cursor = e.GetCursor()
					}
					event := lockEventFromProto(e)
					source = at
					if moved {
						event.Kind, moved = EventMoved, false
					}
					more = yield(event, nil)
					return more
				})
			switch {
			case !more:
				return
			case ctx.Err() != nil:
				yield(LockEvent{}, contextError(ctx, "watch "+prefix, nil))
				return
			case reasonOf(err) == ErrCompacted && req.GetCursor() != "":
				req.Cursor = ""
				moved = source != nil && source != at
				more = moved || yield(LockEvent{}, err)
				continue
			case err != nil && !retryable(err):
				yield(LockEvent{}, err)
				return
			}
			failures++
			clock.Sleep(ctx, retryDelay(failures, err))
		}
	}
}

// ExplainLock returns the chain of blockers of the last waiter in the lock's queue.
func (c *Client) ExplainLock(ctx context.Context, name string, opts ...ReadOption) (*Explanation, error) {
	return c.explain(ctx, &v1.ExplainWaitRequest{Name: name, Namespace: c.cfg.namespace}, opts)
}

// ExplainRequest returns the chain of blockers of a waiting request. [WaiterInfo] provides its IDs.
func (c *Client) ExplainRequest(ctx context.Context, sessionID, requestID uint64,
	opts ...ReadOption) (*Explanation, error) {
	return c.explain(ctx, &v1.ExplainWaitRequest{SessionId: sessionID, RequestId: requestID, Namespace: c.cfg.namespace}, opts)
}

func (c *Client) explain(ctx context.Context, req *v1.ExplainWaitRequest,
	opts []ReadOption) (*Explanation, error) {
	req.Stale = configure(opts, ReadOption.applyToRead).stale
	resp, err := callSessionless(ctx, c, readCall, "explain",
		func(ctx context.Context, svc *transport.Services) (*v1.ExplainWaitResponse, error) {
			return svc.Lock().ExplainWait(ctx, req)
		})
	if err != nil {
		return nil, err
	}
	return explanationFromProto(resp), nil
}
