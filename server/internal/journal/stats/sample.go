package stats

import (
	"cmp"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Counter identifies a count in Activity. LockActivity in stats.proto defines each of them.
type Counter uint8

// Counters.
const (
	Requests Counter = iota
	Acquisitions
	Contended
	Refused
	Timeouts
	Cancellations
	Expirations
	Revocations
	Deadlocks
	CachedGrants
	waitsEnded
	holdsEnded
	counterCount
)

// counterSet has bit 1<<c set for each Counter c in it.
type counterSet uint16

func (s counterSet) has(c Counter) bool { return s&(1<<c) != 0 }

// notable are the events for which a name is tracked in preference to others.
const notable counterSet = 1<<Contended | 1<<waitsEnded | 1<<Expirations | 1<<Revocations | 1<<Deadlocks

// refusal counts a request for which refusedClaims is not empty.
const refusal counterSet = 1<<Requests | 1<<Contended | 1<<Refused

// sample is what one event adds to a scope.
type sample struct {
	counters   counterSet
	wait, hold lockcmd.Millis // valid with waitsEnded and holdsEnded
	queue      int
}

// countersOf returns the counters that an event increments (HF-19.1).
func countersOf(e *lockcmd.Event) counterSet {
	//exhaustive:enforce
	switch e.Kind {
	case lockcmd.EventGranted:
		return 1<<Requests | 1<<Acquisitions
	case lockcmd.EventConverted:
		return 1 << Requests
	case lockcmd.EventQueued:
		return 1<<Requests | 1<<Contended
	case lockcmd.EventOutcome:
		return 1<<waitsEnded | countersOfOutcome(e)
	case lockcmd.EventGrantEnded:
		if e.Grant.WasCached { // its length is that of many uses and the pauses between them
			return 1<<CachedGrants | countersOfEnd(e.Ended)
		}
		return 1<<holdsEnded | countersOfEnd(e.Ended)
	case lockcmd.EventDeadlock:
		return 1 << Deadlocks
	case lockcmd.EventSessionEnded, lockcmd.EventReleaseRequested, lockcmd.EventMetadataChanged:
	}
	return 0
}

func countersOfOutcome(e *lockcmd.Event) counterSet {
	switch e.Outcome {
	case lockcmd.Granted:
		if e.Converts == 0 {
			return 1 << Acquisitions
		}
	case lockcmd.WaitLimitReached, lockcmd.Suspended:
		return 1 << Timeouts
	case lockcmd.Cancelled, lockcmd.SessionEnded, lockcmd.Revoked:
		return 1 << Cancellations
	}
	return 0
}

func countersOfEnd(reason lockcmd.EndReason) counterSet {
	switch reason {
	case lockcmd.SessionTTLExpired, lockcmd.LeaseExpired, lockcmd.MaxHoldExpired:
		return 1 << Expirations
	case lockcmd.RevokedByOperator:
		return 1 << Revocations
	}
	return 0
}

// refusedClaims returns the locks of a new request that was refused, for which there is no event.
// It returns nil for any other command.
func refusedClaims(command lockcmd.Command, result *lockcmd.Result, events []lockcmd.Event) []lockcmd.Claim {
	if !lockcmd.IsRefusal(command, result) || result.First != 0 || wasQueued(result.At, events) {
		return nil
	}
	if c, ok := command.(*lockcmd.Acquire); ok {
		return c.Claims
	}
	if _, ok := command.(*lockcmd.Convert); ok {
		return []lockcmd.Claim{{Name: result.Converting}}
	}
	return nil
}

// wasQueued reports whether the command at a position queued a request. A non-reentrant one can be queued and
// then end as Held within the same command, and its events have already counted it.
func wasQueued(at lockcmd.Index, events []lockcmd.Event) bool {
	i, _ := slices.BinarySearchFunc(events, at.Offset, func(e lockcmd.Event, offset uint32) int { return cmp.Compare(e.At.Offset, offset) })
	for ; i < len(events) && events[i].At == at; i++ {
		if events[i].Kind == lockcmd.EventQueued {
			return true
		}
	}
	return false
}
