package model

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
)

// Term is what the last BeginTerm commands have left (HF-6.5, HF-6.6).
type Term struct {
	GracePeriod Millis
	Guesses     uint64
	Skipped     [4][2]uint64 // the latest first; {a, b} stands for the session numbers a+1 to b
}

// beginTerms determines the version of a batch, and applies its BeginTerm commands (HF-6.5).
func (t *Table) beginTerms(b Batch) {
	terms := without(b.Commands, func(c Command) bool { return c.Kind != "BeginTerm" })
	if len(terms) > 0 {
		t.Version = max(t.Version, b.Version)
	}
	t.version = min(t.Version, b.Version)
	if t.version < 2 {
		return
	}
	for _, c := range terms {
		if floor, s := uint64(c.TokenFloor), t.Term.Skipped; floor < (1767225600+4e9)*1e6 {
			t.Counter = max(t.Counter, c.TokenFloor)
			switch {
			case floor <= t.LastSession:
			case s[0][1] == t.LastSession:
				t.Term.Skipped[0][1] = floor
			default:
				t.Term.Skipped = [4][2]uint64{{t.LastSession, floor}, s[0], s[1], s[2]}
			}
			t.LastSession = max(t.LastSession, floor)
		}
		t.Term.GracePeriod, t.Term.Guesses = c.Wait, 0
		if c.Reason != "none" {
			t.startGrace(c.Reason)
		}
	}
}

// termCommand returns the result of BeginTerm, or applies EndGrace (HF-23.10).
func (t *Table) termCommand(c Command) Result {
	switch {
	case t.version < 2:
		return rejected("INVALID_VERSION")
	case c.Kind == "BeginTerm":
		return Result{Outcome: "DONE"}
	case !t.allows(c, "admin", "", ""):
		return denied("")
	case t.GraceEnd == 0:
		return Result{Outcome: "DONE"}
	}
	left := t.GraceEnd - t.T
	t.GraceEnd, t.GraceCause = 0, ""
	var namespaces []string
	for _, r := range t.Queue {
		namespaces = append(namespaces, r.Session.Namespace)
		t.review(r)
	}
	slices.Sort(namespaces)
	for _, namespace := range slices.Compact(namespaces) {
		t.serve(namespace)
	}
	return Result{Outcome: "DONE", TTL: left}
}

func (t *Table) startGrace(cause string) {
	if end := t.T + t.Term.GracePeriod; end > max(t.T, t.GraceEnd) {
		t.GraceEnd, t.GraceCause = end, cause
		for _, r := range t.Queue {
			t.review(r)
		}
	}
}

// examineUnknown decides whether a session ID proves a revert (HF-6.6).
func (t *Table) examineUnknown(id uint64) {
	const spent = 1 << 42
	if t.version < 2 || t.Term.Guesses == spent || slices.ContainsFunc(t.Sessions, func(s *Session) bool { return s.ID == id }) {
		return
	}
	margin := uint64(spent)
	for g := t.Term.Guesses; g > 0; g /= 2 {
		margin /= 2
	}
	n := sessionNumber(t.SessionKey, id)
	for _, r := range append(t.Term.Skipped[:], [2]uint64{t.LastSession, 1 << 63}) {
		switch {
		case n <= r[0] || n > r[1]:
		case n-r[0] <= margin || r[1]-n < margin:
			t.Term = Term{GracePeriod: t.Term.GracePeriod, Guesses: spent}
			t.startGrace("revert")
			return
		default:
			t.Term.Guesses++
		}
	}
}

// sessionNumber undoes the rounds of sessionID. It returns 0 if no number has the ID.
func sessionNumber(key, id uint64) uint64 {
	const half = 1 << 31
	if key == 0 {
		return id
	}
	n := id - half*half
	if n >= half*half {
		return 0
	}
	for _, round := range []uint64{3, 2, 1, 0} {
		sum := sha256.Sum256(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, key), round<<32+n/half))
		n = (n^binary.BigEndian.Uint64(sum[:]))%half*half + n/half
	}
	return n
}

// isTooEarly reports whether a command uses a field before its semantics version (HF-10.7).
func (t *Table) isTooEarly(c Command) bool {
	needs4 := c.SetMetadata || slices.ContainsFunc(c.Claims, func(c Claim) bool { return c.Numbered }) ||
		slices.ContainsFunc(c.Policy.Locks, func(p LockPolicy) bool { return p.Resize != 0 })
	return c.ShortenAfter != 0 && t.version < 3 || needs4 && t.version < 4 || (c.Cached || c.Provisional) && t.version < 5
}
