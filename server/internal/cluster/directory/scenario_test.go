package directory

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// movedWorld returns running clusters, in which namespace a has moved to east, and their backups from
// before that move.
func movedWorld(t *testing.T) (w *world, backups map[string][]byte) {
	w = newWorld(t, 0)
	w.run(time.Second)
	backups = w.backUpAll()
	w.accept(hub, moveRequest("a", "east"))
	w.run(time.Second)
	w.wantHome("a", "east")
	return w, backups
}

func (w *world) run(d time.Duration) { w.coordinate(w.sites[hub], d) }

func (w *world) accept(name string, req proto.Message) {
	w.t.Helper()
	if err := w.request(name, req); err != nil {
		w.fatalf("%T: %v", req, err)
	}
}

func (w *world) wantText(got, want string) {
	w.t.Helper()
	if !strings.Contains(got, want) {
		w.fatalf("got %q, want %q", got, want)
	}
}

func (w *world) refuse(name string, req proto.Message, want string) {
	w.t.Helper()
	w.wantText(errorText(w.request(name, req)), want)
}

// wantHome checks which cluster grants a namespace's lock, if any, and leaves the lock held.
func (w *world) wantHome(namespace, want string) {
	w.t.Helper()
	w.release(namespace)
	got := ""
	for _, c := range w.clusters() {
		if w.acquire(c, namespace) {
			got = c.name
		}
	}
	if got != want {
		w.fatalf("%s is granted by %q, want %q: %v", namespace, got, want, w.status())
	}
}

// wantPhase checks and returns the move of namespace a.
func (w *world) wantPhase(want v1.MovePhase) *v1.NamespaceMove {
	w.t.Helper()
	move := w.status().GetNamespaces()[0].GetMove()
	if move.GetPhase() != want {
		w.fatalf("got %v, want %v", move, want)
	}
	return move
}

// HF-31.2
func TestBusyClusterBecomesDirectoryWithoutMembers(t *testing.T) {
	w := newWorld(t, 0)
	w.sites[hub].apply(&lockcmd.OpenSession{Namespace: "a", TTL: 60_000})
	w.sites["east"].apply(&lockcmd.OpenSession{Namespace: "a", TTL: 60_000})
	w.run(time.Second)
	w.wantText(w.status().GetError(), "cluster east: a cluster with sessions cannot become a member")
	w.sites["east"].down = true
	w.wantHome("a", hub)
	w.refuse(hub, moveRequest("a", "west"), "has not surveyed")
}

// HF-31.5
func TestMoveRequests(t *testing.T) {
	w, _ := movedWorld(t)
	w.wantHome("b", hub)
	w.refuse("west", moveRequest("a", "west"), "the directory cluster is at hub")
	w.refuse(hub, moveRequest("a", "north"), "north is not one of east, hub, west")
	w.refuse(hub, &v1.MoveNamespaceRequest{Namespace: "a", Cluster: "west", Create: true}, "already exists in cluster east")
	w.refuse(hub, &v1.MoveNamespaceRequest{Namespace: "b", Cluster: "west", Create: true}, "has locks in cluster hub")
	w.refuse(hub, &v1.AbortMoveRequest{Namespace: "a"}, "already committed")
	w.refuse(hub, &v1.AbortMoveRequest{Namespace: "b"}, "is not moving")
	w.sites["west"].down = true
	w.refuse(hub, moveRequest("a", "west"), "cluster west: message lost")
	w.accept(hub, moveRequest("a", "east"))
	w.wantPhase(phaseCompleted)

	w.accept(hub, moveRequest("a", hub))
	first := w.wantPhase(phaseDraining)
	w.advance(busyInterval)
	w.accept(hub, moveRequest("a", hub))
	if again := w.wantPhase(phaseDraining); !proto.Equal(first, again) {
		t.Errorf("repeating the request changed the move from %v to %v", first, again)
	}
	w.refuse(hub, moveRequest("a", "east"), "has not finished")
	w.accept(hub, &v1.AbortMoveRequest{Namespace: "a"})
	w.run(time.Second / 2)
	w.wantText(w.wantPhase(phaseAborted).GetError(), "operator")
}

