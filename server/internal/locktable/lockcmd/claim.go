package lockcmd

import (
	"fmt"
	"slices"
	"strings"
)

// DefaultNamespace is the namespace of a client that names none (HF-1.2).
const DefaultNamespace = "default"

// Claim is a lock name and the mode in which it is requested or held.
type Claim struct {
	Name string
	Mode Mode

	// A claim with a positive Take has the mode IX and takes that many of a semaphore's Permits (HF-27.1).
	// In a command, Permits may be 0 to use the number from the policy.
	Permits, Take uint32

	// A Numbered claim for permits has the Slots that a request prefers, or those that a grant or tombstone
	// holds (HF-27.10). The claims of a declaration are not numbered.
	Numbered bool
	Slots    Slots
}

func (c Claim) String() string {
	if c.Numbered {
		return fmt.Sprintf("%s:%d/%d#%s", c.Name, c.Take, c.Permits, strings.Join(strings.Fields(strings.Trim(fmt.Sprint(c.Slots.List()), "[]")), "+"))
	}
	if c.TakesPermits() {
		return fmt.Sprintf("%s:%d/%d", c.Name, c.Take, c.Permits)
	}
	return c.Name + ":" + c.Mode.String()
}

func (c Claim) TakesPermits() bool { return c.Take > 0 }

// HasPermits reports whether any of the claims is for permits.
func HasPermits(claims []Claim) bool { return slices.ContainsFunc(claims, Claim.TakesPermits) }

func (c Claim) SumClaims(other Claim) Claim {
	return Claim{Mode: c.Mode.Join(other.Mode), Take: c.Take + other.Take}
}

// ExpandClaims returns the named claims together with the claims that they imply on their
// ancestors, sorted by name. Claims on the same name are joined (HF-3.3, HF-4.2). For example,
// {a/b: X, a: S} expands to {a: SIX, a/b: X}. buf must be empty; its capacity is reused.
func ExpandClaims(buf, named []Claim) []Claim {
	all := buf
	for _, c := range named {
		implied := c.Mode.Implied()
		Ancestors(c.Name, func(ancestor string) { all = append(all, Claim{Name: ancestor, Mode: implied}) })
		all = append(all, c)
	}
	if len(named) == 1 { // already sorted: ancestors come first
		return all
	}
	sortByName(all)
	joined := all[:0]
	for _, c := range all {
		if n := len(joined); n > 0 && joined[n-1].Name == c.Name {
			mode := joined[n-1].Mode.Join(c.Mode)
			if c.TakesPermits() {
				joined[n-1] = c
			}
			joined[n-1].Mode = mode
		} else {
			joined = append(joined, c)
		}
	}
	return joined
}

// SortClaims returns the claims sorted by name. It does not modify its argument, but may return it.
func SortClaims(claims []Claim) []Claim {
	if len(claims) == 1 {
		return claims
	}
	sorted := append([]Claim(nil), claims...)
	sortByName(sorted)
	return sorted
}

func sortByName(claims []Claim) {
	slices.SortFunc(claims, func(a, b Claim) int { return strings.Compare(a.Name, b.Name) })
}

// FindClaim looks up a name in sorted claims.
func FindClaim(claims []Claim, name string) (at int, found bool) {
	return slices.BinarySearchFunc(claims, name, func(c Claim, name string) int {
		return strings.Compare(c.Name, name)
	})
}

// CloneClaims returns a copy that shares no memory with the log entry.
func CloneClaims(claims []Claim) []Claim {
	own := make([]Claim, len(claims))
	for i, c := range claims {
		c.Name, c.Slots = strings.Clone(c.Name), c.Slots.Clone()
		own[i] = c
	}
	return own
}

// Ancestors calls visit for each ancestor of name, from the root down (HF-1.3).
func Ancestors(name string, visit func(ancestor string)) {
	for at := 0; ; {
		next := strings.IndexByte(name[at:], '/')
		if next < 0 {
			return
		}
		at += next
		visit(name[:at])
		at++
	}
}

// ParentOf returns the parent of name, or "" for a top-level name.
func ParentOf(name string) string { return name[:max(0, strings.LastIndexByte(name, '/'))] }

func Segments(claims []Claim) (n int) {
	for _, c := range claims {
		n += 1 + strings.Count(c.Name, "/")
	}
	return n
}

// MaxRequestSize limits the RequestSize of an acquire. The caller of Apply must enforce it.
const MaxRequestSize = 1 << 14

// RequestSize returns the number of name segments in the claims, times one more than the number of parents.
// It bounds the work of testing whether a request can be granted.
func RequestSize(claims []Claim, parents int) int { return Segments(claims) * (1 + parents) }
