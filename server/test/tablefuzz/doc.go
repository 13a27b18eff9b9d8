// Package tablefuzz is a coverage-guided fuzz test of the lock table and of everything that consumes its
// output. See docs/design/testing.md.
//
// An input is a script, and any string is a valid one. An upper-case letter starts a step, a lower-case letter
// starts an option of that step, a byte from 128 abbreviates a whole step, and any other byte except a space is a
// value from 0 to 15 that selects from a short list. A missing value is 0, which selects the most ordinary choice.
// A mutation therefore changes one step and leaves the meaning of the others alone. For example:
//
//	A004c    session 0 acquires team in IS, and the next name, team/x, in X
//	F1       an operator freezes team
//	V        the holder of the newest grant converts its first claim to the next stronger mode, IX
//
// Values before the first step lower the fields of lockcmd.Tuning, in order. script_test.go lists the steps
// and options.
package tablefuzz
