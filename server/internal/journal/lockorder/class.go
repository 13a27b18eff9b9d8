package lockorder

import "strings"

const (
	wildcard   = '*'
	separators = "-_:."
)

func isDigit(c rune) bool { return '0' <= c && c <= '9' }

// appendClass appends the class of a name (HF-29.3). A segment that contains a digit is taken for an ID
// and becomes "*". The first segment keeps the words before the ID, so that "order-17" and "user:4f" are
// in the different classes "order-*" and "user:*". A word such as "s3" loses only its number.
func appendClass(to []byte, name string) []byte {
	for first := true; ; first = false {
		segment, rest, more := strings.Cut(name, "/")
		switch digit := strings.IndexFunc(segment, isDigit); {
		case digit < 0:
			to = append(to, segment...)
		case isNumberedWord(segment, digit):
			to = append(append(to, segment[:digit]...), wildcard)
			to = append(to, strings.TrimLeftFunc(segment[digit:], isDigit)...)
		case first:
			to = append(append(to, segment[:strings.LastIndexAny(segment[:digit], separators)+1]...), wildcard)
		default:
			to = append(to, wildcard)
		}
		if !more {
			return to
		}
		to, name = append(to, '/'), rest
	}
}

// isNumberedWord reports whether a segment's first digit starts its only number, and continues a word that is
// not hexadecimal bytes. This is true of "ec2", "k8s" and "shard12", but not of "order-17" or "f3".
func isNumberedWord(segment string, digit int) bool {
	start := strings.LastIndexAny(segment[:digit], separators) + 1
	if start == digit || strings.ContainsFunc(strings.TrimLeftFunc(segment[digit:], isDigit), isDigit) {
		return false
	}
	word := segment[start:]
	if end := strings.IndexAny(word, separators); end >= 0 {
		word = word[:end]
	}
	return len(word)%2 == 1 || strings.TrimLeft(word, "0123456789abcdefABCDEF") != ""
}

// rootOf returns the longest prefix under which all names of a class lie.
func rootOf(class string) string {
	fixed, _, found := strings.Cut(class, string(wildcard))
	if !found {
		return class
	}
	return fixed[:max(0, strings.LastIndexByte(fixed, '/'))]
}

// direction describes the order of two names of one class. Applications sort IDs either as strings or as
// numbers, so it has a bit for each.
type direction uint8

const (
	ascendingBytes direction = 1 << iota
	ascendingNumbers
)

func directionOf(held, requested string) (d direction) {
	if held < requested {
		d |= ascendingBytes
	}
	for held != "" {
		var a, b string
		a, held, _ = strings.Cut(held, "/")
		b, requested, _ = strings.Cut(requested, "/")
		if len(a) < len(b) || len(a) == len(b) && a < b {
			return d | ascendingNumbers
		}
		if a != b {
			break
		}
	}
	return d
}

// opposes reports whether neither way of sorting explains both directions.
func (d direction) opposes(other direction) bool { return d^other == ascendingBytes|ascendingNumbers }
