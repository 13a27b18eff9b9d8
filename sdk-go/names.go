package holdfast

import (
	"crypto/sha256"
	"fmt"
	"iter"
	"net/url"
	"strings"
)

const (
	maxEscapedBytes = 200
	// escapedPrefixBytes is how much of a longer result precedes the "%%" and the hash.
	escapedPrefixBytes = maxEscapedBytes - len("%%") - 2*sha256.Size
)

// EscapeSegment converts any string, such as a URL or a file path, into one valid segment of a lock name:
//
//	c.Lock("crawl/" + holdfast.EscapeSegment("https://example.com/a"))
//
// Bytes other than A-Z, a-z, 0-9 and "-._~" are percent-encoded. A result longer than 200 bytes is
// truncated and ends with the SHA-256 of text. Every SDK and the CLI return the same result (HF-1.5).
func EscapeSegment(text string) string {
	switch text {
	case "":
		return "%"
	case ".", "..":
		return strings.Repeat("%2E", len(text))
	}
	escaped := strings.ReplaceAll(url.QueryEscape(text), "+", "%20")
	if len(escaped) > maxEscapedBytes {
		return fmt.Sprintf("%s%%%%%x", escaped[:escapedPrefixBytes], sha256.Sum256([]byte(text)))
	}
	return escaped
}

// ancestors yields the names above name: "a" and "a/b" for "a/b/c".
func ancestors(name string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for i := range len(name) {
			if name[i] == '/' && !yield(name[:i]) {
				return
			}
		}
	}
}

// claimsOverlap reports whether a name in a is equal to, above or below a name in b.
func claimsOverlap(a, b []Claim) bool {
	index := nameIndex{}
	index.add(a, +1)
	return index.overlaps(b)
}

// nameIndex is a multiset of lock names. The cost of its methods does not depend on its size.
type nameIndex map[string]nameCount

// nameCount counts the members that are equal to a name, and those below it. An index stores no zero nameCount.
type nameCount struct{ equal, below int }

// add changes the count of each claim's name by delta. It does nothing on a nil index.
func (x nameIndex) add(claims []Claim, delta int) {
	if x == nil {
		return
	}
	for _, c := range claims {
		x.adjust(c.Name, delta, 0)
		for above := range ancestors(c.Name) {
			x.adjust(above, 0, delta)
		}
	}
}

func (x nameIndex) adjust(name string, equal, below int) {
	n := x[name]
	n.equal += equal
	n.below += below
	if n == (nameCount{}) {
		delete(x, name)
	} else {
		x[name] = n
	}
}

// overlaps reports whether a claim's name is equal to, above or below a member.
func (x nameIndex) overlaps(claims []Claim) bool {
	for _, c := range claims {
		if _, ok := x[c.Name]; ok {
			return true
		}
		for above := range ancestors(c.Name) {
			if x[above].equal > 0 {
				return true
			}
		}
	}
	return false
}
