package locktable_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// A workload is a compact description of thousands of commands, which a search can mutate.
type workload []burst

// burst is a series of similar commands. They are sent in batches of the proposer's maximum size.
type burst struct {
	Op       burstOp
	Count    int
	Target   int // the earlier burst whose grants are converted, released or listed as parents
	Session  int
	Sessions int // the commands rotate over this many sessions

	Owner     string // bursts with the same prefix have the same owners
	PerOwner  int    // consecutive commands that share an owner; 0 means all
	Root      string
	PerName   int // consecutive commands that share their names; 0 means all
	Shift     int // added to the number of the name
	Claims    int // names below the root; 0 claims the root itself
	Depth     int // extra segments of each name
	Mode      lockcmd.Mode
	Alternate lockcmd.Mode // if set, the mode of every other command
	Permits   uint32
	Priority  int32 // 1 to 100, or -1 for one that rises and wraps around
	Wait      lockcmd.Millis
	Parents   int  // listed from the target's grants
	Spread    bool // each command lists other parents
	Enclosing bool // they are listed as enclosing grants instead
	Action    lockcmd.DeadlockAction
	Declared  string // if set, each owner has a declaration of its claims and of this root
	Options   lockcmd.GrantOptions
}

type burstOp uint8

const (
	opAcquire burstOp = iota
	opConvert
	opRelease
	opCancel
	opClose
	opFreeze
	opThaw
	opAdvance // by Wait
)

// The sessions of a workload belong to two principals in two namespaces, in blocks of sessionBlock.
const (
	sessionBlock     = 4
	workloadSessions = 4 * sessionBlock
)

func principalOf(s lockcmd.SessionID) string {
	return []string{"token:a", "token:b"}[(s-1)/sessionBlock%2]
}

func namespaceOf(s lockcmd.SessionID) string { return []string{"one", "two"}[(s-1)/(2*sessionBlock)] }

// runner applies a workload to a table.
type runner struct {
	locktable.Table
	index    uint64
	time     lockcmd.Millis
	requests uint64
	sent     [][]*lockcmd.Acquire // by burst
	granted  map[uint64]lockcmd.GrantID

	maxTotal int                                 // the run ends after this many steps; 0 means never
	total    int                                 // steps so far
	worst    int                                 // steps of the most expensive batch
	apply    func(lockcmd.Batch) lockcmd.Effects // defaults to Table.Apply
}

func newRunner(tuning lockcmd.Tuning) *runner {
	r := &runner{Table: locktable.NewWithTuning(tuning), granted: map[uint64]lockcmd.GrantID{}}
	r.apply = r.Apply
	rules := []policy.Rule{{Actions: []string{"lock"}, Namespace: policy.Wildcard}}
	r.batch(&lockcmd.SetPolicy{Policy: policy.Document{Roles: []policy.Role{{Name: "all", Subjects: []string{"token:a", "token:b"}, Rules: rules}}}})
	for s := lockcmd.SessionID(1); s <= workloadSessions; s++ {
		if result := r.batch(&lockcmd.OpenSession{Principal: principalOf(s), Namespace: namespaceOf(s), TTL: tabletest.Day}).Results[0]; result.Session != s {
			panic(fmt.Sprintf("cannot open session %d: %+v", s, result))
		}
	}
	return r
}

func (r *runner) batch(commands ...lockcmd.Command) lockcmd.Effects {
	r.index++
	effects := r.apply(lockcmd.Batch{Index: r.index, Stamp: r.time, Version: 1, Commands: commands})
	r.total, r.worst = r.total+effects.Steps, max(r.worst, effects.Steps)
	for _, e := range effects.Events {
		if e.Kind == lockcmd.EventGranted || e.Outcome == lockcmd.Granted {
			r.granted[e.Request] = e.Grant.ID
		}
	}
	return effects
}

func (r *runner) isSpent() bool { return r.maxTotal > 0 && r.total > r.maxTotal }

