package locktable

import (
	"slices"
	"strings"
)

// expand gives every name a request has a claim on, with the join of what it names and implies
// there (HF-3.3, HF-4.2), in byte order of the names. It appends to room.
func expand(room, named []Claim) []Claim {
	all := room
	for _, c := range named {
		implied := c.Mode.Implied()
		ancestors(c.Name, func(ancestor string) { all = append(all, Claim{ancestor, implied}) })
		all = append(all, c)
	}
	if len(named) == 1 { // it comes behind its ancestors by itself
		return all
	}
	sortByName(all)
	joined := all[:0]
	for _, c := range all {
		if n := len(joined); n > 0 && joined[n-1].Name == c.Name {
			joined[n-1].Mode = joined[n-1].Mode.Join(c.Mode)
		} else {
			joined = append(joined, c)
		}
	}
	return joined
}

// expand is expand in room that lasts until the next call.
func (t *Table) expand(named []Claim) []Claim {
	t.expanded = expand(t.expanded[:0], named)
	return t.expanded
}

// sortClaims gives claims in byte order of their names.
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

// search finds the claim on a name among claims in order of their names.
func search(claims []Claim, name string) (at int, found bool) {
	return slices.BinarySearchFunc(claims, name, func(c Claim, name string) int {
		return strings.Compare(c.Name, name)
	})
}

// ownClaims gives claims with names of their own: those of a command belong to its entry.
func ownClaims(claims []Claim) []Claim {
	own := make([]Claim, len(claims))
	for i, c := range claims {
		own[i] = Claim{strings.Clone(c.Name), c.Mode}
	}
	return own
}