// HF-31.6
func TestDeadlineAbortsOrRevokes(t *testing.T) {
	w, _ := movedWorld(t)
	req := moveRequest("a", "west")
	w.accept(hub, req)
	w.run(time.Second / 2)
	if move := w.wantPhase(phaseDraining); move.GetRemainingGrants() != 1 {
		t.Errorf("got %v, want one remaining grant", move)
	}
	w.run(time.Second)
	w.wantText(w.wantPhase(phaseAborted).GetError(), "deadline")
	w.wantHome("a", "east")

	req.Revoke = true
	w.accept(hub, req)
	w.run(2 * time.Second)
	w.wantPhase(phaseCompleted)
	w.wantHome("a", "") // The revoked holder's TTL has not ended.
	w.run(holderTTL)
	w.wantHome("a", "west")
}

// HF-31.5
func TestMoveIsNotCommittedWhileTargetIsDown(t *testing.T) {
	w, _ := movedWorld(t)
	w.release("a")
	w.accept(hub, moveRequest("a", "west"))
	w.sites["west"].down = true
	w.run(time.Second / 2)
	w.wantText(w.wantPhase(phaseDraining).GetError(), "cluster west")
	w.run(time.Second)
	w.wantHome("a", "east")
}

// interceptor calls a function before each message that a node sends.
type interceptor struct {
	Transport
	before func(endpoint string)
}

func (i interceptor) Call(ctx context.Context, endpoints []string, req proto.Message) (proto.Message, error) {
	i.before(endpoints[0])
	return i.Transport.Call(ctx, endpoints, req)
}

// HF-31.8: a coordinator has fetched the export and checks the target, when the source is restored and its successor pins that.
func TestMoveIsNotCommittedOnSealThatRestoreHasUndone(t *testing.T) {
	w, _ := movedWorld(t)
	w.release("a")
	backup, directory := w.sites["east"].backup(), w.sites[hub]
	w.accept(hub, moveRequest("a", "west"))
	deposed, restored := directory.node, false
	deposed.Transport = interceptor{w, func(endpoint string) {
		if endpoint == "west" && w.sites["east"].table.Placement("a").State == lockcmd.Sealed {
			w.restore("east", backup)
			directory.restart()
			directory.node.poll(t.Context(), "east")
			restored = true
		}
	}}
	for range 10 {
		deposed.poll(t.Context(), "east")
		if restored {
			break
		}
		w.advance(busyInterval)
	}
	if !restored {
		w.fatalf("the source was not sealed")
	}
	w.wantPhase(phaseDraining)
}

// HF-31.4
func TestRehearsalsDoNotAffectLiveClusters(t *testing.T) {
	w, backups := movedWorld(t)
	w.copies = []*cluster{w.recovered(hub, backups[hub]), w.recovered("east", w.sites["east"].backup())}
	w.coordinate(w.copies[0], 2*holderTTL)
	w.wantText(w.copies[0].node.describe().GetError(), "cannot confirm this directory")
	w.wantHome("a", "east")
	w.release("a")
	w.accept(hub, moveRequest("a", "west"))
	w.run(time.Second)
	w.wantHome("a", "west")
}

// HF-31.9: no surviving record shows that east, which was restored last, ever had the namespace.
func TestRecoveredDirectoryOutwaitsRestoredMember(t *testing.T) {
	w, backups := movedWorld(t)
	w.restore(hub, backups[hub])
	w.advance(time.Minute)
	w.wantHome("a", "east")
	w.restore("east", backups["east"])
	w.run(time.Second)
	w.wantHome("a", "")
	w.run(holderTTL)
	w.wantHome("a", hub)
}

// HF-31.9
func TestSurveyNeedsClustersThatOnlyMembersRemember(t *testing.T) {
	w, _ := movedWorld(t)
	w.restore(hub, newWorld(t, 0).sites[hub].backup())
	delete(w.sites[hub].node.Clusters, "east")
	w.run(2 * holderTTL)
	w.wantText(w.status().GetError(), "cluster west knows of cluster east")
	w.wantHome("a", "east")
}

// HF-31.9: the takeover gives the stale entry the same generation as the move that the backup lacks.
func TestSurveyKeepsServingHome(t *testing.T) {
	w, _ := movedWorld(t)
	backup := w.sites[hub].backup()
	w.release("a")
	w.accept(hub, moveRequest("a", "west"))
	w.run(time.Second)
	w.sites["east"].down = true
	w.restore(hub, backup)
	w.accept(hub, forgetRequest("east"))
	w.run(2 * holderTTL)
	w.wantHome("a", "west")
	w.wantHome("b", hub)
}

