package directory

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// hold takes a lock in namespace a of east for an hour.
func (w *world) hold(claims ...lockcmd.Claim) lockcmd.SessionID {
	w.t.Helper()
	w.release("a")
	result := w.sites["east"].apply(&lockcmd.Acquire{Namespace: "a", TTL: time.Hour.Milliseconds(), Claims: claims})
	if result.Outcome != lockcmd.Granted {
		w.fatalf("cannot acquire: %+v", result)
	}
	return result.Session
}

var leaderLock = lockcmd.Claim{Name: "leader", Mode: lockcmd.X}

func revokeRequest() *v1.MoveNamespaceRequest {
	req := moveRequest("a", "west")
	req.Revoke = true
	return req
}

// runUntil coordinates until namespace a has a state in east.
func (w *world) runUntil(state lockcmd.PlacementState) {
	w.t.Helper()
	for i := 0; w.sites["east"].table.Placement("a").State != state; i++ {
		if i == 100 {
			w.fatalf("east did not become %v: %v", state, w.status())
		}
		w.run(busyInterval)
	}
}

// runUntilCommitted stops before the target hears of the commit.
func (w *world) runUntilCommitted() {
	w.t.Helper()
	w.runUntil(lockcmd.Sealed)
	w.sites[hub].node.poll(w.t.Context(), "east")
	w.wantPhase(phaseActivating)
}

// flood makes a session hold more than a move can carry.
func flood(c *cluster, session lockcmd.SessionID) {
	for i := range 40 {
		request := &lockcmd.Acquire{Caller: lockcmd.Caller{Session: session, Request: uint64(i + 1)}}
		for j := range 64 {
			request.Claims = append(request.Claims, lockcmd.Claim{Name: fmt.Sprintf("%0400d-%02d%s", i, j, strings.Repeat("/x", 31)), Mode: lockcmd.X})
		}
		c.apply(request)
	}
}

// obstacles keep a move from east to west from finishing.
var obstacles = []struct {
	name, want string
	ofTarget   bool
	cause      func(*world, lockcmd.SessionID)
}{
	{"target down", "cluster west: message lost", true, func(w *world, _ lockcmd.SessionID) { w.sites["west"].down = true }},
	{"policy full", "roles: 1001", true, func(w *world, _ lockcmd.SessionID) { w.sites["west"].setPolicyFull(true) }},
	{"memory full", "memory is full", true, func(w *world, _ lockcmd.SessionID) { w.sites["west"].apply(&lockcmd.SetMemoryFull{Full: true}) }},
	{"grace period", "grace period", true, func(w *world, _ lockcmd.SessionID) {
		west := w.sites["west"]
		west.apply(&lockcmd.Recover{Epoch: west.table.MinNextEpoch(), Grace: time.Hour.Milliseconds()})
		for range 4 {
			w.sites[hub].node.poll(w.t.Context(), "west")
		}
	}},
	{"no room", "KiB of memory", false, func(w *world, _ lockcmd.SessionID) {
		w.sites["west"].apply(&lockcmd.SetCapacity{Capacity: lockcmd.Capacity{Bytes: 1}})
	}},
	{"too many locks", "at most 32768 KiB", false, func(w *world, holder lockcmd.SessionID) { flood(w.sites["east"], holder) }},
	{"byte quota", "max_bytes of 3000", false, func(w *world, _ lockcmd.SessionID) {
		w.sites["east"].setPolicy(policy.Document{Quotas: []policy.Quota{{Namespace: "a", MaxBytes: 3000}}})
	}},
}

