package locktable

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Table is the lock state machine. It has no internal locking. Apply, Hash and Snapshot need
// exclusive access, while views and simple accessors may run concurrently with each other.
//
// It has one implementation. If that were exported, each importing package would compile the generic
// containers of the state again, which doubles the build time of the server.
type Table interface {
	// Apply executes one batch in the order of HF-2.8:
	//
	//  1. Advance cluster time, begin a term, and renew the sessions and leases that the commands refer to.
	//  2. Fire the timers that are due, and drain the backlog as far as the budget allows.
	//  3. Execute the commands. A rejected command does not affect the others (HF-7.6).
	//
	// The caller must have validated names, modes and ranges, and must not pass a batch whose Version
	// exceeds lockcmd.MaxSemanticsVersion.
	Apply(b lockcmd.Batch) lockcmd.Effects
	// Interrupted returns the position in its batch of the command during which Apply panicked. ok is false if
	// there was no panic, or if it occurred before the first command or after the last.
	Interrupted() (offset uint32, ok bool)
	// NextDeadline returns the earliest cluster time at which something may expire. ok is false if
	// nothing depends on time advancing.
	NextDeadline() (at lockcmd.Millis, ok bool)
	// MustWait is a batching hint. It returns true if the acquire has a wait limit and another owner
	// currently holds a conflicting lock. It can return false for an acquire that would wait.
	MustWait(c *lockcmd.Acquire) bool
	// Snapshot starts a snapshot in constant time. It supersedes any earlier one.
	Snapshot() Snapshot
	// Hash returns the state hash, which replicas compare to detect divergence (HF-10.5). It is the sum
	// of the xxHash of every record. Hash rehashes recently modified entities, so it needs the same
	// exclusive access as Apply.
	Hash() uint64

	// ClusterID returns the cluster's ID, or "" before Bootstrap.
	ClusterID() string
	// Epoch returns the epoch of the last recovery, or 0.
	Epoch() uint32
	// Time returns the cluster time of the last batch.
	Time() lockcmd.Millis
	// Index returns the Raft index of the last batch.
	Index() uint64
	// SemanticsVersion returns the active semantics version.
	SemanticsVersion() uint32
	// AdmissionState returns the current policy and API tokens.
	AdmissionState() *lockcmd.AdmissionState
	// Usage returns the usage of a namespace or principal.
	Usage(scope lockcmd.QuotaScope, name string) lockcmd.Usage
	// Status returns the table's counters and settings.
	Status() Status
	// NthSessionID returns the ID of the session with the number n, counting from 1 (HF-2.1).
	NthSessionID(n uint64) lockcmd.SessionID
	// PreviousPolicy returns the policy that the last lockcmd.SetPolicy replaced, and whether that command was a
	// rollback (HF-15.4). The caller must not modify the document.
	PreviousPolicy() (previous policy.Document, rolledBack bool)

	// TokenCounter returns a value that no fencing token of this table exceeds.
	TokenCounter() uint64
	// TokenLead returns how far the token counter is ahead of a Unix time in microseconds, or 0. Until the clock has
	// caught up, a new term does not raise the counter (HF-6.5).
	TokenLead(now int64) lockcmd.Millis
	// FirstTokenOf is lockcmd.FirstToken on the scale of this table.
	FirstTokenOf(epoch uint32) lockcmd.Token
	// MinNextEpoch returns the lowest epoch that is above the table's epoch and all of its tokens.
	MinNextEpoch() uint32
	// MayProveRevert reports whether a command in this unknown session could prove a revert.
	MayProveRevert(id lockcmd.SessionID) bool
	// GraceRemaining returns the cluster time until grants resume, or 0.
	GraceRemaining() lockcmd.Millis
	// GraceCause returns the reason for the current grace period.
	GraceCause() lockcmd.GraceCause
	// LongestTTL returns the longest TTL of a live session.
	LongestTTL() (ttl lockcmd.Millis)
	// BlockedAfterGrace counts the tombstones that outlast the grace period, and returns the time until the
	// last of them expires.
	BlockedAfterGrace() (count int, longest lockcmd.Millis)
	// HasAccessState reports whether a policy or an API token is stored.
	HasAccessState() bool

	// Sharding returns the cluster's name, role and directory.
	Sharding() lockcmd.Sharding
	// Guard returns the guard that commands must carry.
	Guard() lockcmd.IncarnationGuard
	// DirectoryRevision returns the number of successful lockcmd.UpdateDirectory commands.
	DirectoryRevision() uint64
	// DirectoryRecord returns the value of a record, or nil. The caller may retain it, but must not modify it.
	DirectoryRecord(key string) []byte
	// ExportTokens encodes the unrevoked API tokens for lockcmd.SyncTokens. The result changes only when they do.
	ExportTokens() []byte
	// Placement is short for AdmissionState().Placement.
	Placement(namespace string) lockcmd.Placement
	// Placements returns the placements that have been set, sorted by namespace.
	Placements() (all []lockcmd.Placement)
	// DrainingPlacements returns the placements that are Draining or Revoking, sorted by namespace.
	DrainingPlacements() (all []lockcmd.Placement)
	// Remaining counts the grants of a namespace, including ending ones, and its tombstones.
	Remaining(namespace string) (grants, tombstones int)
	// ExportSettings encodes the policy entries and freezes of a namespace. The result is never empty.
	ExportSettings(namespace string) []byte
	// CheckImport returns the reason why a lockcmd.SetPlacement with these settings would be refused now, or nil.
	CheckImport(namespace string, settings []byte) error
	// CheckExport fails if the tombstones of a namespace are too large for a move. With revoke, each grant counts
	// as a tombstone. It returns the memory that they need in the target, in counted bytes (HF-16.2).
	CheckExport(namespace string, revoke bool) (memory int64, err error)
	// CheckRoom fails unless the cluster has memory for so many more counted bytes (HF-16.11).
	CheckRoom(memory int64) error
	// ExportTombstones encodes the tombstones with IDs above after, until they reach pageBytes, which must not
	// exceed ExportPageBytes. Successive pages are certain to have all tombstones only if the namespace is Sealed.
	ExportTombstones(namespace string, after lockcmd.GrantID, pageBytes int) (page TombstonePage)
	// ImportedPages returns the Index that the next lockcmd.ImportTombstones for a generation must have.
	ImportedPages(namespace string, generation uint64) uint32

	// DetectV0 switches a new table to version 0 if the commands, which the caller is about to apply, have a Bootstrap
	// of 9e9b5447.
	DetectV0(commands []lockcmd.Command)
	// Migration returns the command that ends version 0, or nil if the table has another version.
	Migration() *lockcmd.SetSemantics
	// AssumeV0Recovery raises the token counter of a table that is about to be recovered to where 9e9b5447 would have
	// started an epoch.
	AssumeV0Recovery(epoch uint32)
}