// HF-31.8, HF-31.9: east returns with a generation that the survey never saw.
func TestMemberRestoredFromAbandonedHistory(t *testing.T) {
	w, backups := movedWorld(t)
	abandoned := w.sites["east"].backup()
	w.restore(hub, backups[hub])
	w.restore("east", backups["east"])
	w.run(2 * holderTTL)
	w.restore("east", abandoned)
	w.run(2 * holderTTL)
	w.wantHome("a", hub)
	if !w.isCalm() {
		w.fatalf("east is not reconciled: %v", w.status())
	}
}

// HF-31.1, HF-31.3, HF-31.10
func TestLostMemberIsForgotten(t *testing.T) {
	w, _ := movedWorld(t)
	w.refuse(hub, forgetRequest("east"), "east is running")
	w.refuse(hub, forgetRequest(hub), "is in service")
	w.wipe("east")
	delete(w.sites[hub].node.Clusters, "east")
	w.run(time.Second)
	w.wantText(w.status().GetClusters()[0].GetError(), "its cluster ID is")
	if got := w.sites[hub].node.countUnready(w.sites[hub].node.load()); got != 1 {
		t.Errorf("got %d unready clusters, want 1", got)
	}
	w.sites["east"].down = true
	w.accept(hub, forgetRequest("east"))
	w.run(holderTTL)
	w.wantHome("a", "")
	w.run(time.Second)
	w.wantHome("a", hub)
	if clusters, freezes := w.status().GetClusters(), view.Freezes(w.sites[hub].table, "a"); len(clusters) != 2 || len(freezes) != 1 {
		t.Errorf("got %v and %v, want two clusters and one freeze", clusters, freezes)
	}
}

// HF-31.3, HF-31.10
func TestLostDirectoryIsReplaced(t *testing.T) {
	w, _ := movedWorld(t)
	w.wantHome("b", hub)
	w.wipe(hub)
	member, empty := w.sites["east"].backup(), w.sites[hub].backup()
	w.run(time.Second)
	w.wantHome("b", "")
	w.accept(hub, forgetRequest(hub))
	w.run(holderTTL + time.Second)
	w.wantHome("a", "east")
	w.wantHome("b", hub)

	// Neither backup knows of the replacement.
	w.restore(hub, empty)
	w.run(2 * holderTTL)
	w.restore("east", member)
	w.run(2 * holderTTL)
	w.wantHome("a", "east")
}

// HF-31.11
func TestForceReconcile(t *testing.T) {
	w, _ := movedWorld(t)
	w.sites[hub].down = true
	w.restore("east", w.sites["east"].backup())
	w.advance(holderTTL)
	w.refuse("east", &v1.ForceReconcileRequest{Cluster: "west"}, "reached cluster east")
	w.wantHome("a", "")
	w.accept("east", &v1.ForceReconcileRequest{Cluster: "east"})
	w.wantHome("a", "east")
	w.wantHome("b", "")
}

// HF-31.11
func TestForceReconcileIsRefusedIfNamespaceHasEvidentlyLeft(t *testing.T) {
	w, backups := movedWorld(t)
	w.accept(hub, &v1.ForceReconcileRequest{Cluster: hub})
	backups["east"] = w.sites["east"].backup()
	w.release("a")
	w.accept(hub, moveRequest("a", "west"))
	w.run(time.Second)

	w.restore("east", backups["east"])
	w.refuse("east", &v1.ForceReconcileRequest{Cluster: "east"}, "namespace a has moved from east to west")
	w.restore(hub, backups[hub])
	w.sites["east"].down = true
	w.refuse(hub, &v1.ForceReconcileRequest{Cluster: hub}, "namespace a has moved from hub to west")
	w.wipe(hub)
	w.run(time.Second)
	w.refuse(hub, &v1.ForceReconcileRequest{Cluster: hub}, "namespace a has moved from hub to west")
	w.wantHome("a", "west")
}

