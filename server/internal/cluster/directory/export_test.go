package directory

import (
	"fmt"
	"testing"
	"time"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

func (w *world) backUpAll() map[string][]byte {
	backups := map[string][]byte{}
	for name, c := range w.sites {
		backups[name] = c.backup()
	}
	return backups
}

// HF-31.14: namespace a gets further settings in east, and then moves. The other clusters are restored from before
// the move, at once or one after another, and so is east if its backup has those settings.
func TestRestoresKeepSettings(t *testing.T) {
	for _, target := range []string{hub, "west"} {
		for _, rounds := range [][][]string{
			{{hub}},
			{{"west"}},
			{{"east"}},
			{{hub, "west"}},
			{{hub, "east"}},
			{{hub, "east", "west"}},
			{{hub}, {"west"}},
			{{"west"}, {hub}},
			{{hub, "east"}, {"west"}},
			{{hub, "east"}, {hub, "west"}},
		} {
			t.Run(fmt.Sprint(target, rounds), func(t *testing.T) {
				w, _ := movedWorld(t)
				w.release("a")
				w.sites["east"].apply(&lockcmd.Freeze{Namespace: "a", Prefix: "later"})
				w.sites["east"].runJob("a", "later-job", jobHold)
				backups := w.backUpAll()
				w.accept(hub, moveRequest("a", target))
				w.run(time.Second)
				w.wantHome("a", target)
				for _, names := range rounds {
					for _, name := range names {
						w.restore(name, backups[name])
					}
					w.run(holderTTL + time.Second)
					w.checkSettings("a")
					home := w.home("a")
					if home == nil {
						w.fatalf("a is not served: %v", w.status())
					}
					if _, tombstones := home.table.Remaining("a"); len(view.Freezes(home.table, "a")) != 2 || tombstones != len(jobs)+1 {
						w.fatalf("%s has %d tombstones and the freezes %v", home.name, tombstones, view.Freezes(home.table, "a"))
					}
				}
			})
		}
	}
}

// HF-31.14
func TestRestoreDoesNotLengthenMinimumHolds(t *testing.T) {
	w, backups := movedWorld(t)
	w.advance(jobHold - time.Minute)
	w.restore("east", backups["east"])
	w.run(holderTTL + time.Second)
	w.advance(time.Minute)
	w.checkSettings("a") // Clocks may differ by this much.
	w.advance(clockMargin)
	if _, tombstones := w.sites["east"].table.Remaining("a"); tombstones != 0 {
		w.fatalf("%d tombstones remain", tombstones)
	}
}

// HF-4.14, HF-31.14: a scheduler skips its job after Held, and fails after Suspended.
func TestOnlyTombstonesOfAnUninterruptedMoveAreContention(t *testing.T) {
	for name, test := range map[string]struct {
		cause func(w *world, backups map[string][]byte)
		want  lockcmd.Outcome
	}{
		"moved": {func(*world, map[string][]byte) {}, lockcmd.Held},
		"home restored": {func(w *world, backups map[string][]byte) {
			w.restore("east", backups["east"])
		}, lockcmd.Suspended},
		"home forgotten": {func(w *world, _ map[string][]byte) {
			w.sites["east"].down = true
			w.accept(hub, forgetRequest("east"))
		}, lockcmd.Suspended},
		"target restored before it serves": {func(w *world, backups map[string][]byte) {
			w.release("a")
			w.accept(hub, moveRequest("a", "west"))
			w.runUntilCommitted()
			w.restore("west", backups["west"])
		}, lockcmd.Suspended},
	} {
		t.Run(name, func(t *testing.T) {
			w, backups := movedWorld(t)
			test.cause(w, backups)
			w.run(holderTTL + 2*time.Second)
			result := w.home("a").apply(&lockcmd.Acquire{
				Namespace: "a", TTL: holderTTL.Milliseconds(), Claims: []lockcmd.Claim{{Name: jobs[0], Mode: lockcmd.X}},
			})
			if result.Outcome != test.want {
				w.fatalf("got %v, want %v", result.Outcome, test.want)
			}
		})
	}
}

// HF-31.14
func TestUnneededPagesAreDeleted(t *testing.T) {
	w, backups := movedWorld(t)
	wantPages := func(generation uint64, want int) {
		t.Helper()
		got := 0
		for _, c := range w.clusters() {
			_ = c.node.supervise(t.Context())
			for index := range uint32(len(jobs) + 1) {
				if c.table.DirectoryRecord(pageKey("a", &dirv1.Export{Generation: generation}, index)) != nil {
					got++
				}
			}
		}
		if got != want {
			w.fatalf("the clusters have %d pages of generation %d, want %d", got, generation, want)
		}
	}
	wantPages(1, 2*3)

	w.release("a")
	w.accept(hub, moveRequest("a", "west"))
	w.runUntil(lockcmd.Sealed)
	w.sites["west"].down = true
	w.run(responseTimeout + time.Second)
	w.sites["west"].down = false
	wantPages(2, 2)
	w.advance(sweepInterval)
	wantPages(2, 0)

	w.accept(hub, moveRequest("a", "west"))
	w.run(time.Second)
	wantPages(1, 0)
	wantPages(3, 3*3)
	w.advance(jobHold + clockMargin)
	for _, c := range w.clusters() { // A process cannot tell this from a start with a fast clock.
		c.restart()
	}
	wantPages(3, 3*3)
	w.advance(jobHold)
	wantPages(3, 3*1)

	w.restore("west", backups["west"])
	w.run(holderTTL + time.Second)
	if freezes := view.Freezes(w.sites["west"].table, "a"); len(freezes) != 1 {
		w.fatalf("got the freezes %v after the tombstones were deleted", freezes)
	}
}
