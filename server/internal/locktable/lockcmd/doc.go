// Package lockcmd declares what goes into the lock table and what comes out of it: commands, results and
// events, and the limits and versions that apply to them. They are plain values, so the packages that build,
// encode or consume them do not depend on the table.
//
// Citations such as HF-4.5 refer to docs/reference/semantics.md.
package lockcmd
