package locktable

import (
	"math"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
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
// size of one namespace's wait queue, which state/request.go bounds. The searches that are not linear run
// under TrySearch, which interrupts them after S steps. Each has a cheap fallback.
//
// The counts decide what a batch does, so they are part of the semantics:
//
//   - They must be equal on all replicas, including one that was just restored from a snapshot. Counted work
//     may therefore depend on a cache only if that is reset between batches, and never on map order.
//   - Changing a count requires a new semantics version. locktable_test.TestStepCounts pins them.

// allowances holds the steps that the current batch has left.
type allowances struct {
	limit        int            // Tuning.Steps
	backlog      int            // remaining; see backlogWork
	hasScanned   bool           // see serve
	expiryStart  int            // the step count at which evictions and timers began
	descriptions int            // remaining; see describe
	commands     int            // used; each principal counts for at most limit
	byPrincipal  map[string]int // used, except by the current principal
	principal    string         // the sender of the last command
	used         int            // by that principal

	work, description state.Meter
}

// startCounting resets the meter and the allowances at the start of a batch.
func (t *engine) startCounting() {
	limit, byPrincipal := t.state.Tuning.Steps, t.allowed.byPrincipal
	if limit == 0 || t.state.IsV0() {
		limit = math.MaxInt / 4
	}
	if len(byPrincipal) > 0 || byPrincipal == nil {
		byPrincipal = map[string]int{}
	}
	t.allowed = allowances{limit: limit, backlog: limit, descriptions: limit / 2, byPrincipal: byPrincipal, work: state.Meter{Limit: math.MaxInt}}
	t.state.Meter, t.state.SearchEnd = &t.allowed.work, 0
}

// startSearch gives the searches that follow a new allowance.
func (t *engine) startSearch() { t.state.SearchEnd = t.state.Meter.Steps + t.allowed.limit }

// minDescriptionSteps is what describe always allows. It suffices for the blockers of an ordinary request.
const minDescriptionSteps = 256

// describe calls f to compute a part of a result that the state does not depend on, and may interrupt it.
// Some replicas skip such work (Batch.SkipBlockers), so it has a meter of its own.
func (t *engine) describe(f func()) {
	a := &t.allowed
	start := a.description.Steps
	t.state.Meter = &a.description
	t.state.Meter.Run(start+max(a.descriptions, minDescriptionSteps), f)
	t.state.Meter = &a.work
	a.descriptions -= a.description.Steps - start
}

// mayCheckRenewals reports whether the batch may check new durations against the policy before its timers
// fire. This is its first work.
func (t *engine) mayCheckRenewals() bool { return t.state.Meter.Steps <= t.allowed.limit/4 }

// mayEvict reports whether the batch may discard another retained record. It leaves half of the allowance to
// the timers.
func (t *engine) mayEvict() bool {
	return t.state.Meter.Steps-t.allowed.expiryStart <= t.allowed.limit/4
}

// mayFireTimers reports whether the batch may expire another object. This follows the evictions.
func (t *engine) mayFireTimers() bool {
	// Each of these namespaces gets a deadlock search with an allowance of its own.
	const maxSuspectNamespaces = 2
	return t.state.Meter.Steps-t.allowed.expiryStart <= t.allowed.limit/2 &&
		(len(t.state.SuspectNamespaces) < maxSuspectNamespaces || t.state.Tuning.Steps == 0 || t.state.IsV0())
}

func (t *engine) hasBacklogSteps() bool { return t.allowed.backlog > 0 }

// backlogWork calls f and deducts its steps from the backlog's allowance.
func (t *engine) backlogWork(f func()) {
	start, allowance := t.state.Meter.Steps, t.allowed.backlog
	f()
	t.allowed.backlog = allowance - (t.state.Meter.Steps - start) // f may have deducted some of them itself
}

// execute applies a command and charges its sender, unless that has used up its allowance.
func (t *engine) execute(c lockcmd.Command) {
	a := &t.allowed
	if principal, _ := c.Sender(); principal != a.principal {
		a.byPrincipal[a.principal] = a.used
		a.principal, a.used = principal, a.byPrincipal[principal]
	}
	if t.isThrottled() && t.mayThrottle(c) {
		t.reject(lockcmd.Throttled)
		return
	}
	start := t.state.Meter.Steps
	t.state.Meter.Add(state.CommandSteps + c.Size()/32)
	t.startSearch()
	t.dispatch(c)
	used := min(a.used+t.state.Meter.Steps-start, a.limit)
	a.commands += used - a.used
	a.used = used
}

// isThrottled reports whether the sender of the current command has no steps left.
func (t *engine) isThrottled() bool {
	return t.allowed.used >= t.allowed.limit || t.allowed.commands >= 2*t.allowed.limit
}

// mayThrottle is false for a session's renewal, and for the commands that can end a flood of requests.
func (t *engine) mayThrottle(c lockcmd.Command) bool {
	switch c.(type) { //nolint:gochecksumtype // the other commands are renewals, or need an administrator or a node
	case *lockcmd.OpenSession, *lockcmd.CloseSession, *lockcmd.Acquire, *lockcmd.Release, *lockcmd.Convert, *lockcmd.Renew, *lockcmd.Cancel:
		return true
	case *lockcmd.RequestRelease, *lockcmd.ClearTombstone, *lockcmd.Freeze, *lockcmd.Thaw, *lockcmd.RevokeGrant, *lockcmd.RevokeSession:
		principal, groups := c.Sender()
		return principal == "" || !t.state.AccessOf(principal, groups).AllowsCluster(policy.Admin)
	}
	return false
}
