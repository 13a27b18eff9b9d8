package locktable

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// Limits and defaults for lock names and namespaces (HF-1.1, HF-1.2).
const (
	MaxNameBytes      = 512
	MaxNameSegments   = 32
	MaxNamespaceBytes = 63
	DefaultNamespace  = "default"
)

// NameError describes an invalid lock name or namespace.
type NameError struct {
	Problem string // for example, "empty segment at byte 7"
	Limit   string // the allowed range or characters; may be empty
}

func (e *NameError) Error() string {
	if e.Limit == "" {
		return e.Problem
	}
	return e.Problem + "; " + e.Limit + " allowed"
}

// ValidateName returns a *NameError unless name is a valid, unreserved lock name (HF-1.1).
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
		if r < ' ' || r >= 0x7f && r < 0xa0 { // Unicode category Cc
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

// ValidateNamespace returns a *NameError unless namespace is valid and unreserved (HF-1.2).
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

// ancestors calls visit for each ancestor of name, from the root down (HF-1.3).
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

// parentOf returns the parent of name, or "" for a top-level name.
func parentOf(name string) string { return name[:max(0, strings.LastIndexByte(name, '/'))] }

// inSubtree reports whether name is prefix or one of its descendants. The empty prefix matches
// every name.
func inSubtree(name, prefix string) bool {
	return prefix == "" || name == prefix ||
		len(name) > len(prefix) && name[len(prefix)] == '/' && strings.HasPrefix(name, prefix)
}
