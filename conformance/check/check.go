// Package check judges what callers and nodes of a lock service have seen while things broke. A test
// records a History: every attempt to have a command carried out, with what came of it, and the log
// that was committed. Witness replays that log in the model and holds every answer against it.
//
// It imports the model and nothing of the service, so whatever speaks to one, and can read a log, can
// be judged by it.
package check

import (
	"math"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/model"
)

// Fate is what a caller was told of an attempt.
type Fate uint8

// The fates (HF-7.3).
const (
	Unknown  Fate = iota // it may have been carried out, or may be still
	NotDone              // it surely was not, and will not be
	Answered             // Result says what came of it
)

// Attempt is one call with one command. A retry is another attempt with the same command.
type Attempt struct {
	Client string
	// Call and Return are instants of the test's own clock, before the command was sent and after the
	// answer came.
	Call, Return time.Duration
	Command      model.Command
	Fate         Fate
	// Time is T of the entry in which the command travelled, Result what came of it; Result.At is its
	// place in the log. Both count if it was answered.
	Time   model.Millis
	Result model.Result
	// Outline says that Result holds what travels over the wire and no more: see outline.
	Outline bool
}

// Heard is the final outcome of a request that had to wait, as its session was told by an event. Its
// Result is an outline.
type Heard struct {
	Client           string
	Session, Request uint64
	Return           time.Duration
	Result           model.Result
}

// Read is a look at the state that had to be current: it has to see all that was answered before.
type Read struct {
	Client       string
	Call, Return time.Duration
	Index        uint64 // of the last entry in what it saw
}

// Entry is one committed entry of the log.
type Entry struct {
	model.Batch
	// Applied is when a replica was first seen to have applied it; Never if nobody looked.
	Applied time.Duration
	// Effects are what it did on that replica; nil if nobody looked.
	Effects *model.Effects
	// Unheard says that this replica answered nobody, and so did not look who is in the way of a waiter.
	Unheard bool
}

// Shows gives as much of effects as the replica of the entry must have seen.
func (e *Entry) Shows(all model.Effects) model.Effects {
	if !e.Unheard {
		return all
	}
	all.Results = slices.Clone(all.Results)
	for i := range all.Results {
		if r := &all.Results[i]; r.Outcome == "QUEUED" {
			r.Position, r.Blockers, r.BlockersTotal = 0, nil, 0
		}
	}
	return all
}

// History is all that was seen.
type History struct {
	Tuning   model.Tuning
	Log      []Entry // by index
	Attempts []Attempt
	Heard    []Heard
	Reads    []Read
	// Repeats says that nodes repeat by themselves what may not have been done (HF-7.3), so that a command
	// may stand in the log more often than it was asked for.
	Repeats bool
	// Jumps are the instants at which the clock of a leader jumped ahead: each may cost a lease 200 ms
	// (HF-2.8).
	Jumps []time.Duration
	// WildClocks says that clocks ran more than 1 % apart, so that nothing is promised about when
	// leases end (HF-2.6).
	WildClocks bool
}

// Never is an instant that is not known.
const Never = time.Duration(math.MaxInt64)

// Standard is the tuning of a real service.
var Standard = model.Tuning{Work: 1024, Overtaking: 64, Answers: 1024, Deadlocks: 1000, Sessions: 200_000}

// Summary tells how much was judged.
type Summary struct {
	Entries, Commands          int
	Answered, Unknown, NotDone int // attempts
	Resolved                   int // unknown ones that stand in the log
	Reads, Heard               int
	Grants, Expired, Deadlocks int
	Tokens                     int64         // the greatest
	SlimmestLease              time.Duration // least time between a promise and the end of what it was about
}
