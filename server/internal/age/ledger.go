// Package age proves a lower bound on the age of stored records, without reading the wall clock.
//
// A process cannot tell a clock that has jumped ahead from time that passed while it was down, so the only
// time that it can prove is what its monotonic clock has measured. A Ledger adds that time up across restarts.
// Retention that relies on it is late by the downtime, and is never early.
package age

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"sync"
	"time"
)

const (
	formatVersion = 1
	// precision bounds the size of a ledger: it may understate an age by 1/32. A position that is observed
	// every second for ten years needs fewer than 1,000 marks.
	precision = 32
)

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

type stored struct {
	Version int           `json:"version"`
	Now     time.Duration `json:"now_ns"`
	Marks   []mark        `json:"marks"`
}

// Encode returns the stored form of the ledger.
func (l *Ledger) Encode() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	data, _ := json.Marshal(stored{formatVersion, time.Since(l.started), l.marks}) // integers always encode
	return fmt.Appendf(data, "\n%08x\n", crc32.ChecksumIEEE(data))
}

// Decode continues a ledger from its stored form. The time since Encode does not count, so any copy may be
// continued, on any machine, however old it is.
func Decode(data []byte) (*Ledger, error) {
	text, checksum, _ := bytes.Cut(data, []byte("\n"))
	var s stored
	if string(checksum) != fmt.Sprintf("%08x\n", crc32.ChecksumIEEE(text)) || json.Unmarshal(text, &s) != nil {
		return nil, errors.New("the age ledger is damaged")
	}
	if s.Version != formatVersion {
		return nil, fmt.Errorf("the age ledger has format version %d, but this program reads version %d", s.Version, formatVersion)
	}
	return &Ledger{started: time.Now().Add(-s.Now), marks: s.Marks}, nil
}
