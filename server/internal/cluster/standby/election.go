// Package standby measures the lag of a standby and promotes it to a regular node (HF-25).
//
// A running standby has a [Standby]. To be promoted, the node stops with a [Promotion], which the next
// start in the same process completes by replacing the data directory.
//
// The standbys must first agree on the one that is promoted (HF-25.5). They do not vote in Raft, and the
// voters are gone, so they hold an election of their own.
//
// For example, the operator sends the command to A, and B has the longest log:
//
//  1. A inspects A, B and C, and asks B to campaign.
//  2. B marks itself as promoting, and requests votes. Each standby saves its vote before it responds.
//  3. With a majority, B stops and replaces its data directory. That is the commit point.
//  4. A and C find the new incarnation at B's address, and join it.
//
// A standby changes its vote only after the previous candidate has responded, in the old incarnation,
// that it is not promoting. If B is killed before the commit point, it restarts as a standby and
// responds so. After the commit point it never can. Any two majorities share a standby, so at most one
// candidate commits.
package standby

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1/peerv1connect"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

const (
	inspectTimeout = 2 * time.Second
	voteTimeout    = 2 * inspectTimeout // a vote can include an inspection
)

// localNode is the local standby as its election sees it. Its methods are called concurrently.
type localNode interface {
	// Standbys returns the standbys in the latest known configuration, including this one.
	Standbys() []raftnode.Member
	// Client returns a client for another standby. Its calls fail if that node is in another incarnation.
	Client(raftnode.Member) peerv1connect.PromotionServiceClient
	// LastIndex returns the last index in the log.
	LastIndex() uint64
	// PrimaryAlive reports whether a leader or a majority of the voters responds.
	PrimaryAlive(context.Context) bool
	// Preview describes the state that this node would be promoted with.
	Preview() *v1.PromoteStandbyResponse
	// Commit starts to replace this node with the first voter of a new incarnation. It does not block.
	Commit(*peerv1.CampaignRequest)
}

// election is one standby's part in promotions, and implements holdfast.peer.v1.PromotionService. It is
// safe for concurrent use. Its errors are Connect errors with a holdfast.v1.Error.
type election struct {
	id, dir string
	node    localNode

	promoting atomic.Bool // never saved: a restart abandons the campaign
	voteMu    sync.Mutex  // held from reading the previous vote until the next one is saved
}

// newElection returns the election of the standby with the given node ID and data directory.
func newElection(id, dir string, node localNode) *election {
	return &election{id: id, dir: dir, node: node}
}

// Promoting reports whether this standby is campaigning or has won.
func (e *election) Promoting() bool { return e.promoting.Load() }

// Inspect implements PromotionService.
func (e *election) Inspect(ctx context.Context, req *peerv1.InspectRequest) (*peerv1.InspectResponse, error) {
	if err := e.checkRecipient(req.GetNodeId()); err != nil {
		return nil, err
	}
	alive := req.GetCheckPrimary() && e.node.PrimaryAlive(ctx)
	return &peerv1.InspectResponse{LastIndex: e.node.LastIndex(), Promoting: e.Promoting(), PrimaryAlive: alive}, nil
}

// Campaign implements PromotionService.
func (e *election) Campaign(ctx context.Context, req *peerv1.CampaignRequest) (*peerv1.CampaignResponse, error) {
	if err := e.checkRecipient(req.GetNodeId()); err != nil {
		return nil, err
	}
	resp := &peerv1.CampaignResponse{Response: e.node.Preview()}
	if req.GetRequest().GetDryRun() {
		return resp, nil
	}
	if !e.promoting.CompareAndSwap(false, true) {
		return nil, inProgress(e.id)
	}
	standbys, excluded := e.node.Standbys(), req.GetRequest().GetExclude()
	_, failures := callAll(ctx, standbys, voteTimeout, func(ctx context.Context, m raftnode.Member) (*peerv1.VoteResponse, error) {
		return e.client(m).Vote(ctx, &peerv1.VoteRequest{NodeId: m.ID, CandidateId: e.id, ExcludedIds: excluded})
	})
	if err := checkQuorum(standbys, failures, excluded); err != nil {
		e.promoting.Store(false)
		return nil, err
	}
	e.node.Commit(req)
	return resp, nil
}

// Vote implements PromotionService.
func (e *election) Vote(ctx context.Context, req *peerv1.VoteRequest) (*peerv1.VoteResponse, error) {
	if err := e.checkRecipient(req.GetNodeId()); err != nil {
		return nil, err
	}
	e.voteMu.Lock()
	defer e.voteMu.Unlock()
	saved, err := os.ReadFile(filepath.Join(e.dir, datadir.PromotionVoteFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, refuse("check its data directory", "%s cannot read its vote: %v", e.id, err)
	}
	if previous := strings.TrimSpace(string(saved)); previous != req.GetCandidateId() && !slices.Contains(req.GetExcludedIds(), previous) {
		if err := e.checkAbandoned(ctx, previous); err != nil {
			return nil, err
		}
	}
	if err := fsutil.WriteFileAtomic(e.dir, datadir.PromotionVoteFile, []byte(req.GetCandidateId()+"\n")); err != nil {
		return nil, refuse("check its data directory", "%s cannot save its vote: %v", e.id, err)
	}
	return &peerv1.VoteResponse{}, nil
}

// checkAbandoned returns nil if an earlier vote for candidate, which may be empty, can no longer count.
func (e *election) checkAbandoned(ctx context.Context, candidate string) error {
	if candidate == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	for _, m := range e.node.Standbys() {
		if m.ID != candidate {
			continue
		}
		switch state, err := e.client(m).Inspect(ctx, &peerv1.InspectRequest{NodeId: m.ID}); {
		case state.GetPromoting():
			return inProgress(candidate)
		case err == nil:
			return nil
		}
	}
	return refuse("wait for that node or restart it; if it will never run again, pass --exclude "+candidate,
		"an earlier promotion chose %s, which does not respond and may have been promoted", candidate)
}

func (e *election) client(m raftnode.Member) peerv1connect.PromotionServiceClient {
	if m.ID == e.id {
		return e
	}
	return e.node.Client(m)
}

func (e *election) checkRecipient(id string) error {
	if id != e.id {
		return refuse("check the peer addresses", "found node %s at the address of %s", e.id, id)
	}
	return nil
}

// refuse returns the error for a promotion that did not start.
func refuse(hint, format string, args ...any) error {
	return apierror.ToConnect(&v1.Error{Reason: apierror.InvalidArgument, Message: fmt.Sprintf(format, args...), Hint: hint})
}

func inProgress(candidate string) error {
	return refuse("run the command again to see its result", "a promotion of %s is already in progress", candidate)
}
