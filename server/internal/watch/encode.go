package watch

import (
	"encoding/binary"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// Flags for the optional field groups of an encoded event. They must fit in one byte.
const (
	withGrant   = 1 << iota // Grant
	withClaims              // Claims, if distinct from Grant.Claims
	sameClaims              // Claims aliases Grant.Claims
	withCycle               // Cycle and Victim
	withWords               // Ended and Detail
	withWait                // Outcome, Arrival and Converts
	withLimits              // Grant.Deadlines.Lease and MaxHold
	withParents             // Grant.Parents
)

// appendEvent encodes e for storage in a ring. The format never leaves the process, so it is
// unversioned and can change freely.
func appendEvent(b []byte, e *locktable.Event) []byte {
	parts := partsOf(e)
	b = append(b, byte(e.Kind), byte(parts))
	b = appendIndex(b, e.At)
	b = appendLarge(b, uint64(e.Session))
	b = binary.AppendUvarint(b, e.Request)
	b = appendText(b, e.Namespace)
	b = appendText(b, e.Owner)
	if parts&withGrant != 0 {
		g := &e.Grant
		b = appendLarge(b, uint64(g.ID))
		b = binary.AppendUvarint(b, uint64(g.Token)-uint64(g.ID))
		b = binary.AppendUvarint(b, uint64(g.Depth))
		b = appendLarge(b, uint64(g.Deadlines.Session))
		b = appendClaims(b, g.Claims)
	}
	if parts&withLimits != 0 {
		b = appendLarge(b, uint64(e.Grant.Deadlines.Lease))
		b = appendLarge(b, uint64(e.Grant.Deadlines.MaxHold))
	}
	if parts&withWait != 0 {
		b = append(b, byte(e.Outcome))
		b = appendIndex(b, e.Arrival)
		b = binary.AppendUvarint(b, uint64(e.Converts))
	}
	if parts&withClaims != 0 {
		b = appendClaims(b, e.Claims)
	}
	if parts&withWords != 0 {
		b = append(b, byte(e.Ended))
		b = appendText(b, e.Detail)
	}
	if parts&withCycle != 0 {
		b = appendIndex(b, e.Victim)
		b = appendCycle(b, e.Cycle)
	}
	if parts&withParents != 0 {
		b = binary.AppendUvarint(b, uint64(len(e.Grant.Parents)))
		for _, id := range e.Grant.Parents {
			b = appendLarge(b, uint64(id))
		}
	}
	return b
}

func partsOf(e *locktable.Event) (parts int) {
	g := &e.Grant
	if g.ID != 0 || g.Token != 0 || g.Depth != 0 || g.Deadlines.Session != 0 || len(g.Claims) > 0 {
		parts |= withGrant
	}
	if g.Deadlines.Lease != 0 || g.Deadlines.MaxHold != 0 {
		parts |= withLimits
	}
	if e.Outcome != 0 || e.Arrival != (locktable.Index{}) || e.Converts != 0 {
		parts |= withWait
	}
	switch {
	case len(e.Claims) == 0:
	case len(e.Claims) == len(g.Claims) && &e.Claims[0] == &g.Claims[0]:
		parts |= sameClaims
	default:
		parts |= withClaims
	}
	if e.Ended != 0 || e.Detail != "" {
		parts |= withWords
	}
	if len(e.Cycle) > 0 || e.Victim != (locktable.Index{}) {
		parts |= withCycle
	}
	if len(g.Parents) > 0 {
		parts |= withParents
	}
	return parts
}

// appendFixed64 encodes values that are usually large, for which a varint would be slower.
func appendLarge(b []byte, v uint64) []byte { return binary.LittleEndian.AppendUint64(b, v) }

func appendIndex(b []byte, i locktable.Index) []byte {
	b = appendLarge(b, i.Entry)
	return binary.AppendUvarint(b, uint64(i.Offset))
}

func appendText(b []byte, s string) []byte {
	b = binary.AppendUvarint(b, uint64(len(s)))
	return append(b, s...)
}

func appendClaims(b []byte, claims []locktable.Claim) []byte {
	b = binary.AppendUvarint(b, uint64(len(claims)))
	for i := range claims {
		b = append(b, byte(claims[i].Mode))
		b = appendText(b, claims[i].Name)
	}
	return b
}

func appendCycle(b []byte, cycle []locktable.CycleStep) []byte {
	b = binary.AppendUvarint(b, uint64(len(cycle)))
	for i := range cycle {
		s := &cycle[i]
		b = binary.AppendUvarint(b, uint64(s.Session))
		b = appendText(b, s.Owner)
		b = binary.AppendUvarint(b, s.Request)
		b = appendIndex(b, s.Arrival)
		b = append(b, byte(s.Mode))
		b = appendText(b, s.Name)
	}
	return b
}

// eventReader decodes the output of appendEvent. It does not validate its input.
type eventReader struct {
	data []byte
	text string // copy of the whole input; decoded strings are slices of it
}

// readEvent decodes an event. The result does not alias data.
func readEvent(data []byte) (e locktable.Event) {
	r := eventReader{data: data, text: string(data)}
	e.Kind = locktable.EventKind(r.byte())
	parts := r.byte()
	e.At, e.Session, e.Request = r.index(), locktable.SessionID(r.large()), r.number()
	e.Namespace, e.Owner = r.string(), r.string()
	if parts&withGrant != 0 {
		g := &e.Grant
		g.ID = locktable.GrantID(r.large())
		g.Token = locktable.Token(uint64(g.ID) + r.number())
		g.Depth = uint32(r.number())
		g.Deadlines.Session = locktable.Millis(r.large())
		g.Claims = r.claims()
	}
	if parts&withLimits != 0 {
		e.Grant.Deadlines.Lease, e.Grant.Deadlines.MaxHold = locktable.Millis(r.large()), locktable.Millis(r.large())
	}
	if parts&withWait != 0 {
		e.Outcome, e.Arrival, e.Converts = locktable.Outcome(r.byte()), r.index(), locktable.GrantID(r.number())
	}
	switch {
	case parts&sameClaims != 0:
		e.Claims = e.Grant.Claims
	case parts&withClaims != 0:
		e.Claims = r.claims()
	}
	if parts&withWords != 0 {
		e.Ended, e.Detail = locktable.EndReason(r.byte()), r.string()
	}
	if parts&withCycle != 0 {
		e.Victim, e.Cycle = r.index(), r.cycle()
	}
	if parts&withParents != 0 {
		for range r.number() {
			e.Grant.Parents = append(e.Grant.Parents, locktable.GrantID(r.large()))
		}
	}
	return e
}

func (r *eventReader) byte() byte {
	b := r.data[0]
	r.data = r.data[1:]
	return b
}

func (r *eventReader) number() (v uint64) {
	v, r.data = readNumber(r.data)
	return v
}

func readNumber(data []byte) (uint64, []byte) {
	v, n := binary.Uvarint(data)
	return v, data[n:]
}

func (r *eventReader) large() uint64 {
	v := binary.LittleEndian.Uint64(r.data)
	r.data = r.data[8:]
	return v
}

func (r *eventReader) index() locktable.Index {
	return locktable.Index{Entry: r.large(), Offset: uint32(r.number())}
}

func (r *eventReader) string() string {
	n := int(r.number())
	at := len(r.text) - len(r.data)
	r.data = r.data[n:]
	return r.text[at : at+n]
}

func (r *eventReader) claims() []locktable.Claim {
	n := r.number()
	if n == 0 {
		return nil
	}
	claims := make([]locktable.Claim, n)
	for i := range claims {
		claims[i].Mode = locktable.Mode(r.byte())
		claims[i].Name = r.string()
	}
	return claims
}

func (r *eventReader) cycle() []locktable.CycleStep {
	n := r.number()
	if n == 0 {
		return nil
	}
	cycle := make([]locktable.CycleStep, n)
	for i := range cycle {
		s := &cycle[i]
		s.Session, s.Owner = locktable.SessionID(r.number()), r.string()
		s.Request, s.Arrival = r.number(), r.index()
		s.Mode, s.Name = locktable.Mode(r.byte()), r.string()
	}
	return cycle
}