// send applies commands in full batches, and resends those that are throttled. It leaves the backlog.
func (r *runner) send(commands []lockcmd.Command) {
	const maxCommands, maxBytes = 4096, 256 << 10
	for len(commands) > 0 && !r.isSpent() {
		n, size := 1, commands[0].Size()
		for ; n < min(len(commands), maxCommands) && size+commands[n].Size() <= maxBytes; n++ {
			size += commands[n].Size()
		}
		for i, result := range r.batch(commands[:n]...).Results {
			if result.Rejection == lockcmd.Throttled {
				n = i
				break
			}
		}
		commands = commands[n:]
	}
}

// drain applies empty batches until the backlog is empty, and returns their number.
func (r *runner) drain() (batches int) {
	for batches = 1; r.batch().Backlog && !r.isSpent(); batches++ {
	}
	return batches
}

func (r *runner) run(w workload) {
	for _, b := range w {
		r.send(r.commands(b))
	}
	r.drain()
}

func (r *runner) caller(s lockcmd.SessionID) lockcmd.Caller {
	r.requests++
	return lockcmd.Caller{Principal: principalOf(s), Session: s, Request: r.requests}
}

func (r *runner) commands(b burst) (commands []lockcmd.Command) {
	var target, sent []*lockcmd.Acquire
	if len(r.sent) > 0 {
		target = r.sent[b.Target%len(r.sent)]
	}
	s := lockcmd.SessionID(1 + b.Session%workloadSessions)
	b.Root, b.Mode = cmp.Or(b.Root, "x"), cmp.Or(b.Mode, lockcmd.X)
	switch b.Op {
	case opAcquire:
		for i := range b.Count {
			if c := r.acquire(b, i, target); lockcmd.RequestSize(c.Claims, c.Listed()) <= lockcmd.MaxRequestSize {
				commands, sent = append(commands, c), append(sent, c)
			}
		}
	case opConvert, opRelease, opCancel:
		for _, c := range target[:min(b.Count, len(target))] {
			commands = append(commands, r.change(b, c))
		}
	case opClose:
		for i := range max(1, b.Sessions) {
			id := lockcmd.SessionID(1 + (b.Session+i)%workloadSessions)
			commands = append(commands, &lockcmd.CloseSession{Principal: principalOf(id), Session: id, Abandon: true})
		}
	case opFreeze, opThaw:
		for i := range min(b.Count, lockcmd.MaxFreezesPerNamespace) {
			prefix := b.Root + strings.Repeat(fmt.Sprint("/", i), min(i, 1))
			if b.Op == opFreeze {
				commands = append(commands, &lockcmd.Freeze{Namespace: namespaceOf(s), Prefix: prefix})
			} else {
				commands = append(commands, &lockcmd.Thaw{Namespace: namespaceOf(s), Prefix: prefix})
			}
		}
	case opAdvance:
		r.time += min(b.Wait, 10_000)
		r.batch()
	}
	r.sent = append(r.sent, sent)
	return commands
}

func (r *runner) change(b burst, c *lockcmd.Acquire) lockcmd.Command {
	caller, grant := r.caller(c.Session), r.granted[c.Request]
	switch b.Op {
	case opConvert:
		return &lockcmd.Convert{Caller: caller, Grant: grant, Name: c.Claims[0].Name, Mode: b.Mode, WaitLimit: b.Wait, OnDeadlock: b.Action}
	case opRelease:
		return &lockcmd.Release{Caller: caller, Grant: grant}
	default:
		return &lockcmd.Cancel{Caller: c.Caller}
	}
}

// group numbers the runs of the given length. A length of 0 makes one run.
func group(i, length int) int {
	if length == 0 {
		return 0
	}
	return i / length
}

