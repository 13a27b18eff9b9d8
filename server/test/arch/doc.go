// Package arch holds the test of who may import whom (docs/design/architecture.md, section 4). It has
// no other content.
package arch
