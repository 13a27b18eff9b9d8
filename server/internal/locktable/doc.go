// Package locktable implements Holdfast's lock semantics as a deterministic state machine.
//
// [Table.Apply] takes a batch of commands and a cluster time, and returns results and events. The
// package does no I/O, reads no clock and starts no goroutines, and its output never depends on
// randomness or map order. Replicas that apply the same log therefore reach the same state.
//
// This package is the engine: it executes commands, and is the only one that writes results and events. The state and
// the rules that it applies are in the packages below internal.
//
// Citations such as HF-4.5 refer to docs/reference/semantics.md. DESIGN.md has a file map and
// follows an acquire through the code.
package locktable
