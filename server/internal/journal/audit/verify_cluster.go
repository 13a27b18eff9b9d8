package audit

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"iter"
	"math"
	"slices"
)

// covered returns the ranges of Raft indexes whose records the chain has, in ascending order.
func (s *Summary) covered() []Range { return subtract(s.Entries, s.Gaps) }

// subtract returns the parts of whole that are in none of the ranges, which are sorted by From.
func subtract(whole Range, ranges []Range) []Range {
	var rest []Range
	for _, r := range ranges {
		if r.From > whole.From {
			rest = append(rest, Range{whole.From, r.From - 1})
		}
		whole.From = max(whole.From, r.To+1)
	}
	if whole.From <= whole.To {
		rest = append(rest, whole)
	}
	return rest
}

// uncovered returns the entries that no chain covers. It ignores entries that any node's retention
// has removed, since that node may have been the one that covered them, and those up to inherited.
func uncovered(chains []*chainReader, inherited uint64) []Range {
	whole := Range{From: inherited + 1}
	var covered []Range
	for _, c := range chains {
		whole = Range{max(whole.From, c.Entries.From), max(whole.To, c.Entries.To)}
		covered = append(covered, c.covered()...)
	}
	slices.SortFunc(covered, func(a, b Range) int { return cmp.Compare(a.From, b.From) })
	return subtract(whole, covered)
}

// cursor steps through the records that a chain derived from Raft entries.
type cursor struct {
	*chainReader
	next    func() (line, error, bool)
	stop    func()
	ranges  []Range
	index   uint64 // of the current record; math.MaxUint64 at the end
	members string
	partial bool // members is only the envelope
}

func (c *cursor) advance() *Problem {
	for {
		l, err, ok := c.next()
		if !ok {
			c.index, c.members = math.MaxUint64, ""
			return nil
		}
		var r struct{ Index uint64 }
		if err := cmp.Or(err, json.Unmarshal(l.raw, &r)); err != nil {
			return &Problem{c.at.File, c.at.Line, err.Error()}
		}
		if r.Index != 0 && l.copyOf == 0 { // each node makes its own copies
			c.index, c.members, c.partial = r.Index, string(l.members), l.sealed != nil
			return nil
		}
	}
}

func (c *cursor) agreesWith(other *cursor) bool {
	if c.partial || other.partial {
		return bytes.Equal(envelopeOf([]byte(c.members)), envelopeOf([]byte(other.members)))
	}
	return c.members == other.members
}

func (c *cursor) covers(index uint64) bool {
	return slices.ContainsFunc(c.ranges, func(r Range) bool { return r.From <= index && index <= r.To })
}

// mixedFormats returns the entries that some of the chains have in format 0, and others in a later one.
func mixedFormats(chains []*chainReader) (_ Range, found bool) {
	mixed := Range{From: math.MaxUint64}
	for _, c := range chains {
		mixed = Range{min(mixed.From, max(c.format0End+1, c.Entries.From)), max(mixed.To, c.format0End)}
	}
	return mixed, mixed.From <= mixed.To
}

// findDisagreement merges the chains by Raft index, and returns the first place where two of them
// cover an entry but have different records for it. This exposes a change made with a node's key.
// Format 0 has other records for some entries, so it is compared only with itself.
func findDisagreement(chains []*chainReader) *Problem {
	if len(chains) < 2 {
		return nil
	}
	cursors := make([]*cursor, len(chains))
	for i, r := range chains {
		cursors[i] = &cursor{chainReader: r, ranges: r.covered()}
		cursors[i].next, cursors[i].stop = iter.Pull2(r.lines())
	}
	defer func() {
		for _, c := range cursors {
			c.stop()
		}
	}()
	for index := uint64(0); index != math.MaxUint64; {
		for _, c := range cursors {
			if c.index != index {
				continue
			}
			if p := c.advance(); p != nil {
				return p
			}
		}
		index = slices.MinFunc(cursors, func(a, b *cursor) int { return cmp.Compare(a.index, b.index) }).index
		for _, c := range cursors {
			i := slices.IndexFunc(cursors, func(other *cursor) bool {
				return other.index == index && (index <= other.format0End) == (index <= c.format0End)
			})
			if i < 0 {
				continue
			}
			lowest := cursors[i]
			if (c.index == index || c.covers(index)) && !c.agreesWith(lowest) {
				return &Problem{c.at.File, c.at.Line, fmt.Sprintf("nodes %s and %s disagree about entry %d: compare %s",
					c.Node, lowest.Node, index, lowest.at.location())}
			}
		}
	}
	return nil
}
