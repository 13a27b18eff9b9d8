package directory

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// boot starts a member that was wholly down from a copy of its disks.
func (w *world) boot(name string, disks []byte) *cluster {
	c := w.newCluster(name, must(locktable.Restore(bytes.NewReader(disks))))
	c.unconfirmed = true
	for namespace, h := range w.holders {
		if h.cluster == w.sites[name] {
			h.cluster = c
			w.holders[namespace] = h
		}
	}
	w.replace(c)
	return c
}

// wantAdmitted runs a membership check, and then tries the commands that need a confirmation.
func (c *cluster) wantAdmitted(want bool) {
	t := c.world.t
	t.Helper()
	c.node.checkMembership(t.Context())
	for _, command := range []lockcmd.Command{&lockcmd.Acquire{Namespace: "a"}, &lockcmd.OpenSession{Namespace: "a"}, &lockcmd.RenewSession{Session: 1}} {
		if err := c.node.admit(t.Context(), command); want != (err == nil) || !want && apierror.Detail(err).GetReason() != apierror.NamespaceUnavailable {
			c.world.fatalf("%T: got %v, want admitted = %t", command, err, want)
		}
	}
}

// HF-31.16
func TestMemberThatWasDownWaitsForDirectory(t *testing.T) {
	for name, remedy := range map[string]func(*world){
		"directory returns": func(w *world) { w.sites[hub].down = false },
		"force-reconcile":   func(w *world) { w.accept("east", &v1.ForceReconcileRequest{Cluster: "east"}) },
		"start offline":     func(w *world) { w.sites["east"].node.StartOffline = true },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, _ := movedWorld(t)
				w.sites[hub].down = true
				east := w.boot("east", w.sites["east"].backup())
				east.wantAdmitted(false)
				w.wantText(east.node.describe().GetError(), "force-reconcile east")
				if east.node.describe().GetReconciled() || east.node.countUnreconciled(east.node.load()) != 1 {
					t.Error("the status or the metric does not report the member")
				}
				for _, commands := range [][]lockcmd.Command{nil, {&lockcmd.RevokeToken{}}, {&lockcmd.Acquire{Namespace: "elsewhere"}}} {
					if err := east.node.admit(t.Context(), commands...); err != nil {
						t.Errorf("%v: got %v, want no error", commands, err)
					}
				}
				remedy(w)
				east.wantAdmitted(true)
				w.wantHome("a", "east")
				if len(east.reverts) > 0 {
					t.Errorf("reported the reverts %q", east.reverts)
				}
			})
		})
	}
}

// HF-31.10, HF-31.16
func TestMemberThatWasDeclaredLostIsNotConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := movedWorld(t)
		disks := w.sites["east"].backup()
		w.sites["east"].down = true
		w.accept(hub, forgetRequest("east"))
		w.run(time.Second)
		w.boot("east", disks).wantAdmitted(false)

		w.sites["east"].down = true
		w.run(2 * holderTTL)
		east := w.boot("east", disks)
		east.node.StartOffline = true // has no effect while the directory responds
		east.wantAdmitted(true)
		w.wantHome("a", hub)
	})
}

// HF-31.16
func TestDirectoryRevealsRevertedMember(t *testing.T) {
	moveAway := func(w *world) {
		w.release("a")
		w.accept(hub, moveRequest("a", "west"))
	}
	for name, test := range map[string]struct {
		after    func(*world) // what the copy lacks
		evidence string
		serves   bool
	}{
		"a grant":          {func(w *world) { w.wantHome("a", "east"); w.run(time.Second) }, "has seen this cluster at index", true},
		"a departure":      {func(w *world) { moveAway(w); w.run(time.Second); w.sites[hub].restart() }, "move of namespace a", false},
		"a committed seal": {func(w *world) { moveAway(w); w.runUntilCommitted(); w.sites[hub].restart() }, "move of namespace a", false},
		"a namespace's stay": {func(w *world) {
			w.accept(hub, moveRequest("b", "east"))
			w.run(time.Second)
			w.sites[hub].restart()
		}, "move of namespace b", true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, _ := movedWorld(t)
				disks := w.sites["east"].backup()
				test.after(w)
				east := w.boot("east", disks)
				w.sites[hub].node.poll(t.Context(), "east") // must not erase the evidence
				east.wantAdmitted(true)
				if len(east.reverts) != 1 || east.AdmissionState().Serves("a") != test.serves {
					w.fatalf("got the reverts %q and the placements %v", east.reverts, east.table.Placements())
				}
				w.wantText(east.reverts[0], test.evidence)
			})
		})
	}
}

// HF-31.16
func TestRestartAtAnyStepOfMoveIsNoRevert(t *testing.T) {
	for _, name := range []string{"east", "west"} {
		for steps := range 10 {
			w, _ := movedWorld(t)
			w.release("a")
			w.accept(hub, moveRequest("a", "west"))
			w.run(time.Duration(steps) * busyInterval)
			c := w.boot(name, w.sites[name].backup())
			c.wantAdmitted(true)
			w.run(time.Second)
			w.wantHome("a", "west")
			if len(c.reverts) > 0 {
				w.fatalf("%s after %d steps: reported the reverts %q", name, steps, c.reverts)
			}
		}
	}
}

// HF-31.16
func TestDeposedDirectoryLeaderConfirmsNobody(t *testing.T) {
	w, _ := movedWorld(t)
	east := w.sites["east"].node.load()
	w.sites[hub].down = true
	w.refuse(hub, &dirv1.CheckMembershipRequest{Name: "east", Cluster: east.self, Directory: east.attachedTo(), Unconfirmed: true}, errLost.Error())
}
