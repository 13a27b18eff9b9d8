package standby

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1/peerv1connect"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// group is a set of standbys with one-letter IDs. Later letters have longer logs.
type group struct {
	t           *testing.T
	members     []raftnode.Member
	elections   map[string]*election
	down        string // IDs of the unreachable standbys
	seesPrimary string

	mu        sync.Mutex
	committed []string
}

func newGroup(t *testing.T, ids string) *group {
	g := &group{t: t, elections: map[string]*election{}}
	for id := range strings.SplitSeq(ids, "") {
		g.members = append(g.members, raftnode.Member{ID: id})
		g.elections[id] = newElection(id, t.TempDir(), fakeNode{g, id})
	}
	return g
}

func (g *group) restart(ids string) {
	for id := range strings.SplitSeq(ids, "") {
		g.elections[id] = newElection(id, g.elections[id].dir, fakeNode{g, id})
	}
}

// promotes sends req to standby a, and expects that only want commits.
func (g *group) promotes(req *v1.PromoteStandbyRequest, want string) {
	g.t.Helper()
	g.committed = nil
	if _, err := g.elections["a"].Promote(g.t.Context(), req, ""); err != nil || strings.Join(g.committed, "") != want {
		g.t.Fatalf("promoted %v with error %v, want %q", g.committed, err, want)
	}
}

func (g *group) refuses(req *v1.PromoteStandbyRequest, want string) {
	g.t.Helper()
	g.committed = nil
	if _, err := g.elections["a"].Promote(g.t.Context(), req, ""); err == nil || !strings.Contains(err.Error(), want) || g.committed != nil {
		g.t.Fatalf("promoted %v with error %v, want only the error %q", g.committed, err, want)
	}
}

type fakeNode struct {
	*group
	id string
}

func (n fakeNode) Standbys() []raftnode.Member            { return n.members }
func (n fakeNode) LastIndex() uint64                      { return uint64(n.id[0]) }
func (n fakeNode) PrimaryAlive(context.Context) bool      { return n.seesPrimary == n.id }
func (n fakeNode) Preview() *v1.PromoteStandbyResponse    { return &v1.PromoteStandbyResponse{} }
func (fakeNode) Do(*http.Request) (*http.Response, error) { return nil, errors.New("unreachable") }

func (n fakeNode) Client(m raftnode.Member) peerv1connect.PromotionServiceClient {
	if strings.Contains(n.down, m.ID) {
		return peerv1connect.NewPromotionServiceClient(rpcclient.New(n, "http://localhost"))
	}
	return n.elections[m.ID]
}

func (n fakeNode) Commit(*peerv1.CampaignRequest) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.committed = append(n.committed, n.id)
}

func excluding(ids ...string) *v1.PromoteStandbyRequest {
	return &v1.PromoteStandbyRequest{Exclude: ids}
}

// HF-25.4
func TestMostAdvancedReachableStandbyIsPromoted(t *testing.T) {
	g := newGroup(t, "abc")
	g.promotes(&v1.PromoteStandbyRequest{DryRun: true}, "") // a vote for c would block b
	g.down = "c"
	g.promotes(nil, "b")
	g.refuses(nil, "already in progress")
}

func TestPrimaryThatAnyStandbyReachesRequiresForce(t *testing.T) {
	g := newGroup(t, "abc")
	g.seesPrimary = "b"
	g.refuses(nil, "the primary is still running")
	g.promotes(&v1.PromoteStandbyRequest{Force: true}, "c")
}

// HF-25.5
func TestMinorityMustExcludeAllOthers(t *testing.T) {
	g := newGroup(t, "abcd")
	g.down = "cd"
	g.refuses(&v1.PromoteStandbyRequest{Force: true}, "only 2 of 4")
	g.refuses(excluding("d"), "--exclude c")
	g.refuses(excluding("b", "c", "d"), "b is excluded, but it is running")
	g.promotes(excluding("c", "d"), "b")
}

func TestVoteSurvivesRestart(t *testing.T) {
	g := newGroup(t, "abc")
	g.promotes(nil, "c")
	g.down = "c"
	g.restart("ab")
	g.refuses(nil, "an earlier promotion chose c")
	g.promotes(excluding("c"), "b")
}

func TestRestartedCandidateReleasesItsVotes(t *testing.T) {
	g := newGroup(t, "abc")
	g.down = "c"
	g.promotes(nil, "b")
	g.down = ""
	g.restart("b")
	g.promotes(nil, "c")
}

func TestConcurrentCandidatesNeverBothCommit(t *testing.T) {
	g := newGroup(t, "abc")
	for range 30 {
		g.restart("abc")
		g.committed = nil
		var wg sync.WaitGroup
		for _, m := range slices.Repeat(g.members, 2) {
			wg.Go(func() { _, _ = g.elections[m.ID].Campaign(t.Context(), &peerv1.CampaignRequest{NodeId: m.ID}) })
		}
		wg.Wait()
		if len(g.committed) > 1 {
			t.Fatalf("promoted %v, want at most one standby", g.committed)
		}
		if len(g.committed) == 0 { // a split vote must not block the next command
			g.promotes(nil, "c")
		}
	}
}
