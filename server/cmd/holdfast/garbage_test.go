package main

import (
	"log/slog"
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// A node of a few megabytes and one of a gigabyte both leave some room for garbage, and not more.
func TestRoomForGarbage(t *testing.T) {
	const busy = 10 << 30
	for lives, want := range map[uint64]int{1: gogcMost, 4 << 20: 1600, 32 << 20: 300, 96 << 20: 100, 192 << 20: 50, 1 << 30: 39} {
		if got := gogcFor(lives, garbageRoom(busy, lives, 1<<20, garbageMost)); got != want {
			t.Errorf("%d bytes live: GOGC %d, want %d", lives, got, want)
		}
	}
}

// Ten thousand connections have stacks of some 90 MB.
func TestRoomForGarbageBesideManyStacks(t *testing.T) {
	const busy = 10 << 30
	for stacks, want := range map[uint64]uint64{1 << 20: 96 << 20, 30 << 20: 240 << 20, 90 << 20: 512 << 20} {
		if got := garbageRoom(busy, 100<<20, stacks, garbageMost); got != want {
			t.Errorf("%d bytes of stacks: room for %d, want %d", stacks, got, want)
		}
	}
}

// Who allocates little in a while needs no more room, however many connections there are.
func TestRoomForGarbageOfAQuietNode(t *testing.T) {
	for inAWhile, want := range map[uint64]uint64{0: 16 << 20, 50 << 20: 50 << 20, 1 << 30: 512 << 20} {
		if got := garbageRoom(inAWhile, 600<<20, 90<<20, garbageMost); got != want {
			t.Errorf("%d bytes in a while: room for %d, want %d", inAWhile, got, want)
		}
	}
}

// What a busy time has needed does not stay with a node that has become quiet, but with one that will fill it again.
func TestFreeMemoryIsGivenBack(t *testing.T) {
	for _, c := range []struct {
		name             string
		inAWhile, unused uint64
		givenBack        bool
	}{
		{"an idle node", 0, 200 << 20, true},
		{"a quiet one whose garbage fits between what lives", 40 << 20, 30 << 20, true},
		{"a quiet one that fills what is free", 40 << 20, 2 << 20, false},
		{"a busy one", 200 << 20, 50 << 20, false},
		{"a busy one that has been busier", 200 << 20, 400 << 20, true},
	} {
		r, before := &room{inAWhile: c.inAWhile}, forcedCollections()
		for while := range quietWhiles {
			if forcedCollections() > before {
				t.Errorf("%s has given its memory back after %d whiles", c.name, while)
			}
			runtime.KeepAlive(make([]byte, c.unused))
			r.giveBack(c.unused)
		}
		if got := forcedCollections() > before; got != c.givenBack {
			t.Errorf("%s has given its memory back: %v", c.name, got)
		}
		if free := readMemory().free; c.givenBack && free > garbageLeast {
			t.Errorf("%s has kept %d bytes that are free", c.name, free)
		}
	}
}

// watched is a room that is shown what a process might have done.
type watched struct {
	room
	now  sighting
	rate float64 // of the operations that it applies, a second
}

// watch begins a while in which so many bytes are expected, beside 400 MiB that live. GOGC is as before after the test.
func watch(t *testing.T, inAWhile uint64, percent int) *watched {
	t.Helper()
	before := debug.SetGCPercent(percent)
	t.Cleanup(func() { debug.SetGCPercent(before) })
	w := &watched{room: room{most: garbageMost, while: garbageWhile, percent: percent}}
	w.now = sighting{at: time.Now(), memory: memory{lives: 400 << 20}}
	w.looked, w.collected = w.now, w.now
	w.begin(garbageWhile, inAWhile)
	return w
}

// goOn allocates for some time at the pace of so many bytes in a while.
func (w *watched) goOn(d time.Duration, inAWhile uint64) {
	for range d / lookEvery {
		w.now.at = w.now.at.Add(lookEvery)
		w.now.allocated += inAWhile / uint64(garbageWhile/lookEvery)
		w.now.operations += uint64(w.rate * lookEvery.Seconds())
		forced := forcedCollections()
		w.look(w.now)
		w.now.cycles += uint64(forcedCollections() - forced)
	}
}

// A load that begins has its room before a collection, and keeps it however late in a while it has begun. A wave of
// renewals is no such load.
func TestRoomBecomesMoreAtOnce(t *testing.T) {
	const quiet, wave, busy = 25 << 20, 75 << 20, 200 << 20
	w, forced := watch(t, quiet, 6), forcedCollections()
	w.goOn(garbageWhile-3*lookEvery, quiet)
	if w.goOn(lookEvery, wave); gogc() != 6 {
		t.Errorf("after a wave: GOGC %d", gogc())
	}
	if w.goOn(lookEvery, busy); gogc() != 40 {
		t.Errorf("when a load has begun: GOGC %d", gogc())
	}
	for range garbageWhile / lookEvery / 2 {
		if w.goOn(lookEvery, busy); w.inAWhile != busy {
			t.Fatalf("under load: %d bytes are expected in a while", w.inAWhile)
		}
	}
	if n := forcedCollections() - forced; n != 0 {
		t.Errorf("%d collections", n)
	}
}

// The database takes the entries of the journal now and then, which looks like a load for a moment. A quiet node
// collects that within a while, and does not fill the room of a busy one.
func TestRoomOfAShortBurstIsNotFilled(t *testing.T) {
	const quiet, burst = 25 << 20, 1500 << 20
	w, forced := watch(t, quiet, 6), forcedCollections()
	w.goOn(lookEvery, burst)
	w.goOn(garbageWhile, quiet)
	if n := forcedCollections() - forced; n != 1 {
		t.Errorf("%d collections", n)
	}
}

// A busy node has such bursts too, and after each a second in which it seems to need less room than it has. Go collects
// for it, and nothing comes on top of that.
func TestBusyNodeIsNotMadeToCollect(t *testing.T) {
	const burst = 1500 << 20
	for _, c := range []struct {
		name    string
		between uint64        // its pace between the bursts
		every   time.Duration // Go collects
	}{
		{"a leader that has nearly filled its room", 100 << 20, garbageWhile + time.Second},
		{"a follower whose garbage is mostly of the bursts", 25 << 20, garbageWhile - time.Second},
	} {
		w, forced := watch(t, 150<<20, 40), forcedCollections()
		for range 3 {
			for range c.every / (2 * time.Second) {
				w.goOn(lookEvery, burst)
				w.goOn(2*time.Second-lookEvery, c.between)
			}
			w.now.cycles++
		}
		if n := forcedCollections() - forced; n != 0 {
			t.Errorf("%s: %d collections", c.name, n)
		}
	}
}

// A follower with a million locks takes a dozen seconds to fill its room. It was made to collect after five, lost its room, and
// collected again.
func TestRoomStaysWhileOperationsCome(t *testing.T) {
	const between, burst = 20 << 20, 650 << 20
	w, forced := watch(t, 0, 4), forcedCollections()
	for range 4 {
		w.rate = 30_000
		w.goOn(lookEvery, burst)
		w.goOn(3*time.Second, between)
		w.rate = 0 // the leader stalls
		w.goOn(time.Second, 0)
	}
	if _, percent := w.wanted(w.now.memory); percent != 40 || forcedCollections() > forced {
		t.Errorf("under load: it wants GOGC %d, after %d collections", percent, forcedCollections()-forced)
	}
	w.rate = 100
	w.goOn(garbageWhile, between)
	if _, percent := w.wanted(w.now.memory); percent > 5 || forcedCollections() != forced+1 {
		t.Errorf("a while later: it wants GOGC %d, after %d collections", percent, forcedCollections()-forced)
	}
}

// With less room than there is garbage, nobody could allocate for as long as a collection takes. So a node that has
// become quiet collects first, and has less room afterwards.
func TestRoomBecomesLessOnlyAfterACollection(t *testing.T) {
	const vast, busy = 1_000_000, 100 << 20 // a GOGC with which Go itself does not collect
	w, forced := watch(t, busy, vast), forcedCollections()
	w.goOn(garbageWhile, busy)
	if n := forcedCollections() - forced; n != 0 || gogc() != vast {
		t.Errorf("after a busy while: %d collections, GOGC %d", n, gogc())
	}
	w.goOn(garbageWhile, 0)
	if n := forcedCollections() - forced; n != 1 || gogc() != vast {
		t.Errorf("after a quiet while: %d collections, GOGC %d", n, gogc())
	}
	w.fit()
	if gogc() > gogcMost {
		t.Errorf("after the collection: GOGC %d", gogc())
	}
}

// What is free at the end of a while is not unused if it was needed in the middle.
func TestMemoryIsUnusedIfItIsFreeAllTheTime(t *testing.T) {
	for needed, collections := range map[bool]uint32{false: 1, true: 0} {
		w, forced := watch(t, 0, 4), forcedCollections()
		for range quietWhiles {
			for look := range garbageWhile / lookEvery {
				if w.now.free = 10 * garbageLeast; needed && look == 7 {
					w.now.free = 0
				}
				w.goOn(lookEvery, 0)
			}
		}
		if n := forcedCollections() - forced; n != collections {
			t.Errorf("needed in the middle: %v; given back %d times", needed, n)
		}
	}
}

// Half of a busy follower's garbage is of the bursts, and between them it looks quiet. It gave its memory back every 15 s, and
// fetched it again page by page.
func TestBusyFollowerKeepsItsMemory(t *testing.T) {
	const between, burst = 40 << 20, 1500 << 20
	w := watch(t, between, 4)
	w.now.free = 2 * garbageLeast
	for range 2 * quietWhiles {
		w.goOn(lookEvery, burst)
		if w.goOn(3*time.Second, between); w.quiet > 1 {
			t.Fatalf("it has been quiet for %d whiles, and gives back after %d", w.quiet, quietWhiles)
		}
	}
}

func gogc() uint64 {
	seen := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(seen)
	return seen[0].Value.Uint64()
}

func forcedCollections() uint32 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.NumForcedGC
}

// In containers of 128 MiB two nodes of three were killed under load, with nothing but garbage in them.
func TestGarbageGivesWayBeforeTheLimitOfAContainer(t *testing.T) {
	before := debug.SetMemoryLimit(math.MaxInt64)
	t.Cleanup(func() { debug.SetMemoryLimit(before) })
	for _, c := range []struct {
		what, operator string
		limit          memlimit.Provider
		want           int64
	}{
		{"no container", "", func() (uint64, error) { return 0, memlimit.ErrNoCgroup }, math.MaxInt64},
		{"a rule of the operator", "off", memlimit.Limit(10 << 30), math.MaxInt64},
		{"a limit", "", memlimit.Limit(10 << 30), 8 << 30},
	} {
		t.Setenv("GOMEMLIMIT", c.operator)
		roomWithinLimit(slog.New(slog.DiscardHandler), c.limit)
		if got := debug.SetMemoryLimit(-1); got != c.want {
			t.Errorf("%s: %d, want %d", c.what, got, c.want)
		}
	}
}
