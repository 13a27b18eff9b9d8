package lockcmd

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

// Clone returns a copy that shares no memory with the log entry, except for the declaration, which
// checkPrevention replaces.
func (o GrantOptions) Clone() GrantOptions {
	o.Metadata = strings.Clone(o.Metadata)
	return o
}

// MayLeaveTombstone reports whether a grant with these options needs a reservation for its tombstone.
func (o *GrantOptions) MayLeaveTombstone() bool { return o.MinHold > 0 || o.LockDelay > 0 }

// MaxDeclaredNames limits the names of a declaration, including their ancestors (HF-29.10).
const MaxDeclaredNames = 64

// Declaration states the most that a job holds at a time (HF-29.5). Every grant and request of the job
// carries it, so it needs no record of its own. It is never modified.
type Declaration struct {
	ID     string
	Claims []Claim
}

// Names counts the declared names and their ancestors.
func (d *Declaration) Names() int { return len(ExpandClaims(nil, d.Claims)) }

// Size is the size of the declaration itself. d may be nil.
func (d *Declaration) Size() int {
	if d == nil {
		return 0
	}
	const claimSize = 32
	n := len(d.ID)
	for _, c := range d.Claims {
		n += claimSize + len(c.Name)
	}
	return n
}