func (r *runner) acquire(b burst, i int, target []*lockcmd.Acquire) *lockcmd.Acquire {
	owner := group(i, b.PerOwner)
	c := &lockcmd.Acquire{
		Caller: r.caller(lockcmd.SessionID(1 + (b.Session+owner%max(1, b.Sessions))%workloadSessions)), GrantOptions: b.Options,
		Owner: fmt.Sprint(b.Owner, owner), WaitLimit: b.Wait, Priority: b.Priority, OnDeadlock: b.Action,
	}
	if b.Priority < 0 {
		c.Priority = int32(i%201 - 100)
	}
	claim := lockcmd.Claim{Name: b.Root, Mode: b.Mode}
	if b.Alternate != lockcmd.None && i%2 == 1 {
		claim.Mode = b.Alternate
	}
	if b.Permits > 0 {
		claim.Mode, claim.Permits, claim.Take = lockcmd.IX, b.Permits, 1
	}
	for k := range max(1, b.Claims) {
		if b.Claims > 0 {
			claim.Name = fmt.Sprint(b.Root, "/", b.Shift+group(i, b.PerName)+k, strings.Repeat("/a", b.Depth))
		}
		c.Claims = append(c.Claims, claim)
	}
	for k := range min(b.Parents, len(target)) {
		if b.Spread {
			k = (k + i) % len(target)
		}
		c.Parents = append(c.Parents, lockcmd.GrantRef{Grant: r.granted[target[k].Request], Session: target[k].Session})
	}
	if b.Enclosing {
		c.Parents, c.Enclosing = nil, c.Parents
	}
	if b.Declared != "" {
		d := &lockcmd.Declaration{ID: c.Owner, Claims: c.Claims}
		if b.Declared != b.Root {
			d.Claims = append([]lockcmd.Claim{{Name: b.Declared, Mode: lockcmd.X}}, c.Claims...)
		}
		if d.Names() <= lockcmd.MaxDeclaredNames {
			c.Declaration = d
		}
	}
	return c
}

func oneOf[T any](rng *rand.Rand, values ...T) T { return values[rng.IntN(len(values))] }

// burstMutations each redraw one aspect of a burst. maxCount is the largest number of commands.
var burstMutations = []func(b *burst, rng *rand.Rand, maxCount int){
	func(b *burst, rng *rand.Rand, _ int) {
		b.Op = oneOf(rng, opAcquire, opAcquire, burstOp(rng.IntN(int(opAdvance)+1)))
	},
	func(b *burst, rng *rand.Rand, maxCount int) {
		b.Count = max(1, maxCount>>oneOf(rng, 0, 1, 2, 4, 6, 20))
	},
	func(b *burst, rng *rand.Rand, _ int) { b.Target = rng.IntN(8) },
	func(b *burst, rng *rand.Rand, _ int) {
		b.Session, b.Sessions = oneOf(rng, 0, 0, 1, rng.IntN(workloadSessions)), oneOf(rng, 1, 1, sessionBlock, workloadSessions)
	},
	func(b *burst, rng *rand.Rand, _ int) {
		b.Owner, b.PerOwner = oneOf(rng, "p", "q", "r"), oneOf(rng, 0, 1, 1, 2, 16)
	},
	func(b *burst, rng *rand.Rand, _ int) { b.Root = oneOf(rng, "x", "x", "y") },
	func(b *burst, rng *rand.Rand, _ int) {
		b.PerName, b.Shift = oneOf(rng, 0, 1, 1, 2, 16), oneOf(rng, 0, 0, 1)
	},
	func(b *burst, rng *rand.Rand, _ int) { b.Claims = oneOf(rng, 0, 0, 1, 1, 1, 2, 8, 64) },
	func(b *burst, rng *rand.Rand, _ int) { b.Depth = oneOf(rng, 0, 0, 0, 0, 3, 30) },
	func(b *burst, rng *rand.Rand, _ int) {
		b.Mode, b.Alternate = oneOf(rng, lockcmd.X, lockcmd.X, lockcmd.S, lockcmd.S, lockcmd.IS, lockcmd.IX, lockcmd.SIX), oneOf(rng, lockcmd.None, lockcmd.None, lockcmd.None, lockcmd.S, lockcmd.X)
	},
	func(b *burst, rng *rand.Rand, _ int) { b.Permits = oneOf[uint32](rng, 0, 0, 0, 0, 2, 64) },
	func(b *burst, rng *rand.Rand, _ int) { b.Priority = oneOf[int32](rng, 0, 0, 1, -1) },
	func(b *burst, rng *rand.Rand, _ int) {
		b.Wait = oneOf[lockcmd.Millis](rng, tabletest.Day, tabletest.Day, tabletest.Day, 5000, 0)
	},
	func(b *burst, rng *rand.Rand, _ int) {
		b.Parents, b.Spread, b.Enclosing = oneOf(rng, 0, 0, 0, 1, 1, 4, 32, 256), rng.IntN(2) == 0, rng.IntN(2) == 0
	},
	func(b *burst, rng *rand.Rand, _ int) { b.Action = oneOf(rng, lockcmd.AbortWait, lockcmd.ReleaseOwner) },
	func(b *burst, rng *rand.Rand, _ int) { b.Declared = oneOf(rng, "", "", "", "", "", "x", "y") },
	func(b *burst, rng *rand.Rand, _ int) {
		b.Options = oneOf(rng, lockcmd.GrantOptions{}, lockcmd.GrantOptions{}, lockcmd.GrantOptions{NotifyContention: true}, lockcmd.GrantOptions{Lease: 5000, LockDelay: 5000})
	},
}

