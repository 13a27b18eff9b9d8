package lockcmd

import (
	"encoding/binary"
	"slices"
	"strings"
)

// MaxSlots limits the numbered permits that an acquire takes, and the slots that a claim prefers (HF-27.10).
// The caller of Apply must enforce it.
const MaxSlots = 64

// Slots is an immutable list of the numbers of permits. It is a string so that claims stay comparable, and has
// four little-endian bytes for each slot. That form is stored on disk.
type Slots string

const slotBytes = 4

// NewSlots returns a list of the given slots, in their order.
func NewSlots(slots ...uint32) Slots {
	packed := make([]byte, 0, slotBytes*len(slots))
	for _, slot := range slots {
		packed = binary.LittleEndian.AppendUint32(packed, slot)
	}
	return Slots(packed)
}

// Clone returns a copy that shares no memory with s.
func (s Slots) Clone() Slots { return Slots(strings.Clone(string(s))) }

func (s Slots) Len() int { return len(s) / slotBytes }

// List returns a copy of the slots, or nil if there are none.
func (s Slots) List() (slots []uint32) {
	for ; len(s) >= slotBytes; s = s[slotBytes:] {
		slots = append(slots, binary.LittleEndian.Uint32([]byte(s[:slotBytes])))
	}
	return slots
}

// HasNumbered reports whether any of the claims is numbered.
func HasNumbered(claims []Claim) bool {
	return slices.ContainsFunc(claims, func(c Claim) bool { return c.Numbered })
}

// HasUnknownSlots reports whether a tombstone's claim stands for a numbered waiter that may have been granted. It
// takes all permits (HF-23.2).
func (c Claim) HasUnknownSlots() bool { return c.Numbered && c.Slots == "" }
