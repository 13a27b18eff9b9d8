// Package fence checks fencing tokens at the resource that a lock protects.
//
// A paused process can resume and write after its lock has been granted to another client. To
// prevent that, the client sends its token with every access, and the resource remembers the
// highest tokens it has seen (HF-6.4). It rejects a write whose token is lower than that of any
// earlier access, and a read whose token is lower than that of any earlier write.
//
// [Guard] stores this state in memory, [SQL] in a database table, and [CompareAndSet] in a store
// with conditional writes. The check and the access must be atomic, for example in one transaction
// or under one mutex. Otherwise a newer holder can get in between.
package fence

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
)

// ErrStale means that the resource has already seen a newer token.
var ErrStale = errors.New("the fencing token is stale")

// StaleError describes a rejected access. It matches [ErrStale].
type StaleError struct {
	Resource string
	Token    int64 // the rejected token
	Newer    int64 // the highest token seen; 0 if the store does not report it
}

func (e *StaleError) Error() string {
	if e.Newer == 0 {
		return fmt.Sprintf("%s: token %d is stale", e.Resource, e.Token)
	}
	return fmt.Sprintf("%s: token %d is stale, %d was seen", e.Resource, e.Token, e.Newer)
}

// Is reports whether target is ErrStale.
func (e *StaleError) Is(target error) bool { return target == ErrStale }

// Access distinguishes reads from writes.
type Access int

// Kinds of access.
const (
	Write Access = iota
	Read
)

// Mark is the fencing state of one resource: the highest token of any access, and the highest token
// of a write. The zero value is the state of an unused resource.
type Mark struct{ Seen, Written int64 }

// Admit reports whether an access is allowed and returns the updated mark. Tokens that are not
// positive are always rejected.
func (m Mark) Admit(token int64, access Access) (Mark, bool) {
	switch {
	case token <= 0:
		return m, false
	case access == Write && token >= m.Seen:
		return Mark{Seen: token, Written: token}, true
	case access == Read && token >= m.Written:
		return Mark{Seen: max(m.Seen, token), Written: m.Written}, true
	}
	return m, false
}

// String encodes the mark for storage; see [ParseMark].
func (m Mark) String() string { return fmt.Sprintf("%d %d", m.Seen, m.Written) }

// ParseMark parses the result of [Mark.String]. An empty string yields the zero Mark.
func ParseMark(text string) (Mark, error) {
	if text == "" {
		return Mark{}, nil
	}
	seen, written, ok := strings.Cut(text, " ")
	s, err1 := strconv.ParseInt(seen, 10, 64)
	w, err2 := strconv.ParseInt(written, 10, 64)
	if !ok || err1 != nil || err2 != nil {
		return Mark{}, fmt.Errorf("%q is not a fence mark", text)
	}
	return Mark{Seen: s, Written: w}, nil
}

// Guard stores marks in memory, so it suits only resources that do not outlive the process. The
// zero value is ready to use. A Guard is safe for concurrent use.
type Guard struct {
	mu    sync.Mutex
	marks map[string]Mark
}

// Check records an access to resource, or returns a [*StaleError] if its token is stale.
func (g *Guard) Check(resource string, token int64, access Access) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	old := g.marks[resource]
	mark, ok := old.Admit(token, access)
	if !ok {
		return &StaleError{Resource: resource, Token: token, Newer: old.Seen}
	}
	if g.marks == nil {
		g.marks = make(map[string]Mark)
	}
	g.marks[resource] = mark
	return nil
}
