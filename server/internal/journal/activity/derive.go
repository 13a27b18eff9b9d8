package activity

import (
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Actions that both commands and events produce.
const (
	actionAcquire = "lock.acquire"
	actionConvert = "lock.convert"
	actionRelease = "lock.release"
)

// maxCycleSteps bounds the size of a deadlock record.
const maxCycleSteps = 64

// Deriver turns applied entries into records. It must see every entry in order, from one goroutine.
//
// Changes to locks are derived from events, which occur exactly once however often a client
// retries. Commands contribute what has no event: failures and administrative actions.
type Deriver struct {
	policy *policy.Policy // in effect at the current command

	// State of the current entry.
	time    time.Time
	index   uint64
	records []Record
	locks   []Lock // backs Record.Locks
}

// NewDeriver returns a Deriver for the start of the log.
func NewDeriver() *Deriver { return &Deriver{policy: &policy.Policy{}} }

// Restore continues after a snapshot that contains the given policy.
func (d *Deriver) Restore(p *policy.Policy) { d.policy = p }

// Derive returns the records of an entry that the leader appended at the given time. They are valid
// until the next entry is applied.
func (d *Deriver) Derive(appended time.Time, commands []lockcmd.Command, effects *lockcmd.Effects) []Record {
	d.time, d.index = appended.Truncate(time.Microsecond), effects.Index
	d.records, d.locks = d.records[:0], d.locks[:0]
	events := effects.Events
	for i, c := range commands {
		// Events come first, because the expiries that precede the first command share its offset.
		n := 0
		for ; n < len(events) && int(events[n].At.Offset) == i; n++ {
			d.event(&events[n])
		}
		// A replayed result already has a record, and a throttled command was not executed.
		if result := &effects.Results[i]; result.First == 0 && result.Rejection != lockcmd.Throttled {
			d.command(c, result, events[:n])
		}
		events = events[n:]
	}
	for i := range events {
		d.event(&events[i])
	}
	return d.records
}

// add starts a record. The pointer is valid until the next call.
func (d *Deriver) add(category Category, principal, namespace string) *Record {
	d.records = append(d.records, Record{
		Category: category, Time: d.time, Index: d.index, Ordinal: uint32(len(d.records) + 1),
		Principal: principal, Namespace: namespace,
	})
	return &d.records[len(d.records)-1]
}

func (d *Deriver) selects(namespace string, claims []lockcmd.Claim) bool {
	for _, c := range claims {
		if d.policy.Audited(namespace, c.Name) {
			return true
		}
	}
	return len(claims) == 0 && d.policy.Audited(namespace, "")
}

func (d *Deriver) toLocks(claims ...lockcmd.Claim) []Lock {
	start := len(d.locks)
	for _, c := range claims {
		d.locks = append(d.locks, Lock{c.Name, c.Mode.String(), c.Take, c.Slots.List()})
	}
	return d.locks[start:]
}

func (d *Deriver) event(e *lockcmd.Event) {
	if e.Kind == lockcmd.EventDeadlock {
		d.deadlock(e)
		return
	}
	// Upgrading any claim of a grant changes the fencing token of all of them.
	if d.selects(e.Namespace, e.Claims) || len(e.Grant.Claims) > 1 && d.selects(e.Namespace, e.Grant.Claims) {
		d.describeEvent(Locks, e)
	}
	if e.Outcome == lockcmd.Revoked && e.Ended == lockcmd.NotEnded && !lockcmd.IsFailure(e.Outcome, e.Cause) { // access was withdrawn (HF-15.3)
		d.describeEvent(Denials, e).Result = PermissionDenied
	}
}

func (d *Deriver) describeEvent(category Category, e *lockcmd.Event) *Record {
	r := d.add(category, e.Principal, e.Namespace)
	r.Session, r.Owner, r.Request, r.Reason = uint64(e.Session), e.Owner, e.Request, EventReason(e)
	r.Locks, r.Grant, r.Token = d.toLocks(e.Claims...), uint64(max(e.Grant.ID, e.Converts)), uint64(e.Grant.Token)
	r.Action, r.Result = eventNames(e)
	if r.Action == actionAcquire && e.Grant.Depth > 1 {
		r.Depth = e.Grant.Depth
	}
	return r
}

func eventNames(e *lockcmd.Event) (action, result string) {
	request := actionAcquire
	if e.Converts != 0 {
		request = actionConvert
	}
	//exhaustive:enforce
	switch e.Kind {
	case lockcmd.EventQueued:
		return request, outcomeNames[lockcmd.Queued]
	case lockcmd.EventOutcome:
		return request, outcomeNames[e.Outcome]
	case lockcmd.EventGranted:
		return actionAcquire, outcomeNames[lockcmd.Granted]
	case lockcmd.EventConverted:
		return actionConvert, outcomeNames[lockcmd.Granted]
	case lockcmd.EventGrantEnded:
		if e.Ended == lockcmd.Released {
			return actionRelease, Done
		}
		return "lock.end", endNames[e.Ended]
	case lockcmd.EventReleaseRequested:
		return "lock.notify", Done
	case lockcmd.EventMetadataChanged:
		return "lock.update", Done
	case lockcmd.EventSessionEnded:
		return "session.end", endNames[e.Ended]
	case lockcmd.EventDeadlock:
		if e.Victim == (lockcmd.Index{}) {
			return "lock.deadlock", "reordered"
		}
		return "lock.deadlock", "aborted"
	}
	return "unknown", ""
}

func (d *Deriver) deadlock(e *lockcmd.Event) {
	if !slices.ContainsFunc(e.Cycle, func(s lockcmd.CycleStep) bool { return d.policy.Audited(e.Namespace, s.Name) }) {
		return
	}
	type waiter struct {
		Session lockcmd.SessionID `json:"session_id,string"`
		Owner   string            `json:"owner,omitempty"`
	}
	var waiters []waiter
	r := d.add(Locks, "", e.Namespace)
	for _, s := range e.Cycle[:min(len(e.Cycle), maxCycleSteps)] {
		r.Locks, waiters = append(r.Locks, Lock{Name: s.Name, Mode: s.Mode.String()}), append(waiters, waiter{s.Session, s.Owner})
	}
	r.Action, r.Result = eventNames(e)
	r.Details = Details(object{"waiters": waiters, "length": len(e.Cycle)})
}

// Member is a node in a Raft configuration.
type Member struct {
	ID      string `json:"node_id"`
	Address string `json:"peer_address"`
	Voter   bool   `json:"voter"`
}

// Membership returns the record of a committed Raft configuration.
func Membership(appended time.Time, index uint64, members []Member) Record {
	return Record{
		Category: Admin, Time: appended.Truncate(time.Microsecond), Index: index, Ordinal: 1,
		Action: "cluster.membership", Result: Done, Details: Details(object{"members": members}),
	}
}
