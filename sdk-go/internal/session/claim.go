package session

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// Claim is a lock name and the mode in which it is requested or held.
type Claim struct {
	Name    string
	Mode    v1.Mode
	Permits int // for a semaphore, the total number of permits; otherwise 0
	Take    int // for a semaphore, the number of permits requested or held; otherwise 0

	Numbered bool
	Slots    []uint32 // preferred in a request, and held in a grant; shared, and therefore never modified
}

func claimFromProto(c *v1.Claim) Claim {
	return Claim{Name: c.GetName(), Mode: c.GetMode(), Permits: int(c.GetPermits()), Take: int(c.GetTake()),
		Numbered: c.GetNumbered(), Slots: c.GetSlots()}
}

// ClaimsFromProto converts the claims of a grant.
func ClaimsFromProto(claims []*v1.Claim) []Claim { return mapSlice(claims, claimFromProto) }

func (c Claim) equal(other Claim) bool {
	return c.Name == other.Name && c.Mode == other.Mode && c.Permits == other.Permits && c.Take == other.Take &&
		c.Numbered == other.Numbered && slices.Equal(c.Slots, other.Slots)
}

// covers reports whether m is at least as strong as other. An undefined mode counts as exclusive.
func covers(m, other v1.Mode) bool {
	switch m {
	case v1.Mode_MODE_SHARED_INTENTION_EXCLUSIVE:
		return other == m || covers(v1.Mode_MODE_SHARED, other) || covers(v1.Mode_MODE_INTENTION_EXCLUSIVE, other)
	case v1.Mode_MODE_SHARED, v1.Mode_MODE_INTENTION_EXCLUSIVE, v1.Mode_MODE_INTENTION_SHARED:
		return other == m || other == v1.Mode_MODE_INTENTION_SHARED
	}
	return true
}

// Label returns a short description of the claims for error messages and spans.
func Label(claims []Claim) string {
	if len(claims) == 1 {
		return claims[0].Name
	}
	names := make([]string, 0, len(claims))
	for _, c := range claims {
		names = append(names, c.Name)
	}
	if len(names) > 3 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:3], ", "), len(names)-3)
	}
	return strings.Join(names, ", ")
}

// namesOverlap reports whether a is equal to, above or below b.
func namesOverlap(a, b string) bool {
	if len(a) > len(b) {
		a, b = b, a
	}
	return strings.HasPrefix(b, a) && (len(a) == len(b) || b[len(a)] == '/')
}

// Overlap reports whether a name in a overlaps a name in b.
func Overlap(a, b []Claim) bool {
	return anyPair(a, b, func(x, y Claim) bool { return namesOverlap(x.Name, y.Name) })
}

// MayConflict is like Overlap, but ignores pairs in which both claims are shared.
func MayConflict(a, b []Claim) bool {
	return anyPair(a, b, func(x, y Claim) bool {
		return (x.Mode != v1.Mode_MODE_SHARED || y.Mode != v1.Mode_MODE_SHARED) && namesOverlap(x.Name, y.Name)
	})
}

func anyPair(a, b []Claim, match func(x, y Claim) bool) bool {
	for _, x := range a {
		for _, y := range b {
			if match(x, y) {
				return true
			}
		}
	}
	return false
}
