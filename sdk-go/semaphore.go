package holdfast

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

// PolicyPermits, passed to [Client.Semaphore], selects the number of permits that the cluster's lock
// policy sets for the name.
const PolicyPermits = 0

// Semaphore describes a number of permits to take. It has the options and handles of a [Lock], but no
// mode. A Semaphore is immutable and safe for concurrent use.
type Semaphore struct{ request }

// Semaphore returns a request for one of the permits of name. permits is their total number, from
// 1 to 1,000,000, or [PolicyPermits]. The options are defaults for its acquires.
//
// Requests are served in queue order, and each grant has its own fencing token. Permits are not
// reentrant: every acquire takes more (HF-11.25). An acquire returns [ErrPermitsMismatch] if the
// current users of the name, or the policy, specify another total. An exclusive [Client.Lock] on the
// name excludes all holders.
func (c *Client) Semaphore(name string, permits int, defaults ...AcquireOption) *Semaphore {
	return &Semaphore{request{c: c, claims: []session.Claim{{Name: name, Mode: modeToProto(IntentionExclusive), Permits: permits, Take: 1}}, opts: defaults}}
}

// Take returns a copy of the semaphore that takes n permits, all at once. An acquire returns
// [ErrInvalidArgument] unless n is between 1 and the total number of permits.
func (s *Semaphore) Take(n int) *Semaphore {
	other := *s
	other.claims = slices.Clone(s.claims)
	other.claims[0].Take = cmp.Or(n, -1) // 0 would turn the claim into an ordinary lock
	return &other
}

// Numbered returns a copy of the semaphore whose grants say which permits they hold; see [Handle.Slots]. Slots
// count from 0. A grant gets those of prefer that are free, best first, and then the lowest free ones, so a
// preference never causes a wait (HF-27.10). A numbered acquire takes at most 64 permits, and prefers at most 64.
func (s *Semaphore) Numbered(prefer ...int) *Semaphore {
	other := *s
	other.claims = slices.Clone(s.claims)
	other.claims[0].Numbered = true
	// A negative slot wraps around to one that is out of range, which the server rejects.
	other.claims[0].Slots = mapSlice(prefer, func(slot int) uint32 { return uint32(clampInt32(slot)) })
	return &other
}

// Slots returns the slots of the handle's first numbered semaphore in ascending order, or nil if it has none.
func (h *Handle) Slots() []int { return firstSlots(h.ref.State().Claims) }

// SlotsOf is like [Handle.Slots] for one of several semaphores that were acquired together.
func (h *Handle) SlotsOf(name string) []int {
	return firstSlots(slices.DeleteFunc(slices.Clone(h.ref.State().Claims), func(c session.Claim) bool { return c.Name != name }))
}

// Slots is like [Handle.Slots].
func (g *BorrowedGrant) Slots() []int { return firstSlots(g.heldClaims()) }

func firstSlots(claims []session.Claim) []int {
	if i := slices.IndexFunc(claims, isNumbered); i >= 0 {
		return publicSlots(claims[i].Slots)
	}
	return nil
}

func isNumbered(c session.Claim) bool { return c.Numbered }

// checkSlots returns an error unless each numbered claim was granted slots below the total that it specified.
func checkSlots(requested, granted []session.Claim) error {
	for _, want := range requested {
		if !want.Numbered {
			continue
		}
		i := slices.IndexFunc(granted, func(c session.Claim) bool { return c.Name == want.Name && len(c.Slots) > 0 })
		if i < 0 {
			return &Error{Reason: ErrInternal, Message: want.Name + ": the cluster does not support numbered permits", Hint: session.UpgradeHint}
		}
		if last := int(slices.Max(granted[i].Slots)); want.Permits != PolicyPermits && last >= want.Permits {
			return &Error{Reason: ErrPermitsMismatch, Message: fmt.Sprintf("%s: slot %d was granted, but only %d permits were specified",
				want.Name, last, want.Permits)}
		}
	}
	return nil
}

// validatePermits rejects counts that cannot be encoded. The server checks the upper limits.
func validatePermits(c session.Claim) error {
	if c.Permits >= 0 && c.Take >= 0 {
		return nil
	}
	field := "take"
	if c.Permits < 0 {
		field = "permits"
	}
	return &Error{Reason: ErrInvalidArgument, Field: field, Limit: "at least 1", Message: field + ": must be at least 1"}
}
