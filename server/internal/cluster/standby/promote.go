package standby

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/parallel"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// Promote starts the promotion of the most advanced reachable standby (HF-25.4). The caller has
// authorized req, and has replaced the names in it with node IDs.
func (e *election) Promote(ctx context.Context, req *v1.PromoteStandbyRequest, principal string) (*v1.PromoteStandbyResponse, error) {
	standbys := e.node.Standbys()
	states, failures := callAll(ctx, standbys, inspectTimeout, func(ctx context.Context, m raftnode.Member) (*peerv1.InspectResponse, error) {
		return e.client(m).Inspect(ctx, &peerv1.InspectRequest{NodeId: m.ID, CheckPrimary: !req.GetForce()})
	})
	if states[e.id] == nil {
		return nil, refuse("use another standby, or restore a backup", "%s has not received the cluster's state yet", e.id)
	}
	var best raftnode.Member
	for _, m := range standbys { // all nodes have the same order, so concurrent commands break a tie alike
		switch state := states[m.ID]; {
		case state == nil:
		case state.GetPromoting():
			return nil, inProgress(m.ID)
		case state.GetPrimaryAlive():
			return nil, refuse("a promotion ends all sessions and locks; if you only lost some nodes, replace them; otherwise stop the primary's nodes first",
				"the primary is still running: %s is in contact with its leader or a majority of its voters", m.ID)
		case slices.Contains(req.GetExclude(), m.ID):
			return nil, refuse("exclude only standbys that are permanently lost", "%s is excluded, but it is running", m.ID)
		case best.ID == "" || state.GetLastIndex() > states[best.ID].GetLastIndex():
			best = m
		}
	}
	if err := checkQuorum(standbys, failures, req.GetExclude()); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, voteTimeout+inspectTimeout)
	defer cancel()
	resp, err := e.client(best).Campaign(ctx, &peerv1.CampaignRequest{NodeId: best.ID, Request: req, Principal: principal})
	if err != nil {
		detail := apierror.Detail(err)
		if detail == nil {
			detail = apierror.New(apierror.OutcomeUnknown, best.ID+" did not respond")
			detail.Hint = "run the command again; it never promotes twice"
		}
		return nil, apierror.ToConnect(detail)
	}
	resp.Response.StandbyIds = slices.Sorted(maps.Keys(states))
	return resp.GetResponse(), nil
}

// checkQuorum requires a majority of all standbys, or else every one that is not excluded. A majority
// of the remaining ones would not do: it could miss a candidate for which the excluded ones voted.
func checkQuorum(standbys []raftnode.Member, failures map[string]error, excluded []string) error {
	missing := slices.DeleteFunc(slices.Sorted(maps.Keys(failures)), func(id string) bool { return slices.Contains(excluded, id) })
	if 2*len(failures) < len(standbys) || len(missing) == 0 && len(failures) < len(standbys) {
		return nil
	}
	for _, id := range missing {
		if detail := apierror.Detail(failures[id]); detail != nil {
			return apierror.ToConnect(detail)
		}
	}
	return refuse("start the others; if they will never run again, pass --exclude "+strings.Join(missing, ","),
		"only %d of %d standbys respond, and a promotion needs a majority", len(standbys)-len(failures), len(standbys))
}

// callAll calls all standbys concurrently, and returns their responses and errors by node ID.
func callAll[R any](ctx context.Context, standbys []raftnode.Member, timeout time.Duration,
	call func(context.Context, raftnode.Member) (R, error),
) (responses map[string]R, failures map[string]error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	responses, failures = map[string]R{}, map[string]error{}
	var mu sync.Mutex
	parallel.Each(standbys, func(m raftnode.Member) {
		resp, err := call(ctx, m)
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			failures[m.ID] = err
		} else {
			responses[m.ID] = resp
		}
	})
	return responses, failures
}
