package locktable

import (
	"math"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Step limits (HF-12.1).
//
// Apply counts its work in steps. A step is about one visit to a hold, a queue entry or an owner. With S for
// Tuning.Steps, a batch has these allowances:
//
//	work                               allowance   when it is spent
//	renewals that change a duration    S/4         they lose to an expiry in the same batch
//	timers and evictions               S/2         the rest fire in the next batch
//	backlog, grants to waiters,        S           the rest continues from the backlog
//	admissions and contention notices
//	the commands of one principal      S           its further commands are rejected with Throttled
//	the commands of all principals     2S          all further commands are
//
// An allowance is checked between units of work, so the last unit can overdraw it. A unit is linear in the
// size of one namespace's wait queue, which queue_limit.go bounds. The searches that are not linear run
// under trySearch, which interrupts them after S steps. Each has a cheap fallback.
//
// The counts decide what a batch does, so they are part of the semantics:
//
//   - They must be equal on all replicas, including one that was just restored from a snapshot. Counted work
//     may therefore depend on a cache only if that is reset between batches, and never on map order.
//   - Changing a count requires a new semantics version. TestStepCounts pins them.

// The costs of operations that take much longer than a visit.
const (
	commandSteps   = 8  // plus one for every 32 bytes
	eventSteps     = 8  // also covers the consumers of the event
	entitySteps    = 16 // changing and rehashing a record
	holdSteps      = 8  // creating or deleting a hold
	lockSteps      = 12 // creating or deleting a lock
	entrySteps     = 4  // inserting or removing a queue entry
	lookupSteps    = 2  // a hash table or a binary search
	reductionSteps = 16 // an owner, request or entry of a graph reduction
)

// meter counts steps. The methods do nothing on a nil meter, which is what views and Restore see.
type meter struct {
	steps int
	limit int // visit panics beyond this; math.MaxInt outside trySearch
}

// visit counts the steps of a loop that does not modify the table. It may interrupt a search.
func (m *meter) visit(steps int) {
	if m == nil {
		return
	}
	m.steps += steps
	if m.steps > m.limit {
		panic(searchInterrupted{})
	}
}

// add counts steps, and never interrupts a search.
func (m *meter) add(steps int) {
	if m != nil {
		m.steps += steps
	}
}

type searchInterrupted struct{}

// run calls f, and returns false if it was interrupted at the limit.
func (m *meter) run(limit int, f func()) (completed bool) {
	m.limit = limit
	defer func() {
		m.limit = math.MaxInt
		if completed {
			return
		}
		if p := recover(); p != (searchInterrupted{}) {
			panic(p)
		}
	}()
	f()
	return true
}

// allowances holds the steps that the current batch has left.
type allowances struct {
	limit        int            // Tuning.Steps
	backlog      int            // remaining; see backlogWork
	hasScanned   bool           // see serve
	expiryStart  int            // the step count at which evictions and timers began
	searchEnd    int            // the step count at which trySearch gives up
	descriptions int            // remaining; see describe
	commands     int            // used; each principal counts for at most limit
	byPrincipal  map[string]int // used, except by the current principal
	principal    string         // the sender of the last command
	used         int            // by that principal

	work, description meter
}

// startCounting resets the meter and the allowances at the start of a batch.
func (t *Table) startCounting() {
	limit, byPrincipal := t.tuning.Steps, t.allowed.byPrincipal
	if limit == 0 || t.isV0() {
		limit = math.MaxInt / 4
	}
	if len(byPrincipal) > 0 || byPrincipal == nil {
		byPrincipal = map[string]int{}
	}
	t.allowed = allowances{limit: limit, backlog: limit, descriptions: limit / 2, byPrincipal: byPrincipal, work: meter{limit: math.MaxInt}}
	t.meter = &t.allowed.work
}

// startSearch gives the searches that follow a new allowance.
func (t *Table) startSearch() { t.allowed.searchEnd = t.meter.steps + t.allowed.limit }

func (t *Table) hasSearchSteps() bool { return t.meter.steps <= t.allowed.searchEnd }

// trySearch calls f, and returns false if it had to be interrupted. f must leave the table consistent
// whenever it calls meter.visit, and must not call trySearch.
func (t *Table) trySearch(f func()) (completed bool) {
	if t.meter == nil {
		f()
		return true
	}
	return t.meter.run(t.allowed.searchEnd, f)
}

// minDescriptionSteps is what describe always allows. It suffices for the blockers of an ordinary request.
const minDescriptionSteps = 256

// describe calls f to compute a part of a result that the state does not depend on, and may interrupt it.
// Some replicas skip such work (Batch.SkipBlockers), so it has a meter of its own.
func (t *Table) describe(f func()) {
	a := &t.allowed
	start := a.description.steps
	t.meter = &a.description
	t.meter.run(start+max(a.descriptions, minDescriptionSteps), f)
	t.meter = &a.work
	a.descriptions -= a.description.steps - start
}

// mayCheckRenewals reports whether the batch may check new durations against the policy before its timers
// fire. This is its first work.
func (t *Table) mayCheckRenewals() bool { return t.meter.steps <= t.allowed.limit/4 }

// mayEvict reports whether the batch may discard another retained record. It leaves half of the allowance to
// the timers.
func (t *Table) mayEvict() bool { return t.meter.steps-t.allowed.expiryStart <= t.allowed.limit/4 }

// mayFireTimers reports whether the batch may expire another object. This follows the evictions.
func (t *Table) mayFireTimers() bool {
	// Each of these namespaces gets a deadlock search with an allowance of its own.
	const maxSuspectNamespaces = 2
	return t.meter.steps-t.allowed.expiryStart <= t.allowed.limit/2 &&
		(len(t.suspectNamespaces) < maxSuspectNamespaces || t.tuning.Steps == 0 || t.isV0())
}

func (t *Table) hasBacklogSteps() bool { return t.allowed.backlog > 0 }

// backlogWork calls f and deducts its steps from the backlog's allowance.
func (t *Table) backlogWork(f func()) {
	start, allowance := t.meter.steps, t.allowed.backlog
	f()
	t.allowed.backlog = allowance - (t.meter.steps - start) // f may have deducted some of them itself
}

// execute applies a command and charges its sender, unless that has used up its allowance.
func (t *Table) execute(c lockcmd.Command) {
	a := &t.allowed
	if principal, _ := c.Sender(); principal != a.principal {
		a.byPrincipal[a.principal] = a.used
		a.principal, a.used = principal, a.byPrincipal[principal]
	}
	if t.isThrottled() && t.mayThrottle(c) {
		t.reject(lockcmd.Throttled)
		return
	}
	start := t.meter.steps
	t.meter.add(commandSteps + c.Size()/32)
	t.startSearch()
	t.dispatch(c)
	used := min(a.used+t.meter.steps-start, a.limit)
	a.commands += used - a.used
	a.used = used
}

// isThrottled reports whether the sender of the current command has no steps left.
func (t *Table) isThrottled() bool {
	return t.allowed.used >= t.allowed.limit || t.allowed.commands >= 2*t.allowed.limit
}

// mayThrottle is false for a session's renewal, and for the commands that can end a flood of requests.
func (t *Table) mayThrottle(c lockcmd.Command) bool {
	switch c.(type) { //nolint:gochecksumtype // the other commands are renewals, or need an administrator or a node
	case *lockcmd.OpenSession, *lockcmd.CloseSession, *lockcmd.Acquire, *lockcmd.Release, *lockcmd.Convert, *lockcmd.Renew, *lockcmd.Cancel:
		return true
	case *lockcmd.RequestRelease, *lockcmd.ClearTombstone, *lockcmd.Freeze, *lockcmd.Thaw, *lockcmd.RevokeGrant, *lockcmd.RevokeSession:
		principal, groups := c.Sender()
		return principal == "" || !t.accessOf(principal, groups).AllowsCluster(policy.Admin)
	}
	return false
}
