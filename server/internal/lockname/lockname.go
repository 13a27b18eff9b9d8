// Package lockname defines the syntax of lock names and namespaces.
package lockname

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// Limits for lock names and namespaces (HF-1.1, HF-1.2).
const (
	MaxNameBytes      = 512
	MaxNameSegments   = 32
	MaxNamespaceBytes = 63
)

// Error describes an invalid lock name or namespace.
type Error struct {
	Problem string // for example, "empty segment at byte 7"
	Limit   string // the allowed range or characters; may be empty
}

func (e *Error) Error() string {
	if e.Limit == "" {
		return e.Problem
	}
	return e.Problem + "; " + e.Limit + " allowed"
}

// Validate returns an *Error unless name is a valid, unreserved lock name (HF-1.1).
func Validate(name string) error {
	switch {
	case name == "":
		return &Error{Problem: "empty", Limit: "1 to 32 segments"}
	case len(name) > MaxNameBytes:
		return &Error{Problem: fmt.Sprintf("%d bytes", len(name)), Limit: "at most 512 bytes"}
	case !utf8.ValidString(name):
		return &Error{Problem: "not valid UTF-8"}
	}
	if n := strings.Count(name, "/") + 1; n > MaxNameSegments {
		return &Error{Problem: fmt.Sprintf("%d segments", n), Limit: "at most 32 segments"}
	}
	for at, r := range name {
		if r < ' ' || r >= 0x7f && r < 0xa0 { // Unicode category Cc
			return &Error{Problem: fmt.Sprintf("control character %U at byte %d", r, at)}
		}
		if r == utf8.RuneError {
			return &Error{Problem: fmt.Sprintf("replacement character U+FFFD at byte %d", at)}
		}
	}
	at := 0
	for segment := range strings.SplitSeq(name, "/") {
		if problem := segmentProblem(segment); problem != "" {
			return &Error{Problem: fmt.Sprintf("%s at byte %d", problem, at)}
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

// ValidateNamespace returns an *Error unless namespace is valid and unreserved (HF-1.2).
func ValidateNamespace(namespace string) error {
	if namespace == "" {
		return &Error{Problem: "empty"}
	}
	if len(namespace) > MaxNamespaceBytes {
		return &Error{Problem: fmt.Sprintf("%d bytes", len(namespace)), Limit: "at most 63 bytes"}
	}
	for at := range len(namespace) {
		c := namespace[at]
		switch {
		case c >= 'a' && c <= 'z':
		case at > 0 && (c >= '0' && c <= '9' || c == '-'):
		case at == 0:
			return &Error{Problem: "must begin with a letter from a to z"}
		default:
			return &Error{
				Problem: fmt.Sprintf("character that is not allowed at byte %d", at),
				Limit:   "a to z, 0 to 9 and -",
			}
		}
	}
	if strings.HasPrefix(namespace, "sys") {
		return &Error{Problem: fmt.Sprintf("%q is reserved (it begins with sys)", namespace)}
	}
	return nil
}

// InSubtree reports whether name is prefix or one of its descendants. The empty prefix matches
// every name.
func InSubtree(name, prefix string) bool {
	return prefix == "" || name == prefix ||
		len(name) > len(prefix) && name[len(prefix)] == '/' && strings.HasPrefix(name, prefix)
}
