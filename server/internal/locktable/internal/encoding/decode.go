package encoding

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/codec"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Decoder reads the table's types from one record. Errors are sticky, and are reported by end.
type Decoder struct {
	codec.Decoder
	V0 bool // the record is in the encoding of semantics version 0
}

func NewDecoder(data string) *Decoder { return &Decoder{Decoder: codec.NewDecoder(data)} }

func DecodeList[T any](d *Decoder, decode func(*Decoder) T) (list []T) {
	for n := d.Size(); n > 0 && !d.Failed(); n-- {
		list = append(list, decode(d))
	}
	return list
}

func (d *Decoder) Strings() (list []string) {
	for range d.Size() {
		list = append(list, d.Text())
	}
	return list
}

func (d *Decoder) Index() lockcmd.Index {
	return lockcmd.Index{Entry: d.Uint(), Offset: uint32(d.Uint())}
}

func (d *Decoder) Mode() lockcmd.Mode {
	m := d.Uint()
	if m >= uint64(lockcmd.ModeCount) {
		d.FailIf(true)
		return lockcmd.None
	}
	return lockcmd.Mode(m)
}

// Claim reads the fields that follow the name of a claim.
func (d *Decoder) Claim(name string) lockcmd.Claim {
	if d.Extension(encodedPermits) {
		return lockcmd.Claim{Name: name, Mode: lockcmd.IX, Permits: uint32(d.Uint()), Take: uint32(d.Uint())}
	}
	if d.Extension(encodedNumbered) {
		return lockcmd.Claim{Name: name, Mode: lockcmd.IX, Numbered: true, Slots: lockcmd.Slots(d.Text()), Permits: uint32(d.Uint()), Take: uint32(d.Uint())}
	}
	return lockcmd.Claim{Name: name, Mode: d.Mode()}
}

func (d *Decoder) Claims() []lockcmd.Claim {
	claims := make([]lockcmd.Claim, d.Size())
	for i := range claims {
		claims[i] = d.Claim(d.Text())
	}
	return claims
}

func (d *Decoder) GrantIDs(tag ExtensionTag) (ids []lockcmd.GrantID) {
	if !d.Extension(tag) {
		return nil
	}
	for range d.Size() {
		ids = append(ids, lockcmd.GrantID(d.Int()))
	}
	return ids
}

func (d *Decoder) Numbers(tag ExtensionTag) []uint32 {
	if !d.Extension(tag) {
		return nil
	}
	return DecodeList(d, func(d *Decoder) uint32 { return uint32(d.Uint()) })
}

func (d *Decoder) QuotaLimit() (q lockcmd.QuotaLimit) {
	if d.Extension(ExtQuota) {
		q = lockcmd.QuotaLimit{Scope: lockcmd.QuotaScope(d.Uint()), Resource: lockcmd.Resource(d.Uint()), Max: d.Uint()}
		d.FailIf(q.Scope >= lockcmd.ScopeCount || q.Resource == lockcmd.NoResource || q.Resource > lockcmd.ResourceMemory)
	}
	return q
}

func (d *Decoder) Steps() []lockcmd.CycleStep {
	steps := make([]lockcmd.CycleStep, d.Size())
	for i := range steps {
		steps[i] = lockcmd.CycleStep{Session: lockcmd.SessionID(d.Uint()), Owner: d.Text(), Request: d.Uint(), Arrival: d.Index(), Name: d.Text(), Mode: d.Mode()}
	}
	return steps
}

func (d *Decoder) Cause() *lockcmd.Cause {
	if !d.Extension(ExtCause) {
		return nil
	}
	return &lockcmd.Cause{Code: lockcmd.CauseCode(d.Uint()), Names: [...]string{d.Text(), d.Text()}, Numbers: [...]int64{d.Int(), d.Int(), d.Int(), d.Int()}}
}

func (d *Decoder) GrantOptions() (o lockcmd.GrantOptions) {
	if d.Extension(ExtLease) {
		o.Lease = d.Int()
	}
	if d.Extension(ExtMaxHold) {
		o.MaxHold = d.Int()
	}
	if d.Extension(ExtLockDelay) {
		o.LockDelay = d.Int()
	}
	if d.Extension(ExtMetadata) {
		o.Metadata = d.Text()
	}
	if d.Extension(ExtMinHold) {
		o.MinHold = d.Int()
	}
	o.NotifyContention = d.Extension(ExtNotifyContention)
	if d.Extension(ExtDeclaration) {
		o.Declaration = d.declaration()
	}
	return o
}

func (d *Decoder) declaration() *lockcmd.Declaration {
	return &lockcmd.Declaration{ID: d.Text(), Claims: DecodeList(d, func(d *Decoder) lockcmd.Claim {
		return lockcmd.Claim{Name: d.Text(), Mode: d.Mode(), Permits: uint32(d.Uint()), Take: uint32(d.Uint())}
	})}
}

func (d *Decoder) ReleaseNotice() *lockcmd.ReleaseNotice {
	if !d.Extension(ExtReleaseNotice) {
		return nil
	}
	if d.V0 {
		return &lockcmd.ReleaseNotice{ByOperator: d.Bool(), Reason: d.Text(), Deadline: d.Int()}
	}
	return &lockcmd.ReleaseNotice{ByOperator: d.Bool(), ForMove: d.Bool(), Reason: d.Text(), Deadline: d.Int(), Principal: d.Text()}
}

func (d *Decoder) DirectoryRecord() catalog.DirectoryRecord {
	return catalog.DirectoryRecord{Key: d.Text(), Value: []byte(d.BorrowText())}
}
