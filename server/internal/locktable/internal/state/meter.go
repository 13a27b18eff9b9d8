package state

import "math"

// The costs of operations that take much longer than a visit.
const (
	CommandSteps   = 8  // plus one for every 32 bytes
	EventSteps     = 8  // also covers the consumers of the event
	EntitySteps    = 16 // changing and rehashing a record
	HoldSteps      = 8  // creating or deleting a hold
	lockSteps      = 12 // creating or deleting a lock
	EntrySteps     = 4  // inserting or removing a queue entry
	LookupSteps    = 2  // a hash table or a binary search
	ReductionSteps = 16 // an owner, request or entry of a graph reduction
)

// Meter counts steps. The methods do nothing on a nil meter, which is what views and Restore see.
type Meter struct {
	Steps int
	Limit int // visit panics beyond this; math.MaxInt outside TrySearch
}

// Visit counts the steps of a loop that does not modify the table. It may interrupt a search.
func (m *Meter) Visit(steps int) {
	if m == nil {
		return
	}
	m.Steps += steps
	if m.Steps > m.Limit {
		panic(searchInterrupted{})
	}
}

// Add counts steps, and never interrupts a search.
func (m *Meter) Add(steps int) {
	if m != nil {
		m.Steps += steps
	}
}

type searchInterrupted struct{}

// Run calls f, and returns false if it was interrupted at the limit.
func (m *Meter) Run(limit int, f func()) (completed bool) {
	m.Limit = limit
	defer func() {
		m.Limit = math.MaxInt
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

func (st *State) HasSearchSteps() bool { return st.Meter.Steps <= st.SearchEnd }

// TrySearch calls f, and returns false if it had to be interrupted. f must leave the table consistent
// whenever it calls Meter.Visit, and must not call TrySearch.
func (st *State) TrySearch(f func()) (completed bool) {
	if st.Meter == nil {
		f()
		return true
	}
	return st.Meter.Run(st.SearchEnd, f)
}
