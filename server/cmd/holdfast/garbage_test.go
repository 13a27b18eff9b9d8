package main

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"testing/synctest"
	"time"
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
		for look := range quietLooks {
			if forcedCollections() > before {
				t.Errorf("%s has given its memory back after %d looks", c.name, look)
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

// With less room than there is garbage, nobody could allocate for as long as a collection takes. So a node that has
// become quiet collects first, and has less room afterwards.
func TestRoomBecomesLessOnlyAfterACollection(t *testing.T) {
	const vast, garbage = 1_000_000, 4 * garbageLeast // a GOGC with which Go itself does not collect
	defer debug.SetGCPercent(debug.SetGCPercent(vast))
	runtime.GC()
	began, forced := readMemory().allocated, forcedCollections()
	r := &room{most: garbageMost, while: garbageWhile, percent: vast, collected: began, before: began}
	for range garbage >> 20 {
		runtime.KeepAlive(make([]byte, 1<<20))
	}
	r.review(0)
	if n := forcedCollections() - forced; n != 0 || gogc() != vast {
		t.Errorf("after a busy while: %d collections, GOGC %d", n, gogc())
	}
	r.review(0)
	if n := forcedCollections() - forced; n != 1 || gogc() != vast {
		t.Errorf("after a quiet while: %d collections, GOGC %d", n, gogc())
	}
	r.fit()
	if gogc() > gogcMost {
		t.Errorf("after the collection: GOGC %d", gogc())
	}
}

// What is free at the end of a while is not unused if it was needed in the middle.
func TestMemoryIsUnusedIfItIsFreeAllTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free, began := []uint64{30, 40, 10, 50, 60}, time.Now()
		unused := unusedFor(garbageWhile, func() (m memory) {
			m.free, free = free[0], free[1:]
			return m
		})
		if took := time.Since(began); unused != 10 || took != garbageWhile {
			t.Errorf("%d bytes were unused for %v", unused, took)
		}
	})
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
