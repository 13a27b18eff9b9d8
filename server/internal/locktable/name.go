package locktable

import (
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
)

// Limits and defaults for lock names and namespaces (HF-1.1, HF-1.2).
const (
	MaxNameBytes      = lockname.MaxNameBytes
	MaxNameSegments   = lockname.MaxNameSegments
	MaxNamespaceBytes = lockname.MaxNamespaceBytes
	DefaultNamespace  = "default"
)

// NameError describes an invalid lock name or namespace.
type NameError = lockname.Error

// ValidateName returns a *NameError unless name is a valid, unreserved lock name (HF-1.1).
func ValidateName(name string) error { return lockname.Validate(name) }

// ValidateNamespace returns a *NameError unless namespace is valid and unreserved (HF-1.2).
func ValidateNamespace(namespace string) error { return lockname.ValidateNamespace(namespace) }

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
