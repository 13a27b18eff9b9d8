package encoding

import (
	"fmt"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Extensions let the replicated state gain fields without breaking upgrades (HF-10.7).
//
// A record consists of its kind, its fixed fields, and any number of extensions. The fixed fields
// never change. An extension is a tag followed by a value, and is omitted when the value is zero:
//
//	grant without options:   04 <fixed fields>
//	grant with a 5 s lease:  04 <fixed fields> 01 90 4e    (ExtLease, then 5000 as a zigzag varint)
//
// State that does not use a new field therefore has the same bytes, and the same hash, in old and
// new builds. Request digests use the same scheme.
//
// To add a field:
//
//  1. Append a tag below.
//  2. Write and read it after the record's fixed fields, at the same point in encode and decode.
//     Do not reorder existing extensions.
//  3. Increase lockcmd.MaxSemanticsVersion and keep the field zero under older versions, usually by
//     returning the new version from Command.MinVersion when the command sets the field.
//  4. Set the field in a new golden log. The golden files may only gain lines; see
//     docs/design/adding-a-command.md.

// ExtensionTag identifies an optional field. Tags are shared by all record kinds. They are stored on
// disk, so they must never be renumbered or reused.
type ExtensionTag byte

const (
	ExtLease ExtensionTag = iota + 1
	ExtMaxHold
	ExtLockDelay
	ExtMetadata
	ExtParents
	ExtMemoryFull // has no value
	ExtGroups
	ExtPrincipal
	ExtQuota
	ExtLockPolicies
	ExtMinHold
	ExtWaiveMinHold     // has no value
	ExtNotifyContention // has no value
	ExtReleaseNotice
	ExtSuspension
	ExtGraceEnd
	ExtDeclaration
	ExtSharding
	ExtCause
	ExtCapacity
	ExtReserved
	ExtHoldLimit
	ExtReviewNext // has no value
	ExtEnclosing
	ExtMinHoldOnly // has no value
	ExtPreviousPolicy
	ExtRolledBack // has no value
	ExtImposed    // has no value
	ExtGraceCause
	ExtTerm
	ExtRenewedIn
	ExtRequired
	ExtSlotLimits
	ExtResize
	ExtCached

	FirstUnknownTag
)

// Extension writes tag if present is true, and returns present. The caller then writes the value.
func (e *Encoder) Extension(tag ExtensionTag, present bool) bool {
	if present {
		e.Byte(byte(tag))
	}
	return present
}

// Extension consumes tag and returns true if it is next in the record. The caller then reads the value.
func (d *Decoder) Extension(tag ExtensionTag) bool { return d.Accept(byte(tag)) }

// End returns an error unless the whole record was decoded. An unknown extension cannot be skipped,
// because the replica would diverge from those that understand it.
func (d *Decoder) End(record string) error {
	switch rest := d.Rest(); {
	case rest != "" && !d.Failed() && ExtensionTag(rest[0]) >= FirstUnknownTag:
		return fmt.Errorf("%w: unknown extension %d in a record of kind %d", lockcmd.ErrUnsupportedVersion, rest[0], record[0])
	case !d.Done():
		return fmt.Errorf("%w: malformed record of kind %d", lockcmd.ErrCorrupt, record[0])
	}
	return nil
}
