package watch

import (
	"encoding/binary"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Flags for the optional field groups of an encoded event.
const (
	hasGrant          = 1 << iota // Grant
	hasClaims                     // Claims, if distinct from Grant.Claims
	hasGrantClaims                // Claims aliases Grant.Claims
	hasCycle                      // Cycle and Victim
	hasEndReason                  // Ended and Detail
	hasOutcome                    // Outcome, Arrival and Converts
	hasDeadlines                  // Grant.Deadlines.Lease and MaxHold
	hasParents                    // Grant.Parents
	hasNotice                     // Grant.Notice
	hasOperatorNotice             // its Reason and Deadline
	hasMoveNotice                 // its ForMove
	hasCause                      // Cause
	isCached                      // Grant.Cached
	wasCached                     // Grant.WasCached
)

// appendEvent encodes e for storage in a ring. The format never leaves the process, so it is
// unversioned and can change freely.
func appendEvent(b []byte, e *lockcmd.Event) []byte {
	flags := flagsOf(e)
	b = binary.AppendUvarint(append(b, byte(e.Kind)), uint64(flags))
	b = appendIndex(b, e.At)
	b = appendFixed64(b, uint64(e.Session))
	b = binary.AppendUvarint(b, e.Request)
	b = appendString(b, e.Namespace)
	b = appendString(b, e.Principal)
	b = appendString(b, e.Owner)
	if flags&hasGrant != 0 {
		g := &e.Grant
		b = appendFixed64(b, uint64(g.ID))
		b = binary.AppendUvarint(b, uint64(g.Token)-uint64(g.ID))
		b = binary.AppendUvarint(b, uint64(g.Depth))
		b = appendFixed64(b, uint64(g.Deadlines.Session))
		b = appendClaims(b, g.Claims)
	}
	if flags&hasDeadlines != 0 {
		b = appendFixed64(b, uint64(e.Grant.Deadlines.Lease))
		b = appendFixed64(b, uint64(e.Grant.Deadlines.MaxHold))
	}
	if flags&hasOutcome != 0 {
		b = append(b, byte(e.Outcome))
		b = appendIndex(b, e.Arrival)
		b = binary.AppendUvarint(b, uint64(e.Converts))
	}
	if flags&hasClaims != 0 {
		b = appendClaims(b, e.Claims)
	}
	if flags&hasEndReason != 0 {
		b = append(b, byte(e.Ended))
		b = appendString(b, e.Detail)
	}
	if flags&hasCause != 0 {
		b = appendFixed64(append(b, byte(e.Cause.Code)), uint64(e.Cause.Numbers[0]))
	}
	if flags&hasCycle != 0 {
		b = appendIndex(b, e.Victim)
		b = appendCycle(b, e.Cycle)
	}
	if flags&hasParents != 0 {
		b = binary.AppendUvarint(b, uint64(len(e.Grant.Parents)))
		for _, id := range e.Grant.Parents {
			b = appendFixed64(b, uint64(id))
		}
	}
	if flags&hasOperatorNotice != 0 {
		b = appendString(b, e.Grant.Notice.Reason)
		b = appendFixed64(b, uint64(e.Grant.Notice.Deadline))
	}
	return b
}

func flagsOf(e *lockcmd.Event) (flags int) {
	g := &e.Grant
	if g.ID != 0 || g.Token != 0 || g.Depth != 0 || g.Deadlines.Session != 0 || len(g.Claims) > 0 {
		flags |= hasGrant
	}
	if g.Deadlines.Lease != 0 || g.Deadlines.MaxHold != 0 {
		flags |= hasDeadlines
	}
	if e.Outcome != 0 || e.Arrival != (lockcmd.Index{}) || e.Converts != 0 {
		flags |= hasOutcome
	}
	switch {
	case len(e.Claims) == 0:
	case len(e.Claims) == len(g.Claims) && &e.Claims[0] == &g.Claims[0]:
		flags |= hasGrantClaims
	default:
		flags |= hasClaims
	}
	if e.Ended != 0 || e.Detail != "" {
		flags |= hasEndReason
	}
	if e.Cause != nil {
		flags |= hasCause
	}
	if len(e.Cycle) > 0 || e.Victim != (lockcmd.Index{}) {
		flags |= hasCycle
	}
	if len(g.Parents) > 0 {
		flags |= hasParents
	}
	if g.Cached {
		flags |= isCached
	}
	if g.WasCached {
		flags |= wasCached
	}
	if g.Notice != nil {
		flags |= hasNotice
		if g.Notice.ByOperator {
			flags |= hasOperatorNotice
		}
		if g.Notice.ForMove {
			flags |= hasMoveNotice
		}
	}
	return flags
}

// appendFixed64 encodes values that are usually large, for which a varint would be slower.
func appendFixed64(b []byte, v uint64) []byte { return binary.LittleEndian.AppendUint64(b, v) }

func appendIndex(b []byte, i lockcmd.Index) []byte {
	b = appendFixed64(b, i.Entry)
	return binary.AppendUvarint(b, uint64(i.Offset))
}

func appendString(b []byte, s string) []byte {
	b = binary.AppendUvarint(b, uint64(len(s)))
	return append(b, s...)
}

func appendClaims(b []byte, claims []lockcmd.Claim) []byte {
	b = binary.AppendUvarint(b, uint64(len(claims)))
	for i := range claims {
		b = append(b, byte(claims[i].Mode))
		b = appendString(b, claims[i].Name)
		b = binary.AppendUvarint(b, uint64(claims[i].Take))
		if claims[i].Take > 0 {
			b = binary.AppendUvarint(b, uint64(claims[i].Permits))
			b = appendNumbering(b, &claims[i])
		}
	}
	return b
}

func appendNumbering(b []byte, c *lockcmd.Claim) []byte {
	if !c.Numbered {
		return append(b, 0)
	}
	return appendString(append(b, 1), string(c.Slots))
}

func appendCycle(b []byte, cycle []lockcmd.CycleStep) []byte {
	b = binary.AppendUvarint(b, uint64(len(cycle)))
	for i := range cycle {
		s := &cycle[i]
		b = binary.AppendUvarint(b, uint64(s.Session))
		b = appendString(b, s.Owner)
		b = binary.AppendUvarint(b, s.Request)
		b = appendIndex(b, s.Arrival)
		b = append(b, byte(s.Mode))
		b = appendString(b, s.Name)
	}
	return b
}

// eventReader decodes the output of appendEvent. It does not validate its input.
type eventReader struct {
	data []byte
	str  string // copy of the whole input; decoded strings are slices of it
}

// readEvent decodes an event. The result does not alias data.
func readEvent(data []byte) (e lockcmd.Event) {
	r := eventReader{data: data, str: string(data)}
	e.Kind = lockcmd.EventKind(r.byte())
	flags := r.uvarint()
	e.At, e.Session, e.Request = r.index(), lockcmd.SessionID(r.fixed64()), r.uvarint()
	e.Namespace, e.Principal, e.Owner = r.string(), r.string(), r.string()
	if flags&hasGrant != 0 {
		g := &e.Grant
		g.ID = lockcmd.GrantID(r.fixed64())
		g.Token = lockcmd.Token(uint64(g.ID) + r.uvarint())
		g.Depth = uint32(r.uvarint())
		g.Deadlines.Session = lockcmd.Millis(r.fixed64())
		g.Claims = r.claims()
	}
	e.Grant.Cached, e.Grant.WasCached = flags&isCached != 0, flags&wasCached != 0
	if flags&hasDeadlines != 0 {
		e.Grant.Deadlines.Lease, e.Grant.Deadlines.MaxHold = lockcmd.Millis(r.fixed64()), lockcmd.Millis(r.fixed64())
	}
	if flags&hasOutcome != 0 {
		e.Outcome, e.Arrival, e.Converts = lockcmd.Outcome(r.byte()), r.index(), lockcmd.GrantID(r.uvarint())
	}
	switch {
	case flags&hasGrantClaims != 0:
		e.Claims = e.Grant.Claims
	case flags&hasClaims != 0:
		e.Claims = r.claims()
	}
	if flags&hasEndReason != 0 {
		e.Ended, e.Detail = lockcmd.EndReason(r.byte()), r.string()
	}
	if flags&hasCause != 0 {
		e.Cause = &lockcmd.Cause{Code: lockcmd.CauseCode(r.byte()), Numbers: [4]int64{int64(r.fixed64())}}
	}
	if flags&hasCycle != 0 {
		e.Victim, e.Cycle = r.index(), r.cycle()
	}
	if flags&hasParents != 0 {
		for range r.uvarint() {
			e.Grant.Parents = append(e.Grant.Parents, lockcmd.GrantID(r.fixed64()))
		}
	}
	switch {
	case flags&hasOperatorNotice != 0:
		e.Grant.Notice = &lockcmd.ReleaseNotice{
			ByOperator: true, ForMove: flags&hasMoveNotice != 0, Reason: r.string(), Deadline: lockcmd.Millis(r.fixed64()),
		}
	case flags&hasNotice != 0:
		e.Grant.Notice = &lockcmd.ReleaseNotice{}
	}
	return e
}

func (r *eventReader) byte() byte {
	b := r.data[0]
	r.data = r.data[1:]
	return b
}

func (r *eventReader) uvarint() (v uint64) {
	v, r.data = readUvarint(r.data)
	return v
}

func readUvarint(data []byte) (uint64, []byte) {
	v, n := binary.Uvarint(data)
	return v, data[n:]
}

func (r *eventReader) fixed64() uint64 {
	v := binary.LittleEndian.Uint64(r.data)
	r.data = r.data[8:]
	return v
}

func (r *eventReader) index() lockcmd.Index {
	return lockcmd.Index{Entry: r.fixed64(), Offset: uint32(r.uvarint())}
}

func (r *eventReader) string() string {
	n := int(r.uvarint())
	at := len(r.str) - len(r.data)
	r.data = r.data[n:]
	return r.str[at : at+n]
}

func (r *eventReader) claims() []lockcmd.Claim {
	n := r.uvarint()
	if n == 0 {
		return nil
	}
	claims := make([]lockcmd.Claim, n)
	for i := range claims {
		claims[i].Mode = lockcmd.Mode(r.byte())
		claims[i].Name = r.string()
		claims[i].Take = uint32(r.uvarint())
		if claims[i].Take > 0 {
			claims[i].Permits, claims[i].Numbered = uint32(r.uvarint()), r.byte() != 0
		}
		if claims[i].Numbered {
			claims[i].Slots = lockcmd.Slots(r.string())
		}
	}
	return claims
}

func (r *eventReader) cycle() []lockcmd.CycleStep {
	n := r.uvarint()
	if n == 0 {
		return nil
	}
	cycle := make([]lockcmd.CycleStep, n)
	for i := range cycle {
		s := &cycle[i]
		s.Session, s.Owner = lockcmd.SessionID(r.uvarint()), r.string()
		s.Request, s.Arrival = r.uvarint(), r.index()
		s.Mode, s.Name = lockcmd.Mode(r.byte()), r.string()
	}
	return cycle
}
