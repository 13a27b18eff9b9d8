// Package encoding encodes the plain values of which snapshot records and request digests consist, and lists the kinds of
// records and the tags of their extensions. Every byte is stored on disk; extension.go explains how to add a field.
package encoding

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/codec"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

type RecordKind byte

const (
	RecordGlobals RecordKind = iota + 1
	RecordSession
	RecordDedup
	RecordGrant
	RecordRequest
	RecordTombstone
	RecordNonce
	RecordBacklog
	RecordReport
	RecordPolicy
	RecordToken
	RecordFreeze
	RecordPlacement
	RecordDirectory

	FirstUnknownRecord
)

// Encoder appends the table's types to a record.
type Encoder struct{ codec.Encoder }

func (e *Encoder) Kind(k RecordKind)     { e.Byte(byte(k)) }
func (e *Encoder) Index(i lockcmd.Index) { e.Uint(i.Entry); e.Uint(uint64(i.Offset)) }

func EncodeList[T any](e *Encoder, list []T, encode func(*Encoder, T)) {
	e.Uint(uint64(len(list)))
	for _, element := range list {
		encode(e, element)
	}
}

func (e *Encoder) Strings(list []string) {
	e.Uint(uint64(len(list)))
	for _, s := range list {
		e.Text(s)
	}
}

func (e *Encoder) Claims(claims []lockcmd.Claim) {
	e.Uint(uint64(len(claims)))
	for _, c := range claims {
		e.Claim(c)
	}
}

// These take the place of the mode in a claim for permits, whose mode is always IX.
const (
	encodedPermits  = 0x40
	encodedNumbered = 0x41
)

func (e *Encoder) Claim(c lockcmd.Claim) {
	e.Text(c.Name)
	if c.Permits == 0 && c.Take == 0 {
		e.Uint(uint64(c.Mode))
		return
	}
	if e.Extension(encodedNumbered, c.Numbered) {
		e.Text(string(c.Slots))
	} else {
		e.Uint(encodedPermits)
	}
	e.Uint(uint64(c.Permits))
	e.Uint(uint64(c.Take))
}

func (e *Encoder) GrantIDs(tag ExtensionTag, ids []lockcmd.GrantID) {
	if !e.Extension(tag, len(ids) > 0) {
		return
	}
	e.Uint(uint64(len(ids)))
	for _, id := range ids {
		e.Int(int64(id))
	}
}

func (e *Encoder) Numbers(tag ExtensionTag, numbers []uint32) {
	if e.Extension(tag, len(numbers) > 0) {
		EncodeList(e, numbers, func(e *Encoder, n uint32) { e.Uint(uint64(n)) })
	}
}

func (e *Encoder) Steps(steps []lockcmd.CycleStep) {
	e.Uint(uint64(len(steps)))
	for _, s := range steps {
		e.Uint(uint64(s.Session))
		e.Text(s.Owner)
		e.Uint(s.Request)
		e.Index(s.Arrival)
		e.Text(s.Name)
		e.Uint(uint64(s.Mode))
	}
}

func (e *Encoder) Cause(c *lockcmd.Cause) {
	if !e.Extension(ExtCause, c != nil) {
		return
	}
	e.Uint(uint64(c.Code))
	for _, name := range c.Names {
		e.Text(name)
	}
	for _, n := range c.Numbers {
		e.Int(n)
	}
}

// GrantOptions encodes the options of a grant, a waiting request or a request digest. It writes
// extensions, so it must follow all fixed fields.
func (e *Encoder) GrantOptions(o *lockcmd.GrantOptions) {
	if e.Extension(ExtLease, o.Lease != 0) {
		e.Int(o.Lease)
	}
	if e.Extension(ExtMaxHold, o.MaxHold != 0) {
		e.Int(o.MaxHold)
	}
	if e.Extension(ExtLockDelay, o.LockDelay != 0) {
		e.Int(o.LockDelay)
	}
	if e.Extension(ExtMetadata, o.Metadata != "") {
		e.Text(o.Metadata)
	}
	if e.Extension(ExtMinHold, o.MinHold != 0) {
		e.Int(o.MinHold)
	}
	e.Extension(ExtNotifyContention, o.NotifyContention)
	if e.Extension(ExtDeclaration, o.Declaration != nil) {
		e.declaration(o.Declaration)
	}
}

func (e *Encoder) declaration(d *lockcmd.Declaration) {
	e.Text(d.ID)
	EncodeList(e, lockcmd.SortClaims(d.Claims), func(e *Encoder, c lockcmd.Claim) {
		e.Text(c.Name)
		e.Uint(uint64(c.Mode))
		e.Uint(uint64(c.Permits))
		e.Uint(uint64(c.Take))
	})
}

func (e *Encoder) ReleaseNotice(n *lockcmd.ReleaseNotice) {
	if e.Extension(ExtReleaseNotice, n != nil) {
		e.Bool(n.ByOperator)
		e.Bool(n.ForMove)
		e.Text(n.Reason)
		e.Int(n.Deadline)
		e.Text(n.Principal)
	}
}