// HF-31.5, HF-31.6: an obstacle that arises during the drain aborts the move before it revokes a lock, and
// the next attempt is refused before it drains.
func TestMoveThatCannotFinishRevokesNothing(t *testing.T) {
	for _, obstacle := range obstacles {
		t.Run(obstacle.name, func(t *testing.T) {
			w, _ := movedWorld(t)
			w.release("a")
			holder := w.sites["east"].apply(&lockcmd.OpenSession{Namespace: "a", TTL: time.Hour.Milliseconds()}).Session
			w.sites["east"].apply(&lockcmd.Acquire{Caller: lockcmd.Caller{Session: holder, Request: 100}, Claims: []lockcmd.Claim{leaderLock}})
			w.accept(hub, revokeRequest())
			w.runUntil(lockcmd.Draining)
			obstacle.cause(w, holder)
			w.run(time.Second + responseTimeout + 3*busyInterval)
			w.wantText(w.wantPhase(phaseAborted).GetError(), obstacle.want)
			w.refuse(hub, revokeRequest(), obstacle.want)
			east := w.sites["east"]
			if got := east.apply(&lockcmd.RenewSession{Session: holder}); got.Outcome == lockcmd.Rejected || east.table.Placement("a").State != lockcmd.Serving {
				w.fatalf("the holder got %v, and the namespace is %v", got.Rejection, east.table.Placement("a").State)
			}
		})
	}
}

// HF-31.6: the tenant's locks arrive between the directory's check and the revocation.
func TestSourceRefusesRevocationAtTheLastMoment(t *testing.T) {
	w, _ := movedWorld(t)
	w.release("a")
	east := w.sites["east"]
	holder := east.apply(&lockcmd.OpenSession{Namespace: "a", TTL: time.Hour.Milliseconds()}).Session
	east.apply(&lockcmd.Acquire{Caller: lockcmd.Caller{Session: holder, Request: 100}, Claims: []lockcmd.Claim{leaderLock}})
	w.accept(hub, revokeRequest())
	w.run(time.Second + busyInterval)
	w.wantPhase(phaseRevoking)
	flood(east, holder)
	w.run(3 * busyInterval)
	w.wantText(w.wantPhase(phaseAborted).GetError(), "at most 32768 KiB")
	if grants, _ := east.table.Remaining("a"); grants != 41 {
		w.fatalf("%d grants remain, want 41", grants)
	}
	w.wantHome("a", "east")
}

// HF-31.6: however long the drain timeout is, a namespace without holders waits only briefly for its target.
func TestMoveGivesUpOnTarget(t *testing.T) {
	for _, obstacle := range obstacles {
		for _, state := range []lockcmd.PlacementState{lockcmd.Draining, lockcmd.Revoking, lockcmd.Sealed} {
			if !obstacle.ofTarget {
				continue
			}
			t.Run(obstacle.name+"/"+state.String(), func(t *testing.T) {
				w, _ := movedWorld(t)
				w.release("a")
				req := revokeRequest()
				if state == lockcmd.Revoking {
					w.hold(leaderLock)
				} else {
					req.DrainTimeout = durationpb.New(time.Hour)
				}
				w.accept(hub, req)
				w.runUntil(state)
				obstacle.cause(w, 0)
				w.run(responseTimeout + 5*busyInterval)
				w.wantText(w.wantPhase(phaseAborted).GetError(), obstacle.want)
				w.wantHome("a", "east")
				w.checkSettings("a")
			})
		}
	}
}

// HF-31.6
func TestMoveWaitsForElectionInTarget(t *testing.T) {
	w, _ := movedWorld(t)
	w.hold(leaderLock)
	w.accept(hub, revokeRequest())
	w.sites["west"].down = true
	w.run(responseTimeout)
	w.sites["west"].down = false
	w.run(time.Second)
	w.wantHome("a", "west")
}

// HF-31.6
func TestMoveLapsesWhileDirectoryIsDown(t *testing.T) {
	for _, test := range []struct {
		revoke bool
		state  lockcmd.PlacementState
		limit  time.Duration
	}{
		{false, lockcmd.Draining, time.Second},
		{true, lockcmd.Draining, time.Second + responseTimeout},
		{true, lockcmd.Revoking, handoverTimeout},
	} {
		w, _ := movedWorld(t)
		w.hold(leaderLock)
		req := moveRequest("a", "west")
		req.Revoke = test.revoke
		w.accept(hub, req)
		w.runUntil(test.state)
		w.sites[hub].down = true
		w.coordinate(w.sites["east"], test.limit)
		w.wantHome("a", "")
		w.coordinate(w.sites["east"], lapseDelay)
		w.wantHome("a", "east")

		w.sites[hub].down = false
		w.run(time.Second)
		w.wantPhase(phaseAborted)
		w.wantHome("a", "east")
	}
}

