package main

import (
	"log/slog"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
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

// heapOfLimit is the share of a node's memory that Go may take. The rest is for the program, for sockets, and for what is
// on its way to the disk.
const heapOfLimit = 0.8

// roomWithinLimit makes garbage give way before the limit of the node's container, service or machine is reached, unless the
// operator has set GOMEMLIMIT. The system would kill the node there, and the others with it, which have as much garbage.
func roomWithinLimit(log *slog.Logger, limit memlimit.Provider) {
	bytes, err := memlimit.Set(memlimit.WithProvider(limit), memlimit.WithRatio(heapOfLimit))
	if err != nil {
		log.Debug("no limit of memory is known", "error", err)
	} else if bytes < math.MaxInt64 {
		log.Info("memory is limited", "go_mib", bytes>>20)
	}
}

// watchedLeast is the least limit at which locks are refused for lack of memory. In less, what a busy node keeps of its log
// and its events can be most of it, whatever is held.
const watchedLeast = 200 << 20

// memoryInUse tells the share of what Go may take that it cannot collect; nil if it may take too little to judge by that.
func memoryInUse() func() float64 {
	limit := debug.SetMemoryLimit(-1)
	if limit < watchedLeast {
		return nil
	}
	return func() float64 { return float64(readMemory().lives) / float64(limit) }
}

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
func roomOnceReady(ready func() bool, operations func() uint64) {
	for began := time.Now(); !ready() && time.Since(began) < startMost; {
		time.Sleep(startMost / 1000)
	}
	roomForGarbage(garbageMost, garbageWhile, operations)
}

// roomForGarbage keeps that room, at most so many bytes and what is filled in such a while, unless the operator has a
// rule of his own. Operations counts those that the process has applied.
func roomForGarbage(most uint64, while time.Duration, operations func() uint64) {
	if os.Getenv("GOGC") != "" {
		return
	}
	runtime.GC() // for fit
	r := &room{most: most, while: while}
	see := func() sighting { return sighting{time.Now(), operations(), readMemory()} }
	r.looked = see()
	r.collected = r.looked
	r.begin(while, 0)
	afterEachCollection(r.fit)
	go func() {
		for {
			time.Sleep(lookEvery)
			r.look(see())
		}
	}()
}

// lookEvery is mostly less than a new load takes to fill what is left of the room of a quiet process.
const lookEvery = 100 * time.Millisecond

// memory is what a process has and needs, in bytes.
type memory struct {
	lives     uint64 // what a collection looks through
	stacks    uint64 // of that
	free      uint64 // of the heap, and not given back to the system
	allocated uint64 // since the start
	cycles    uint64 // not bytes: the collections that have ended
}

func readMemory() memory {
	seen := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/scan/globals:bytes"},
		{Name: "/memory/classes/heap/free:bytes"}, {Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/cycles/total:gc-cycles"},
	}
	metrics.Read(seen)
	of := func(i int) uint64 { return seen[i].Value.Uint64() }
	return memory{lives: of(0) + of(1) + of(2) + 1, stacks: of(1), free: of(3), allocated: of(4), cycles: of(5)}
}

// sighting is the memory at some time.
type sighting struct {
	at         time.Time
	operations uint64 // applied since the start
	memory
}

// A node that applies so many operations a second is busy, and may have plenty of garbage. What it allocates does not tell: a
// follower under load has hardly more than a leader whose ten thousand clients do nothing.
const (
	operationsBusy = 4000
	garbagePlenty  = 1 << 40
)

func isBusy(from, to sighting) bool {
	return float64(to.operations-from.operations) >= operationsBusy*to.at.Sub(from.at).Seconds()
}

// room is kept fit for what a process allocates.
type room struct {
	most  uint64
	while time.Duration

	mu        sync.Mutex
	percent   int      // GOGC; 0: not yet set
	looked    sighting // the last one
	collected sighting // the first one after the last collection
	quiet     int      // how often in a row giveBack has found too much

	// Of the present while:
	began    sighting
	length   time.Duration
	inAWhile uint64 // what is expected to be allocated in a whole one
	unused   uint64 // free at every look; what is free just after a collection may be filled before the next
}

// begin begins a while with the last look.
func (r *room) begin(length time.Duration, inAWhile uint64) {
	r.began, r.length, r.inAWhile, r.unused = r.looked, length, inAWhile, math.MaxUint64
}

// look gives more room as soon as it is needed: a collection holds up whoever allocates faster than it was planned for.
func (r *room) look(now sighting) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.cycles > r.looked.cycles {
		r.collected = now
	}
	lately, busy := r.pace(r.looked, now), isBusy(r.looked, now)
	r.looked, r.unused = now, min(r.unused, now.free)
	switch {
	case busy:
		r.begin(r.while, garbagePlenty)
		r.quiet = 0
	case lately > 4*max(r.inAWhile, garbageLeast): // less than that may be the chance of a short time
		r.begin(r.while/5, lately) // and so may more: that is seen soon
		r.quiet = 0                // no while counts such a burst, and a busy follower has half of its garbage in them
	case now.at.Sub(r.began.at) >= r.length:
		unused := r.unused
		r.begin(r.while, r.pace(r.began, now))
		r.giveBack(unused)
	}
	switch bytes, percent := r.wanted(now.memory); {
	case isFarBelow(r.percent, percent):
		r.set(percent)
	case 2*percent < r.percent && r.isOverdue(now, bytes):
		runtime.GC() // for fit: a process that has become quiet would be long in filling the room of a busy time
	}
}

// isOverdue tells whether there would have been a collection by now with a room of so many bytes. The time counts too,
// since a busy process has quiet seconds: a collection for each of them would come on top of those that Go makes.
func (r *room) isOverdue(now sighting, bytes uint64) bool {
	return now.allocated-r.collected.allocated > bytes && now.at.Sub(r.collected.at) >= r.while
}

// pace tells how much is allocated in a while if it goes on as it has between two sightings.
func (r *room) pace(from, to sighting) uint64 {
	return uint64(float64(to.allocated-from.allocated) * float64(r.while) / float64(to.at.Sub(from.at)))
}

// fit gives less room, and is for the time just after a collection. At any other the room might become less than the
// garbage that is there, and then Go lets nobody allocate until it has looked through all that lives.
func (r *room) fit() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, percent := r.wanted(readMemory()); r.percent == 0 || isFarBelow(percent, r.percent) {
		r.set(percent)
	}
}

// wanted gives the room that there should be, and the GOGC for it.
func (r *room) wanted(m memory) (bytes uint64, percent int) {
	bytes = garbageRoom(r.inAWhile, m.lives, m.stacks, r.most)
	return bytes, gogcFor(m.lives, bytes)
}

// set stops the world for a moment, so it is not for a small difference.
func (r *room) set(percent int) {
	r.percent = percent
	debug.SetGCPercent(percent)
}

func isFarBelow(a, b int) bool { return 4*a < 3*b }

// giveBack gives the free memory back to the system if a quiet process has left much of it unused, for some whiles in a
// row. Go itself keeps a tenth of the heap, and for half a minute or longer what a busy time has needed. Whatever stops
// the world has to wait for that, for a tenth of a second if it is much, and everybody with it: fit may not do so
// meanwhile, so the caller holds the lock, and nobody should be busy again.
func (r *room) giveBack(unused uint64) {
	if unused <= garbageLeast || r.inAWhile > max(unused, garbageBusy) {
		r.quiet = 0
		return
	}
	if r.quiet++; r.quiet == quietWhiles {
		r.quiet = 0
		debug.FreeOSMemory()
	}
}

const quietWhiles = 3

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
