package locktable

import "strings"

// GrantOptions are the settings that an acquire passes on to its grant. A zero field disables the option.
type GrantOptions struct {
	Lease     Millis // the grant expires unless it is renewed within this duration (HF-2.5)
	MaxHold   Millis // the grant expires after this duration regardless of renewals
	MinHold   Millis // the claims stay taken for this long after the grant was made (HF-28.1)
	LockDelay Millis // how long the claims stay blocked after an unclean end (HF-4.11)
	Metadata  string // opaque; returned by reads

	NotifyContention bool // a conflicting waiter causes a release request (HF-28.9)

	Declaration *Declaration // the maximum claims of the job (HF-29.5)
}

// clone returns a copy that shares no memory with the log entry, except for the declaration, which
// checkPrevention replaces.
func (o GrantOptions) clone() GrantOptions {
	o.Metadata = strings.Clone(o.Metadata)
	return o
}

// grantOptions encodes the options of a grant, a waiting request or a request digest. It writes
// extensions, so it must follow all fixed fields.
func (e *encoder) grantOptions(o *GrantOptions) {
	if e.extension(extLease, o.Lease != 0) {
		e.Int(o.Lease)
	}
	if e.extension(extMaxHold, o.MaxHold != 0) {
		e.Int(o.MaxHold)
	}
	if e.extension(extLockDelay, o.LockDelay != 0) {
		e.Int(o.LockDelay)
	}
	if e.extension(extMetadata, o.Metadata != "") {
		e.Text(o.Metadata)
	}
	if e.extension(extMinHold, o.MinHold != 0) {
		e.Int(o.MinHold)
	}
	e.extension(extNotifyContention, o.NotifyContention)
	if e.extension(extDeclaration, o.Declaration != nil) {
		e.declaration(o.Declaration)
	}
}

func (d *decoder) grantOptions() (o GrantOptions) {
	if d.extension(extLease) {
		o.Lease = d.Int()
	}
	if d.extension(extMaxHold) {
		o.MaxHold = d.Int()
	}
	if d.extension(extLockDelay) {
		o.LockDelay = d.Int()
	}
	if d.extension(extMetadata) {
		o.Metadata = d.Text()
	}
	if d.extension(extMinHold) {
		o.MinHold = d.Int()
	}
	o.NotifyContention = d.extension(extNotifyContention)
	if d.extension(extDeclaration) {
		o.Declaration = d.declaration()
	}
	return o
}
