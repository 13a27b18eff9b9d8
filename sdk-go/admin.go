package holdfast

import (
	"context"
	"fmt"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// Admin revokes and freezes locks, and reads the status of the cluster. If a context has no deadline,
// its calls time out after 30s or the call timeout, whichever is longer. For membership, statistics
// and the rest of the API, use [Call]. Admin is safe for concurrent use.
//
// A call that fails with [ErrOutcomeUnknown] may have taken effect (HF-11.7).
type Admin struct{ c *Client }

// Admin returns the administrative API.
func (c *Client) Admin() *Admin { return &Admin{c: c} }

// Status describes the cluster from the point of view of one node.
type Status struct {
	ClusterID        string
	Epoch            uint32
	NodeID           string // the node that responded
	LeaderID         string // empty if the node knows no leader
	LeaderURL        string // the leader's advertised endpoint; empty if unknown
	Term             uint64
	Stamp            Stamp
	StateHash        string
	SemanticsVersion int
	Sessions         uint64
	Grants           uint64
	Waiting          uint64
	ServerVersion    string
	Uptime           time.Duration
	Healthy          bool          // a leader exists and can reach a quorum
	Redacted         bool          // the caller lacks the monitor action, so most fields are empty (HF-15.8)
	GraceRemaining   time.Duration // until the grace period ends and grants resume; otherwise 0
}

// Deadlock is a wait cycle that the server has resolved.
type Deadlock struct {
	Cycle  []CycleStep
	Victim *CycleStep // nil if reordering a wait queue resolved the cycle
	Stamp  Stamp
	Age    time.Duration
}

// RevokeGrant forcibly ends a grant in the client's namespace. The holder receives reason in
// [LostError].Detail.
//
// It returns [ErrInvalidArgument] if ref lacks either ID, and [ErrNotHolder] if the session does
// not hold the grant (HF-5.3). The call succeeds if an attempt has an unknown outcome and a retry
// finds that the grant has ended.
func (a *Admin) RevokeGrant(ctx context.Context, ref GrantRef, reason string) error {
	req := &v1.RevokeGrantRequest{GrantId: ref.GrantID, SessionId: ref.SessionID, Namespace: a.c.cfg.namespace, Reason: reason}
	_, err := callRemoval(ctx, a.c, adminCall, "revoke grant "+ref.String(),
		func(ctx context.Context, svc *transport.Services) (*v1.RevokeGrantResponse, error) {
			return svc.Admin().RevokeGrant(ctx, req)
		})
	return err
}

// RevokeSession forcibly ends a session, with its grants and waiting requests. The call succeeds
// if an attempt has an unknown outcome and a retry finds that the session has ended.
func (a *Admin) RevokeSession(ctx context.Context, sessionID uint64, reason string) error {
	req := &v1.RevokeSessionRequest{SessionId: sessionID, Namespace: a.c.cfg.namespace, Reason: reason}
	_, err := callRemoval(ctx, a.c, adminCall, fmt.Sprintf("revoke session %d", sessionID),
		func(ctx context.Context, svc *transport.Services) (*v1.RevokeSessionResponse, error) {
			return svc.Admin().RevokeSession(ctx, req)
		})
	return err
}

// Deadlocks returns up to n resolved deadlocks, newest first. The server retains the last 1000.
func (a *Admin) Deadlocks(ctx context.Context, n int, opts ...ReadOption) ([]Deadlock, error) {
	req := &v1.ListDeadlocksRequest{Namespace: a.c.cfg.namespace, PageSize: uint32(max(0, n)),
		Stale: configure(opts, ReadOption.applyToRead).stale}
	resp, err := callSessionless(ctx, a.c, adminCall, "list deadlocks",
		func(ctx context.Context, svc *transport.Services) (*v1.ListDeadlocksResponse, error) {
			return svc.Admin().ListDeadlocks(ctx, req)
		})
	if err != nil {
		return nil, err
	}
	return mapSlice(resp.GetDeadlocks(), func(d *v1.Deadlock) Deadlock {
		out := Deadlock{Cycle: cycleFromProto(d.GetCycle()), Stamp: stampFromProto(d.GetStamp()),
			Age: d.GetAge().AsDuration()}
		if d.GetVictim() != nil {
			victim := stepFromProto(d.GetVictim())
			out.Victim = &victim
		}
		return out
	}), nil
}

// Status returns the status of the cluster of the configured endpoints, from any node that responds,
// even if another cluster serves the client's namespace (HF-11.30).
func (a *Admin) Status(ctx context.Context) (*Status, error) {
	resp, err := callAt(ctx, a.c, a.c.transport, adminCall, "status",
		func(ctx context.Context, svc *transport.Services) (*v1.GetStatusResponse, error) {
			return svc.Cluster().GetStatus(ctx, &v1.GetStatusRequest{})
		})
	if err != nil {
		return nil, err
	}
	return statusFromProto(resp), nil
}
