package holdfast

import (
	"crypto/sha256"
	"fmt"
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

// namesOverlap reports whether a is equal to, above or below b.
func namesOverlap(a, b string) bool {
	if len(a) > len(b) {
		a, b = b, a
	}
	return strings.HasPrefix(b, a) && (len(a) == len(b) || b[len(a)] == '/')
}

// claimsOverlap reports whether a name in a overlaps a name in b.
func claimsOverlap(a, b []Claim) bool {
	return anyPair(a, b, func(x, y Claim) bool { return namesOverlap(x.Name, y.Name) })
}

// mayConflict is like claimsOverlap, but ignores pairs in which both claims are shared.
func mayConflict(a, b []Claim) bool {
	return anyPair(a, b, func(x, y Claim) bool { return (x.Mode != Shared || y.Mode != Shared) && namesOverlap(x.Name, y.Name) })
}

func anyPair(a, b []Claim, match func(x, y Claim) bool) bool {
	for _, x := range a {
		for _, y := range b {
			if match(x, y) {
				return true
			}
		}
	}
	return false
}
