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
