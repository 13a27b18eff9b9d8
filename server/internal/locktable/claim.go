package locktable

import (
	"slices"
	"strings"
)

// expandClaims returns the named claims together with the claims that they imply on their
// ancestors, sorted by name. Claims on the same name are joined (HF-3.3, HF-4.2). For example,
// {a/b: X, a: S} expands to {a: SIX, a/b: X}. buf must be empty; its capacity is reused.
func expandClaims(buf, named []Claim) []Claim {
	all := buf
	for _, c := range named {
		implied := c.Mode.Implied()
		ancestors(c.Name, func(ancestor string) { all = append(all, Claim{Name: ancestor, Mode: implied}) })
		all = append(all, c)
	}
	if len(named) == 1 { // already sorted: ancestors come first
		return all
	}
	sortByName(all)
	joined := all[:0]
	for _, c := range all {
		if n := len(joined); n > 0 && joined[n-1].Name == c.Name {
			joined[n-1].Mode = joined[n-1].Mode.Join(c.Mode)
			if c.Take > 0 {
				joined[n-1].Permits, joined[n-1].Take = c.Permits, c.Take
			}
		} else {
			joined = append(joined, c)
		}
	}
	return joined
}

// expandClaims expands claims into a scratch buffer. The result is valid until the next call.
func (t *Table) expandClaims(named []Claim) []Claim {
	if len(named) > 1 {
		t.meter.add(entrySteps * segments(named)) // for sorting
	}
	t.claimBuf = expandClaims(t.claimBuf[:0], named)
	return t.claimBuf
}

// sortClaims returns the claims sorted by name. It does not modify its argument, but may return it.
func sortClaims(claims []Claim) []Claim {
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

// findClaim looks up a name in sorted claims.
func findClaim(claims []Claim, name string) (at int, found bool) {
	return slices.BinarySearchFunc(claims, name, func(c Claim, name string) int {
		return strings.Compare(c.Name, name)
	})
}

// cloneClaims returns a copy that shares no memory with the log entry.
func cloneClaims(claims []Claim) []Claim {
	own := make([]Claim, len(claims))
	for i, c := range claims {
		c.Name = strings.Clone(c.Name)
		own[i] = c
	}
	return own
}