// HF-31.6: the source has a copy of the directory that shows the abort, but not yet the placement.
func TestAbortedDrainLapsesWhileDirectoryIsDown(t *testing.T) {
	w, _ := movedWorld(t)
	w.hold(leaderLock)
	req := moveRequest("a", "west")
	req.DrainTimeout = durationpb.New(time.Hour)
	w.accept(hub, req)
	w.runUntil(lockcmd.Draining)
	w.accept(hub, &v1.AbortMoveRequest{Namespace: "a"})
	east := w.sites["east"]
	must(0, east.node.write(t.Context(), east.node.load(), w.sites[hub].node.load().dir))
	w.sites[hub].down = true
	w.coordinate(east, lapseDelay)
	w.wantHome("a", "east")
}

// HF-31.6: only the directory knows whether it has committed the move.
func TestSealedSourceReportsThatItWaitsForDirectory(t *testing.T) {
	w, _ := movedWorld(t)
	w.release("a")
	w.accept(hub, moveRequest("a", "west"))
	w.runUntil(lockcmd.Sealed)
	backup := w.sites[hub].backup()
	w.sites[hub].down = true
	w.coordinate(w.sites["east"], handoverTimeout+2*lapseDelay)
	w.wantHome("a", "")
	w.wantText(w.sites["east"].node.describe().GetNamespaces()[0].GetMove().GetError(), "unavailable until the directory cluster reaches cluster east")
	w.restore(hub, backup)
	w.run(holderTTL + time.Second)
	w.wantHome("a", "east")
	w.checkSettings("a")
}

// HF-31.6
func TestNamespaceReturnsIfTargetDeclinesAfterCommit(t *testing.T) {
	w, _ := movedWorld(t)
	w.hold(leaderLock)
	w.accept(hub, revokeRequest())
	w.runUntilCommitted()
	w.sites["west"].setPolicyFull(true)
	w.run(time.Second)
	w.wantText(w.wantPhase(phaseAborted).GetError(), "cluster west could not import the settings")
	w.wantHome("a", "east")
	w.checkSettings("a")
	if _, tombstones := w.sites["east"].table.Remaining("a"); tombstones != len(jobs)+1 {
		w.fatalf("east has %d tombstones, want those of the jobs and the leader", tombstones)
	}
}

// HF-31.6: the target serves before the directory hears of it, and is then restored from a backup that has no room.
func TestNamespaceReturnsOnlyAfterGracePeriodOfTarget(t *testing.T) {
	w, _ := movedWorld(t)
	w.release("a")
	w.accept(hub, moveRequest("a", "west"))
	w.runUntilCommitted()
	west := w.sites["west"]
	west.setPolicyFull(true)
	backup := west.backup()
	west.setPolicyFull(false)
	w.sites[hub].node.poll(t.Context(), "west")
	w.wantHome("a", "west")
	w.restore("west", backup)
	w.run(time.Second)
	w.wantHome("a", "")
	w.run(holderTTL)
	w.wantHome("a", "east")
}

// HF-31.6, HF-31.10
func TestTargetThatIsLostAfterCommitIsForgotten(t *testing.T) {
	w, _ := movedWorld(t)
	w.release("a")
	w.accept(hub, moveRequest("a", "west"))
	w.runUntilCommitted()
	w.sites["west"].down = true
	w.run(time.Second)
	w.wantText(w.wantPhase(phaseActivating).GetError(), "message lost")
	w.refuse(hub, &v1.AbortMoveRequest{Namespace: "a"}, "already committed")

	// The directory cluster cannot take the namespace either, and says so until it can.
	w.sites[hub].setPolicy(policy.Document{})
	w.sites[hub].setPolicyFull(true)
	w.accept(hub, forgetRequest("west"))
	w.run(holderTTL + time.Second)
	w.wantText(w.status().GetClusters()[1].GetError(), "namespace a: the combined policy would be invalid")
	w.sites[hub].setPolicyFull(false)
	w.run(time.Second)
	w.wantHome("a", hub)
	w.checkSettings("a")
}
