package directory

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// revertHub starts the directory cluster from a copy of its disks, and expects that it may stop.
func (w *world) revertHub(disks []byte) *cluster {
	c := w.boot(hub, disks)
	c.mayDiverge = true
	return c
}

// HF-31.17
func TestMembersRevealRevertedDirectory(t *testing.T) {
	move := func(namespace, target string) func(*world) {
		return func(w *world) {
			w.release(namespace)
			w.accept(hub, moveRequest(namespace, target))
			w.run(time.Second)
		}
	}
	for name, test := range map[string]struct {
		after    func(*world) // what the copy lacks
		evidence string
	}{
		"a departure":            {move("b", "west"), "of the directory, but this cluster has only version"},
		"an arrival":             {move("a", hub), "of the directory, but this cluster has only version"},
		"a move between members": {move("a", "west"), "of the directory, but this cluster has only version"},
		"a recovery":             {func(w *world) { w.restore(hub, w.sites[hub].backup()); w.run(2 * holderTTL) }, "follows epoch"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, _ := movedWorld(t)
				disks := w.sites[hub].backup()
				test.after(w)
				c := w.revertHub(disks)
				w.refuse(hub, moveRequest("b", "east"), "grants no locks")
				w.run(time.Second)
				w.wantText(c.diverged, test.evidence)
				w.wantText(errorText(c.node.admit(t.Context(), &lockcmd.Acquire{Namespace: "b"})), "grants no locks")

				w.restore(hub, c.backup())
				w.run(2 * holderTTL)
				if w.home("a") == nil || w.home("b") == nil {
					w.fatalf("the recovery did not help: %v", w.status())
				}
			})
		})
	}
}

// HF-31.17
func TestReturningMemberRevealsRevertedDirectory(t *testing.T) {
	for name, moves := range map[string][]string{"later generation": {"a", "a"}, "same generation": {"b", "a"}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, _ := movedWorld(t)
				disks, eastDisks := w.sites[hub].backup(), w.sites["east"].backup()
				w.accept(hub, moveRequest("b", "west"))
				w.run(time.Second)
				westDisks := w.sites["west"].backup()
				w.sites["west"].down = true
				w.boot("east", eastDisks).Confirm()
				c := w.revertHub(disks)
				w.run(time.Second)
				for _, namespace := range moves { // These overtake the version of west's copy.
					target := hub
					if entryOf(c.node.load().dir, namespace).GetHome() == hub {
						target = "east"
					}
					w.release(namespace)
					w.accept(hub, moveRequest(namespace, target))
					w.run(time.Second)
				}

				west := w.boot("west", westDisks)
				west.node.checkMembership(t.Context())
				if west.Confirmed() {
					t.Error("the directory has confirmed a second home of b")
				}
				w.run(time.Second)
				w.wantText(c.diverged, "cluster west has taken part in a move of namespace b")
			})
		})
	}
}

// HF-31.17
func TestRestartedDirectoryNeedsNoMember(t *testing.T) {
	for steps := range 10 {
		w, _ := movedWorld(t)
		w.release("a")
		w.accept(hub, moveRequest("a", "west"))
		w.run(time.Duration(steps) * busyInterval)
		w.sites["east"].down = steps%2 == 0
		c := w.boot(hub, w.sites[hub].backup())
		w.run(busyInterval)
		if err := c.node.admit(t.Context(), &lockcmd.Acquire{Namespace: "b"}); err != nil {
			w.fatalf("after %d steps: %v", steps, err)
		}
	}
}
