package holdfast

import (
	"cmp"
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
