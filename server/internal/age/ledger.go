// Package age proves a lower bound on the age of stored records, without reading the wall clock.
//
// A process cannot tell a clock that has jumped ahead from time that passed while it was down, so the only
// time that it can prove is what its monotonic clock has measured. A Ledger adds that time up across restarts.
// Retention that relies on it is late by the downtime, and is never early.
package age

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// precision bounds the size of a ledger: it may understate an age by 1/32. A position that is observed
// every second for ten years needs about 1,000 marks.
const precision = 32

// mark states that all positions up to Position had been written when the ledger's clock read At.
type mark struct {
	Position uint64        `json:"position"`
	At       time.Duration `json:"at_ns"`
}

// Ledger dates the positions of one append-only sequence, such as the indexes of a log. It is safe for
// concurrent use.
type Ledger struct {
	started time.Time // when the ledger's clock read zero; only its monotonic reading is used

	mu    sync.Mutex
	marks []mark // ascending in both fields
}

// New returns a ledger in which every position has the age zero.
func New() *Ledger { return &Ledger{started: time.Now()} }

// Observe records that the sequence now ends at position. If it has become shorter, the positions that it
// has lost start again at the age zero.
func (l *Ledger) Observe(position uint64) { l.ObserveAged(position, 0) }

// ObserveAged is like Observe for a position that is known to be older. No position becomes older than one
// before it.
func (l *Ledger) ObserveAged(position uint64, age time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := l.search(position); i < len(l.marks) {
		l.marks = l.marks[:i+1]
		l.marks[i].Position = position
		return
	}
	now := time.Since(l.started)
	next := mark{position, now - max(age, 0)}
	if n := len(l.marks); n > 0 {
		next.At = max(next.At, l.marks[n-1].At)
	}
	// The positions of a dropped mark take the age of the next one, which is lower.
	kept := l.marks[:0]
	for _, m := range append(l.marks, next) {
		if n := len(kept); n >= 2 && m.At-kept[n-2].At <= (now-m.At)/precision {
			kept = kept[:n-1]
		}
		kept = append(kept, m)
	}
	l.marks = kept
}

// Age returns a time that has certainly passed since position was written. It is zero for a position that
// has not been observed.
func (l *Ledger) Age(position uint64) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := l.search(position); i < len(l.marks) {
		return time.Since(l.started) - l.marks[i].At
	}
	return 0
}

// Expired reports whether a record with the given date has certainly reached an age. It also believes a date
// that shows the record to be younger, so that a forged ledger alone deletes nothing. A date in the future
// shows nothing, and a wrong one therefore at most doubles the retention.
func (l *Ledger) Expired(position uint64, date time.Time, limit time.Duration) bool {
	apparent := time.Since(date)
	return l.Age(position) > limit && (apparent > limit || apparent < 0)
}

// End returns the last observed position.
func (l *Ledger) End() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.marks) == 0 {
		return 0
	}
	return l.marks[len(l.marks)-1].Position
}

// IsEmpty reports whether no position has been observed.
func (l *Ledger) IsEmpty() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.marks) == 0
}

// search returns the index of the first mark that covers position.
func (l *Ledger) search(position uint64) int {
	i, _ := slices.BinarySearchFunc(l.marks, position, func(m mark, p uint64) int { return cmp.Compare(m.Position, p) })
	return i
}

// Encode returns the stored form of the ledger.
func (l *Ledger) Encode() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	return encode(stored{Version: formatVersion, Now: time.Since(l.started), Marks: l.marks})
}

// Decode continues a ledger from its stored form. The time since Encode does not count, so any copy may be
// continued, on any machine, however old it is.
func Decode(data []byte) (*Ledger, error) {
	s, err := decode(data)
	if err != nil {
		return nil, err
	}
	return &Ledger{started: time.Now().Add(-s.Now), marks: s.Marks}, nil
}
