package stats

import (
	"cmp"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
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
	wait, hold locktable.Millis // valid with waitsEnded and holdsEnded
	queue      int
}

// countersOf returns the counters that an event increments (HF-19.1).
func countersOf(e *locktable.Event) counterSet {
	//exhaustive:enforce
	switch e.Kind {
	case locktable.EventGranted:
		return 1<<Requests | 1<<Acquisitions
	case locktable.EventConverted:
		return 1 << Requests
	case locktable.EventQueued:
		return 1<<Requests | 1<<Contended
	case locktable.EventOutcome:
		return 1<<waitsEnded | countersOfOutcome(e)
	case locktable.EventGrantEnded:
		return 1<<holdsEnded | countersOfEnd(e.Ended)
	case locktable.EventDeadlock:
		return 1 << Deadlocks
	case locktable.EventSessionEnded, locktable.EventReleaseRequested:
	}
	return 0
}

func countersOfOutcome(e *locktable.Event) counterSet {
	switch e.Outcome {
	case locktable.Granted:
		if e.Converts == 0 {
			return 1 << Acquisitions
		}
	case locktable.WaitLimitReached, locktable.Suspended:
		return 1 << Timeouts
	case locktable.Cancelled, locktable.SessionEnded, locktable.Revoked:
		return 1 << Cancellations
	}
	return 0
}

func countersOfEnd(reason locktable.EndReason) counterSet {
	switch reason {
	case locktable.SessionTTLExpired, locktable.LeaseExpired, locktable.MaxHoldExpired:
		return 1 << Expirations
	case locktable.RevokedByOperator:
		return 1 << Revocations
	}
	return 0
}

// refusedClaims returns the locks of a new request that was refused, for which there is no event.
// It returns nil for any other command.
func refusedClaims(command locktable.Command, result *locktable.Result, events []locktable.Event) []locktable.Claim {
	if !locktable.IsRefusal(command, result) || result.First != 0 || wasQueued(result.At, events) {
		return nil
	}
	if c, ok := command.(*locktable.Acquire); ok {
		return c.Claims
	}
	if _, ok := command.(*locktable.Convert); ok {
		return []locktable.Claim{{Name: result.Converting}}
	}
	return nil
}

// wasQueued reports whether the command at a position queued a request. A non-reentrant one can be queued and
// then end as Held within the same command, and its events have already counted it.
func wasQueued(at locktable.Index, events []locktable.Event) bool {
	i, _ := slices.BinarySearchFunc(events, at.Offset, func(e locktable.Event, offset uint32) int { return cmp.Compare(e.At.Offset, offset) })
	for ; i < len(events) && events[i].At == at; i++ {
		if events[i].Kind == locktable.EventQueued {
			return true
		}
	}
	return false
}
