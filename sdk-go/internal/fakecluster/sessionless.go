package fakecluster

import (
	"context"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// This file implements the sessionless RPCs of Cluster.

// Acquire uses an implicit session, which is identified by the nonce (HF-4.12).
func (f *Cluster) Acquire(ctx context.Context, r *v1.AcquireRequest) (*v1.AcquireResponse, error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	stamp := f.Advance()
	f.Acquired = append(f.Acquired, proto.CloneOf(r))
	id := f.implicitSessions[r.GetNonce()]
	if id == 0 {
		f.lastSess++
		id = f.lastSess
		f.implicitSessions[r.GetNonce()] = id
		f.Sessions[id] = &fakeSession{ttl: r.GetTtl().AsDuration(), deadline: 1 << 62,
			results: make(map[uint64]*v1.OperationResult), waits: make(map[uint64]*fakeWait)}
	}
	s := f.Sessions[id]
	r = proto.CloneOf(r)
	r.RequestId = 1
	result := f.apply(id, s, &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: r}}, stamp)
	for s.waits[1] != nil {
		changed := f.changed
		f.Mu.Unlock()
		select {
		case <-changed:
		case <-f.stopped:
		case <-ctx.Done():
		}
		f.Mu.Lock()
		if s.waits[1] != nil && ctx.Err() != nil {
			f.cancel(s, 1, f.Advance())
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

func (f *Cluster) Release(_ context.Context, r *v1.ReleaseRequest) (*v1.ReleaseResponse, error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	stamp := f.Advance()
	f.released = append(f.released, proto.CloneOf(r))
	g := f.Grants[r.GetGrantId()]
	if g == nil {
		return nil, WireError(connect.CodeFailedPrecondition, notHolder().GetError())
	}
	resp := f.apply(g.session, f.Sessions[g.session],
		&v1.Operation{Operation: &v1.Operation_Release{Release: r}}, stamp)
	return resp.GetRelease(), nil
}

// Renew renews the session of a grant, and reports its deadline.
func (f *Cluster) Renew(_ context.Context, r *v1.RenewRequest) (*v1.RenewResponse, error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	stamp := f.Advance()
	s, err := f.touchSession(r.GetSessionId())
	if err != nil {
		return nil, err
	}
	if f.Grants[r.GetGrantId()] == nil {
		return nil, WireError(connect.CodeFailedPrecondition, notHolder().GetError())
	}
	grant := f.grantProto(r.GetGrantId())
	grant.ExpiresIn = durationpb.New(s.ttl * 99 / 100)
	return &v1.RenewResponse{Grant: grant, Stamp: stamp, Cluster: f.ref()}, nil
}

func (f *Cluster) GetLock(_ context.Context, r *v1.GetLockRequest) (*v1.GetLockResponse, error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	if r.GetName() == "" {
		return nil, connect.NewError(connect.CodeInvalidArgument, "name: empty")
	}
	f.Advance()
	lock := &v1.Lock{Name: r.GetName()}
	for id, g := range f.Grants {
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

// WatchLocks sends f.Watched, and then only heartbeats.
func (f *Cluster) WatchLocks(ctx context.Context, _ *v1.WatchLocksRequest, out holdfastv1connect.LockServiceWatchLocksServerStream) error {
	for _, e := range f.Watched {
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

// AwaitLeader waits for a later term, which only Elect starts.
func (f *Cluster) AwaitLeader(ctx context.Context, r *v1.AwaitLeaderRequest) (*v1.AwaitLeaderResponse, error) {
	for {
		f.Mu.Lock()
		ref, changed := f.ref(), f.changed
		f.Mu.Unlock()
		if ref.GetTerm() > r.GetAfterTerm() {
			return &v1.AwaitLeaderResponse{Cluster: ref}, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