func randomBurst(rng *rand.Rand, maxCount int) (b burst) {
	for _, mutate := range burstMutations {
		mutate(&b, rng, maxCount)
	}
	return b
}

// mutated returns a copy with a burst inserted, removed or changed.
func (w workload) mutated(rng *rand.Rand, maxCount int) workload {
	const maxBursts = 8
	w, at := append(workload(nil), w...), rng.IntN(len(w))
	switch choice := rng.IntN(6); {
	case choice == 0 && len(w) < maxBursts:
		return append(w[:at+1:at+1], append(workload{randomBurst(rng, maxCount)}, w[at+1:]...)...)
	case choice == 1 && len(w) > 2:
		return append(w[:at], w[at+1:]...)
	}
	for range 1 + rng.IntN(3) {
		oneOf(rng, burstMutations...)(&w[at], rng, maxCount)
	}
	return w
}

// expensiveWorkloads returns the known ways to make a batch expensive. n is the number of simple waiters that
// one principal may have.
func expensiveWorkloads(n int) map[string]workload {
	holder := burst{Count: 1, Owner: "h", Root: "x", Mode: lockcmd.X}
	waiters := burst{Count: n, Owner: "w", PerOwner: 1, Root: "x", Mode: lockcmd.X, Wait: tabletest.Day}
	rows := burst{Count: n, Owner: "w", PerOwner: 1, Root: "y", PerName: 1, Claims: 1, Mode: lockcmd.X}
	table := burst{Count: 1, Owner: "h", Root: "y", Mode: lockcmd.X, Wait: tabletest.Day, Priority: 1}
	deep := burst{Count: 32, Owner: "p", PerOwner: 1, Root: "y", Claims: 64, Depth: 30, Mode: lockcmd.S}
	flat := burst{Count: 1, Owner: "h", Root: "x", Claims: 64, Mode: lockcmd.X}
	with := func(b burst, change func(*burst)) burst {
		change(&b)
		return b
	}
	most := func(b *burst) { b.Count = n - 4 }
	return map[string]workload{
		"nested try-acquires behind waiters": {
			deep, flat, {Count: 1, Owner: "v", Root: "y", Claims: 1, Depth: 30, Mode: lockcmd.X, Wait: tabletest.Day},
			with(flat, func(b *burst) { b.Count, b.Owner, b.PerOwner, b.Wait = n/32, "w", 1, tabletest.Day }),
			with(flat, func(b *burst) { b.Count, b.Owner, b.Parents = 64, "t", 32 }),
		},
		"enclosed waiters at a thaw": {
			with(rows, func(b *burst) { b.Count = 256 }), holder, {Op: opFreeze, Count: 1, Root: "x"},
			with(waiters, func(b *burst) { b.Count, b.Parents, b.Enclosing = n/64, 256, true }), {Op: opThaw, Count: 1, Root: "x"},
		},
		"priorities in a long queue": {
			holder, with(waiters, func(b *burst) { b.Count = n * 9 / 10 }),
			with(waiters, func(b *burst) { b.Count, b.Owner, b.Priority = min(n/10, 400), "p", -1 }),
		},
		"try-acquires in a long queue": {
			holder, waiters, {Count: 400, Owner: "t", PerOwner: 1, Root: "x", Mode: lockcmd.X, Priority: -1},
		},
		"session with a long queue ends": {holder, waiters, {Op: opClose}},
		"wait limits expire together":    {holder, with(waiters, func(b *burst) { b.Wait = 5000 }), {Op: opAdvance, Wait: 5000}},
		"leases expire together": {
			with(rows, func(b *burst) {
				b.Count, b.Sessions, b.Options = 2*n, sessionBlock, lockcmd.GrantOptions{Lease: 5000, LockDelay: 5000}
			}),
			{Op: opAdvance, Wait: 5000},
		},
		"large grants are released": {with(deep, func(b *burst) { b.Count = n / 256 }), {Op: opRelease, Count: n}},
		"freezes and thaws": {
			holder, with(waiters, func(b *burst) { b.Claims, b.PerName = 1, 1 }),
			{Op: opFreeze, Count: 100, Root: "x"}, {Op: opRelease, Count: 1}, {Op: opThaw, Count: 100, Root: "x"},
		},
		"contention notices": {with(rows, func(b *burst) { b.Options.NotifyContention = true }), table},
		"many victims":       {holder, rows, with(waiters, most), table},
		"victim with many grants": {
			holder, with(rows, func(b *burst) { b.PerOwner = 0 }), with(table, func(b *burst) { b.Priority = 2 }),
			with(waiters, func(b *burst) { b.Count, b.Action = 1, lockcmd.ReleaseOwner }),
		},
		"owners with many waits": {
			holder, with(table, func(b *burst) { b.Owner = "g" }), with(waiters, func(b *burst) { b.Count, b.PerOwner = n-4, n/2 }),
			{Count: 1, Owner: "w", Root: "y", Mode: lockcmd.X, Wait: tabletest.Day}, with(waiters, func(b *burst) { b.Count, b.Owner = 1, "g" }),
		},
		"semaphore victims at a thaw": {
			with(waiters, func(b *burst) { b.Permits = uint32(n) }), {Op: opFreeze, Count: 1, Root: "x"},
			with(waiters, func(b *burst) { b.Permits = uint32(n) }), {Op: opThaw, Count: 1, Root: "x"},
		},
		"declared jobs": {
			{Count: 256, Owner: "j", PerOwner: 1, Root: "x", PerName: 1, Claims: 62, Permits: 32, Declared: "x", Wait: tabletest.Day},
			{Count: 256, Owner: "j", PerOwner: 1, Root: "x", PerName: 1, Claims: 62, Permits: 32, Declared: "x", Wait: tabletest.Day, Session: sessionBlock},
			{Op: opRelease, Count: 256}, {Op: opClose},
		},
	}
}

func simpleWaiters(tuning lockcmd.Tuning) int { return tuning.QueueSize / (state.WaiterBaseSize + 1) }

// scaled returns the default tuning with the step allowance and the queue size divided by n.
func scaled(n int) lockcmd.Tuning {
	tuning := lockcmd.DefaultTuning
	tuning.Steps, tuning.QueueSize = tuning.Steps/n, tuning.QueueSize/n
	return tuning
}
