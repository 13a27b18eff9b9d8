package holdfast

import (
	"context"
	"errors"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// This file implements the sessionless RPCs of fakeCluster.

// Acquire uses an implicit session, which is identified by the nonce (HF-4.12).
func (f *fakeCluster) Acquire(ctx context.Context, r *v1.AcquireRequest) (*v1.AcquireResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	stamp := f.advance()
	f.acquired = append(f.acquired, proto.CloneOf(r))
	id := f.implicitSessions[r.GetNonce()]
	if id == 0 {
		f.lastSess++
		id = f.lastSess
		f.implicitSessions[r.GetNonce()] = id
		f.sessions[id] = &fakeSession{ttl: r.GetTtl().AsDuration(), deadline: 1 << 62,
			results: make(map[uint64]*v1.OperationResult), waits: make(map[uint64]*fakeWait)}
	}
	s := f.sessions[id]
	r = proto.CloneOf(r)
	r.RequestId = 1
	result := f.apply(id, s, &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: r}}, stamp)
	for s.waits[1] != nil {
		changed := f.changed
		f.mu.Unlock()
		select {
		case <-changed:
		case <-f.stopped:
		case <-ctx.Done():
		}
		f.mu.Lock()
		if s.waits[1] != nil && ctx.Err() != nil {
			f.cancel(s, 1, f.advance())
			return nil, ctx.Err()
		}
		if s.results[1] != nil {
			result = s.results[1]
		}
	}
	resp := proto.CloneOf(result.GetAcquire())
	resp.SessionId, resp.Cluster = id, f.ref()
	return resp, nil
}

func (f *fakeCluster) Release(_ context.Context, r *v1.ReleaseRequest) (*v1.ReleaseResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	stamp := f.advance()
	f.released = append(f.released, proto.CloneOf(r))
	g := f.grants[r.GetGrantId()]
	if g == nil {
		return nil, wireError(connect.CodeFailedPrecondition, notHolder().GetError())
	}
	resp := f.apply(g.session, f.sessions[g.session],
		&v1.Operation{Operation: &v1.Operation_Release{Release: r}}, stamp)
	return resp.GetRelease(), nil
}

func (f *fakeCluster) GetLock(_ context.Context, r *v1.GetLockRequest) (*v1.GetLockResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if r.GetName() == "" {
		return nil, connect.NewError(connect.CodeInvalidArgument, errors.New("name: empty"))
	}
	f.advance()
	lock := &v1.Lock{Name: r.GetName()}
	for id, g := range f.grants {
		for _, c := range g.claims {
			if c.GetName() == r.GetName() {
				lock.Holders = append(lock.Holders, &v1.Holder{SessionId: g.session, Owner: g.owner,
					Mode: c.GetMode(), Grant: f.grantProto(id), Metadata: g.metadata})
				lock.HoldersTotal++
			}
		}
	}
	return &v1.GetLockResponse{Lock: lock, Stamp: f.stamp(), Cluster: f.ref()}, nil
}

// WatchLocks sends f.watched, and then only heartbeats.
func (f *fakeCluster) WatchLocks(ctx context.Context, _ *v1.WatchLocksRequest, out *connect.ServerStream[v1.WatchLocksResponse]) error {
	for _, e := range f.watched {
		if err := out.Send(e); err != nil {
			return err
		}
	}
	for {
		if err := out.Send(&v1.WatchLocksResponse{Kind: v1.LockEventKind_LOCK_EVENT_KIND_PROGRESS}); err != nil {
			return err
		}
		select {
		case <-time.After(10 * time.Second):
		case <-ctx.Done():
			return nil
		}
	}
}
