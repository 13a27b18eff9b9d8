package main

import (
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

// How many bytes of garbage a node, or `bench`, lets come together before it collects them. What lives is small,
// or has no pointers to follow: by the usual rule, twice what lives, an idle node that is suddenly asked a lot
// would collect dozens of times a second, and one that holds a million locks would take twice the memory that it
// needs. But each collection looks through the stacks of all goroutines, and thousands of connections have many:
// the more there are, the more garbage is worth one; and it looks through what lives. A node that is asked little
// needs no more room than it fills in a while, and gives the rest back to the system.
const (
	garbageLeast    = 16 << 20
	garbageBusy     = 96 << 20  // where there are few stacks
	garbageMost     = 512 << 20 // in a node
	garbageInBench  = 2 << 30   // in `bench`: what it collects takes the processors from the nodes that it measures
	garbageOfStacks = 8         // times what is in use of all stacks
	garbageOfLife   = 0.4       // times what lives
	garbageWhile    = 5 * time.Second
	whileInBench    = time.Minute // its memory is not measured, and a collection among a million handles takes a second
)

// garbageRoom is for a process that allocates so many bytes in a while.
func garbageRoom(inAWhile, lives, stacks, most uint64) uint64 {
	busy := max(min(max(garbageOfStacks*stacks, garbageBusy), most), uint64(garbageOfLife*float64(lives)))
	return min(max(inAWhile, garbageLeast), busy)
}

// The least and the most GOGC by which that is brought about.
const (
	gogcLeast = 3
	gogcMost  = 1600
)

// gogcStart is for a node that reads its state: what lives there only grows, and to look through it each time that
// the usual room is full takes a seventh of the time.
const gogcStart = 200

// roomForStart leaves more room for a while, unless the operator has a rule of his own.
func roomForStart() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gogcStart)
	}
}

// startMost is how long a node may take for its start, as far as the room for garbage goes.
const startMost = time.Minute

// roomOnceReady leaves more room until the node serves, and then as much as a node should have.
func roomOnceReady(ready func() bool) {
	for began := time.Now(); !ready() && time.Since(began) < startMost; {
		time.Sleep(startMost / 1000)
	}
	roomForGarbage(garbageMost, garbageWhile)
}

// roomForGarbage keeps that room, at most so many bytes and what is filled in such a while, unless the operator has a
// rule of his own.
func roomForGarbage(most uint64, while time.Duration) {
	if os.Getenv("GOGC") != "" {
		return
	}
	runtime.GC() // for fit
	r := &room{most: most, while: while, looked: time.Now()}
	afterEachCollection(r.fit)
	go func() {
		for {
			r.review(unusedFor(while, readMemory))
		}
	}()
}

// unusedFor waits for a while, and tells how many bytes have been free all the time. What is free just after a
// collection says little: it may be filled again before the next one.
func unusedFor(while time.Duration, read func() memory) uint64 {
	const looks = 5
	least := uint64(math.MaxUint64)
	for range looks {
		time.Sleep(while / looks)
		least = min(least, read().free)
	}
	return least
}

// memory is what a process has and needs, in bytes.
type memory struct {
	lives     uint64 // what a collection looks through
	stacks    uint64 // of that
	free      uint64 // of the heap, and not given back to the system
	allocated uint64 // since the start
}

func readMemory() memory {
	seen := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/scan/globals:bytes"},
		{Name: "/memory/classes/heap/free:bytes"}, {Name: "/gc/heap/allocs:bytes"},
	}
	metrics.Read(seen)
	of := func(i int) uint64 { return seen[i].Value.Uint64() }
	return memory{lives: of(0) + of(1) + of(2) + 1, stacks: of(1), free: of(3), allocated: of(4)}
}

// room is kept fit for what a process allocates.
type room struct {
	most  uint64
	while time.Duration

	mu        sync.Mutex
	percent   int
	inAWhile  uint64    // allocated in the last whole one
	looked    time.Time // by fit or review
	allocated uint64    // until then
	collected uint64    // allocated until the last collection
	before    uint64    // allocated until the last review
	quiet     int       // how often in a row giveBack has found too much
}

// fit is for the time just after a collection. At any other the room might become less than the garbage that is there,
// and then Go lets nobody allocate until it has looked through all that lives.
func (r *room) fit() {
	r.mu.Lock()
	defer r.mu.Unlock()
	m, now := readMemory(), time.Now()
	lately := float64(m.allocated-r.allocated) * float64(r.while) / float64(max(now.Sub(r.looked), r.while/20))
	r.looked, r.allocated, r.collected = now, m.allocated, m.allocated
	inAWhile := r.inAWhile
	if uint64(lately) > 4*inAWhile { // less than that may be the chance of a short time
		inAWhile = uint64(lately)
	}
	want := gogcFor(m.lives, garbageRoom(inAWhile, m.lives, m.stacks, r.most))
	if isFarBelow(want, r.percent) || isFarBelow(r.percent, want) { // to set it stops the world for a moment
		r.percent = want
		debug.SetGCPercent(want)
	}
}

func isFarBelow[N int | uint64](a, b N) bool { return 4*a < 3*b }

// review is for the end of each while. A process that has become quiet would be long in filling the room of a busy
// time: it collects without that, beside whatever else runs.
func (r *room) review(unused uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m := readMemory()
	r.inAWhile = m.allocated - r.before
	r.looked, r.allocated, r.before = time.Now(), m.allocated, m.allocated
	if isFarBelow(garbageRoom(r.inAWhile, m.lives, m.stacks, r.most), m.allocated-r.collected) {
		runtime.GC()
	}
	r.giveBack(unused)
}

// giveBack gives the free memory back to the system if a quiet process has left much of it unused, for some whiles in a
// row. Go itself keeps a tenth of the heap, and for half a minute or longer what a busy time has needed. Whatever stops
// the world has to wait for that, for a tenth of a second if it is much, and everybody with it: fit may not do so
// meanwhile, so the caller holds the lock, and nobody should be busy again.
func (r *room) giveBack(unused uint64) {
	if unused <= garbageLeast || r.inAWhile > max(unused, garbageBusy) {
		r.quiet = 0
		return
	}
	if r.quiet++; r.quiet == quietLooks {
		r.quiet = 0
		debug.FreeOSMemory()
	}
}

const quietLooks = 3

// gogcFor gives the GOGC that leaves room for garbage beside what lives.
func gogcFor(lives, room uint64) int {
	return int(min(max(room*100/lives, gogcLeast), gogcMost))
}

// afterEachCollection calls f now and after each collection, one call at a time.
func afterEachCollection(f func()) {
	f()
	mark := new([2]*int) // not so small that it shares its memory
	runtime.AddCleanup(mark, afterEachCollection, f)
}