// HF-31.10: a mistyped name would keep a recovered directory waiting for the grace period.
func TestRecoveredDirectoryForgetsOnlyKnownClusters(t *testing.T) {
	w, _ := movedWorld(t)
	w.sites["east"].down = true
	w.restore(hub, newWorld(t, 0).sites[hub].backup())
	delete(w.sites[hub].node.Clusters, "east")
	w.run(time.Second)
	w.refuse(hub, forgetRequest("eats"), "eats is not one of")
	w.accept(hub, forgetRequest("east"))
	w.accept(hub, forgetRequest("east"))
	w.run(2 * holderTTL)
	w.wantHome("a", hub)
}

// HF-31.3
func TestBackupOfAnotherClusterServesNothing(t *testing.T) {
	for _, from := range []string{hub, "east"} {
		w, _ := movedWorld(t)
		w.restore("west", w.sites[from].backup())
		w.run(2 * holderTTL)
		w.coordinate(w.sites["west"], time.Second)
		w.wantText(w.status().GetClusters()[2].GetError(), "the endpoint belongs to cluster "+from)
		w.refuse("west", &v1.ForceReconcileRequest{Cluster: from}, "its leader needs --sharding-name "+from)
		w.wantHome("a", "east")
		w.wantHome("b", hub)
	}
}

// HF-31.12
func TestTokensReachMembers(t *testing.T) {
	w, _ := movedWorld(t)
	check := func(want bool) {
		t.Helper()
		w.run(time.Second)
		if _, got := w.sites["west"].table.AdmissionState().Tokens.Get("id"); got != want {
			w.fatalf("west has the token: %v, want %v", got, want)
		}
	}
	w.sites[hub].apply(&lockcmd.CreateToken{ID: "id", Name: "app", ExpiresAt: 1})
	check(true)
	backup := w.sites["west"].backup()
	w.sites[hub].apply(&lockcmd.RevokeToken{ID: "id"})
	check(false)
	w.restore("west", backup)
	check(false)
}

// HF-31.2: the former clients of a new member are redirected to the directory cluster.
func TestTokensRiseWhenUsedClusterJoins(t *testing.T) {
	for _, afterSurvey := range []bool{false, true} {
		w := newWorld(t, 0)
		directory, west := w.sites[hub], w.sites["west"]
		directory.apply(&lockcmd.OpenSession{Namespace: "b", TTL: 60_000})
		if afterSurvey {
			delete(directory.node.Clusters, "west")
			w.run(time.Second)
			directory.restart()
		}
		west.node.Name = ""
		if !w.acquire(west, "a") {
			t.Fatal("the unsharded cluster did not grant the lock")
		}
		w.release("a")
		west.restart()
		w.run(time.Second)
		w.wantHome("a", hub)
	}
}

// HF-31.10
func TestLossIsCancelledIfClusterResponds(t *testing.T) {
	w, _ := movedWorld(t)
	w.sites["east"].down = true
	w.accept(hub, forgetRequest("east"))
	w.run(time.Second)
	w.sites["east"].down = false
	for range 2 * holderTTL / busyInterval {
		w.run(busyInterval)
		w.wantHome("a", "east")
	}
}

// HF-31.10: the directory no longer polls the member, and may have been recovered in the meantime.
func TestForgottenMemberStopsServingWhenItReturns(t *testing.T) {
	for _, recovered := range []bool{false, true} {
		w, _ := movedWorld(t)
		east := w.sites["east"]
		east.restart()
		east.node.checkMembership(t.Context())
		w.wantHome("a", "east")

		east.down = true
		w.accept(hub, forgetRequest("east"))
		delete(w.sites[hub].node.Clusters, "east")
		w.run(2 * holderTTL)
		if recovered {
			w.restore(hub, w.sites[hub].backup())
			delete(w.sites[hub].node.Clusters, "east")
			w.run(2 * holderTTL)
		}
		east.down = false
		east.node.checkMembership(t.Context())
		w.wantHome("a", hub)
	}
}

// HF-31.5
func TestMoveDoesNotDropAuthentication(t *testing.T) {
	w, _ := movedWorld(t)
	w.sites["east"].node.Authenticates = true
	w.refuse(hub, moveRequest("a", "west"), "west does not authenticate")
	w.sites["west"].node.Authenticates = true
	w.accept(hub, moveRequest("a", "west"))
}
