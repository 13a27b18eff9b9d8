package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

// grantOptions encodes the options of a grant, a waiting request or a request digest. It writes
// extensions, so it must follow all fixed fields.
func (e *encoder) grantOptions(o *lockcmd.GrantOptions) {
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

func (d *decoder) grantOptions() (o lockcmd.GrantOptions) {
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
