package locktable

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// Limits of names (HF-1.1, HF-1.2).
const (
	MaxNameBytes      = 512
	MaxNameSegments   = 32
	MaxNamespaceBytes = 63
	DefaultNamespace  = "default"
)

// NameError says what is wrong with a name, and by which limit, if it is one.
type NameError struct {
	Problem string // what is wrong, lower case: "empty segment at byte 7"
	Limit   string // what is allowed, in words; empty if no limit was passed
}

func (e *NameError) Error() string {
	if e.Limit == "" {
		return e.Problem
	}
	return e.Problem + "; " + e.Limit + " allowed"
}

// ValidateName tells whether name is a lock name that callers may use (HF-1.1). The error is a
// *NameError.
func ValidateName(name string) error {
	switch {
	case name == "":
		return &NameError{Problem: "empty", Limit: "1 to 32 segments"}
	case len(name) > MaxNameBytes:
		return &NameError{Problem: fmt.Sprintf("%d bytes", len(name)), Limit: "at most 512 bytes"}
	case !utf8.ValidString(name):
		return &NameError{Problem: "not valid UTF-8"}
	}
	if n := strings.Count(name, "/") + 1; n > MaxNameSegments {
		return &NameError{Problem: fmt.Sprintf("%d segments", n), Limit: "at most 32 segments"}
	}
	for at, r := range name {
		if r < ' ' || r >= 0x7f && r < 0xa0 { // what unicode.Cc has
			return &NameError{Problem: fmt.Sprintf("control character %U at byte %d", r, at)}
		}
		if r == utf8.RuneError {
			return &NameError{Problem: fmt.Sprintf("replacement character U+FFFD at byte %d", at)}
		}
	}
	at := 0
	for segment := range strings.SplitSeq(name, "/") {
		if problem := segmentProblem(segment); problem != "" {
			return &NameError{Problem: fmt.Sprintf("%s at byte %d", problem, at)}
		}
		at += len(segment) + 1
	}
	return nil
}

func segmentProblem(segment string) string {
	switch {
	case segment == "":
		return "empty segment"
	case segment == "." || segment == "..":
		return fmt.Sprintf("segment %q", segment)
	case segment[0] == ' ':
		return "segment that begins with a space"
	case segment[len(segment)-1] == ' ':
		return "segment that ends with a space"
	case segment[0] == '$':
		return "reserved segment (it begins with $)"
	}
	return ""
}

// ValidateNamespace tells whether namespace is one that callers may use (HF-1.2). The error is a
// *NameError.
func ValidateNamespace(namespace string) error {
	if namespace == "" {
		return &NameError{Problem: "empty"}
	}
	if len(namespace) > MaxNamespaceBytes {
		return &NameError{Problem: fmt.Sprintf("%d bytes", len(namespace)), Limit: "at most 63 bytes"}
	}
	for at := range len(namespace) {
		c := namespace[at]
		switch {
		case c >= 'a' && c <= 'z':
		case at > 0 && (c >= '0' && c <= '9' || c == '-'):
		case at == 0:
			return &NameError{Problem: "must begin with a letter from a to z"}
		default:
			return &NameError{
				Problem: fmt.Sprintf("character that is not allowed at byte %d", at),
				Limit:   "a to z, 0 to 9 and -",
			}
		}
	}
	if strings.HasPrefix(namespace, "sys") {
		return &NameError{Problem: fmt.Sprintf("%q is reserved (it begins with sys)", namespace)}
	}
	return nil
}

// ancestors calls visit with every ancestor of name, the nearest last (HF-1.3).
func ancestors(name string, visit func(ancestor string)) {
	for at := 0; ; {
		next := strings.IndexByte(name[at:], '/')
		if next < 0 {
			return
		}
		at += next
		visit(name[:at])
		at++
	}
}

// parentOf gives the nearest ancestor of a name; it is empty if there is none.
func parentOf(name string) string { return name[:max(0, strings.LastIndexByte(name, '/'))] }

// isBelow tells whether name is prefix or below it; everything is below the empty prefix.
func isBelow(name, prefix string) bool {
	return prefix == "" || name == prefix ||
		len(name) > len(prefix) && name[len(prefix)] == '/' && strings.HasPrefix(name, prefix)
}
