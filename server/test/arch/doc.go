// Package arch tests the import rules described in docs/design/architecture.md.
package arch
