package lockcmd

import "errors"

// MaxSemanticsVersion is the highest semantics version that this build can apply (HF-10.7). Increase
// it when a release adds a command or a field, or changes the effect of an existing one.
const MaxSemanticsVersion = Version5

// Version2 adds BeginTerm, EndGrace and the proof of a revert (HF-6.5, HF-6.6, HF-23.10).
const Version2 = 2

// Version3 shares the limits on freezes and deadlock reports among tenants (HF-8.5, HF-28.7).
// It also lets a holder shorten its lease (HF-28.3).
const Version3 = 3

// Version4 adds required parents, changes of metadata, numbered permits and resizing (HF-5.6, HF-5.7, HF-27.10, HF-27.11).
const Version4 = 4

// Version5 adds cached grants (HF-32).
const Version5 = 5

// InitialVersion is the semantics version of a new table.
const InitialVersion = 1

// ErrUnsupportedVersion is returned by Restore for a snapshot that uses a semantics version, record
// kind or extension that this build does not know.
var ErrUnsupportedVersion = errors.New("snapshot was written by a newer version of Holdfast")

// ErrCorrupt is returned by Restore for a truncated, malformed or inconsistent snapshot.
var ErrCorrupt = errors.New("corrupt lock table snapshot")

// ErrSnapshotClosed is returned when a snapshot is read after it was closed or superseded.
var ErrSnapshotClosed = errors.New("snapshot was closed or superseded by a newer one")
