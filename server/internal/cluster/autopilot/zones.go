package autopilot

import (
	"cmp"
	"slices"
)

// choose splits the candidates into those that should vote and the rest (HF-26.3). It picks the largest
// allowed set that survives the loss of any zone or, if there is none, the largest allowed set.
//
// With two candidates in zone a and one each in b and c, it picks three, because two of four voters would not
// be a quorum without zone a. A second candidate in b or c makes it pick all five.
func choose(candidates []Member, minVoters, maxVoters int) (chosen, rest []Member) {
	// Prefer the leader and then the current voters, so that an equally good choice changes nothing.
	slices.SortStableFunc(candidates, func(a, b Member) int { return cmp.Compare(seniority(b), seniority(a)) })
	limit := min(len(candidates), maxVoters)
	if slices.ContainsFunc(candidates, func(m Member) bool { return m.Zone == "" }) {
		return candidates[:limit], candidates[limit:]
	}
	// Take one member from each zone in turn, so that every prefix is spread as evenly as possible.
	rank, size := map[string]int{}, map[string]int{}
	for _, m := range candidates {
		size[m.Zone]++
		rank[m.ID] = size[m.Zone]
	}
	slices.SortStableFunc(candidates, func(a, b Member) int { return cmp.Compare(rank[a.ID], rank[b.ID]) })
	for n := limit; n >= minVoters; n-- {
		if largestZone := rank[candidates[n-1].ID]; 2*largestZone < n {
			return candidates[:n], candidates[n:]
		}
	}
	return candidates[:limit], candidates[limit:]
}

func seniority(m Member) int {
	switch {
	case m.Leader:
		return 2
	case m.Voter:
		return 1
	}
	return 0
}
