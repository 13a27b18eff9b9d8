// Package balance decides which partitions a member of a group stops, and which it tries to acquire. It makes
// no calls and reads no clock. A wrong decision affects only the balance, because locks provide the exclusion.
package balance

import (
	"math/rand/v2"
	"slices"
)

// Quota returns the number of partitions for the member self. members are grant IDs in ascending order. One that
// is not among them gets none.
//
// With 10 partitions, three members get 4, 3 and 3, and four get 3, 3, 2 and 2. A join never raises the quota of
// another member, and a departure never lowers one, so no partition moves without need.
func Quota(partitions int, members []int64, self int64) int {
	rank := slices.Index(members, self)
	if rank < 0 {
		return 0
	}
	return (partitions - rank + len(members) - 1) / len(members)
}

// phase is what a member is doing with a partition.
type phase uint8

const (
	idle phase = iota
	trying
	running
	stopping
)

// Share is one member's view of the partitions. It is not safe for concurrent use.
type Share struct {
	Quota int

	rng     *rand.Rand
	phases  []phase
	free    []bool // whether the partition is worth an attempt
	running []int  // oldest first
	trying  int
}

// NewShare returns a share with a quota of 0, which knows of no free partition.
func NewShare(partitions int, rng *rand.Rand) *Share {
	return &Share{rng: rng, phases: make([]phase, partitions), free: make([]bool, partitions)}
}

// SetFree records whether a partition is believed to be free.
func (s *Share) SetFree(partition int, free bool) { s.free[partition] = free }

// SetAllFree is SetFree for every partition.
func (s *Share) SetAllFree(free bool) {
	for p := range s.free {
		s.free[p] = free
	}
}

// Started records that an attempt has succeeded.
func (s *Share) Started(partition int) { s.enter(partition, running) }

// Stopping records that a partition is being given up. It no longer counts towards the quota.
func (s *Share) Stopping(partition int) { s.enter(partition, stopping) }

// Ended records that an attempt has failed, or that the work has ended. Only then is the partition tried again.
func (s *Share) Ended(partition int) { s.enter(partition, idle) }

func (s *Share) enter(partition int, next phase) {
	switch s.phases[partition] {
	case trying:
		s.trying--
	case running:
		s.running = slices.DeleteFunc(s.running, func(p int) bool { return p == partition })
	}
	s.phases[partition] = next
	switch next {
	case trying:
		s.trying++
	case running:
		s.running = append(s.running, partition)
	}
}

// Missing returns how far the member stays below its quota even if all pending attempts succeed.
func (s *Share) Missing() int { return max(0, s.Quota-len(s.running)-s.trying) }

// Next returns the newest partitions above the quota, and a random choice of free ones that would fill it. It
// records the former as stopping and the latter as being tried.
func (s *Share) Next() (stop, try []int) {
	if len(s.running) > s.Quota {
		stop = slices.Clone(s.running[s.Quota:])
	}
	for _, p := range stop {
		s.Stopping(p)
	}
	if s.Missing() == 0 {
		return stop, nil
	}
	for p, free := range s.free {
		if free && s.phases[p] == idle {
			try = append(try, p)
		}
	}
	s.rng.Shuffle(len(try), func(i, j int) { try[i], try[j] = try[j], try[i] })
	try = try[:min(len(try), s.Missing())]
	for _, p := range try {
		s.free[p] = false
		s.enter(p, trying)
	}
	return stop, try
}
