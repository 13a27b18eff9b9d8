// Package arch tests the import rules of docs/design/architecture.md, and one rule of style.
package arch
