package engine

import (
	"slices"

	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// Assignments returns the combinations of SDK variants to run a case with. Each has one variant per
// actor, and the result is deterministic.
//
// Every eligible variant appears as every actor. If pairs is true, every ordered pair of SDKs also
// appears as every two actors (a covering array of strength 2). For example, two SDKs g and p and
// three actors can be covered by ggg, gpp, pgp and ppg instead of all eight combinations. The
// search is greedy, so the result is not always minimal.
func Assignments(c *scenario.Case, sdks []*pb.Driver, pairs bool) [][]Variant {
	var variants []Variant
	for _, info := range sdks {
		for _, flavor := range info.GetFlavors() {
			if (c.Flavor == "" || c.Flavor == flavor) && hasAll(info, c.Extra) {
				variants = append(variants, Variant{info.GetSdk(), flavor})
			}
		}
	}
	if len(variants) == 0 {
		return nil
	}
	if len(c.Actors) == 0 {
		return [][]Variant{nil}
	}
	unmet := goals(len(c.Actors), variants, pairs)
	var assignments [][]Variant
	for len(unmet) > 0 {
		assignment := nextAssignment(len(c.Actors), variants, unmet, len(assignments))
		unmet = slices.DeleteFunc(unmet, func(g goal) bool { return g.met(assignment) })
		assignments = append(assignments, assignment)
	}
	return assignments
}

func hasAll(info *pb.Driver, features []string) bool {
	return !slices.ContainsFunc(features, func(f string) bool { return !slices.Contains(info.GetFeatures(), f) })
}

// goal is a coverage requirement. If i == j, actor i must use variant. Otherwise, actors i and j
// must use SDKs a and b.
type goal struct {
	i, j    int
	variant Variant
	a, b    string
}

func (g goal) met(assignment []Variant) bool {
	if g.i == g.j {
		return assignment[g.i] == g.variant
	}
	return assignment[g.i].SDK == g.a && assignment[g.j].SDK == g.b
}

func goals(actors int, variants []Variant, pairs bool) []goal {
	var unmet []goal
	for i := range actors {
		for _, v := range variants {
			unmet = append(unmet, goal{i: i, j: i, variant: v})
		}
		for j := i + 1; pairs && j < actors; j++ {
			for _, a := range variants {
				for _, b := range variants {
					if g := (goal{i: i, j: j, a: a.SDK, b: b.SDK}); !slices.Contains(unmet, g) {
						unmet = append(unmet, g)
					}
				}
			}
		}
	}
	return unmet
}

// nextAssignment picks the highest-scoring variant for each actor in turn. The offset rotates how
// ties are broken.
func nextAssignment(actors int, variants []Variant, unmet []goal, offset int) []Variant {
	var assignment []Variant
	for i := range actors {
		best, bestScore := variants[0], -1
		for k := range variants {
			v := variants[(k+offset+i)%len(variants)]
			if n := score(append(slices.Clone(assignment), v), i, unmet); n > bestScore {
				best, bestScore = v, n
			}
		}
		assignment = append(assignment, best)
	}
	if !slices.ContainsFunc(unmet, func(g goal) bool { return g.met(assignment) }) {
		satisfy(assignment, variants, unmet[0]) // guarantee progress
	}
	return assignment
}

// score rates the variant chosen for actor i: 2 points for each goal that it completes, and 1 for
// each goal that a later actor could then complete.
func score(assignment []Variant, i int, unmet []goal) int {
	n := 0
	for _, g := range unmet {
		switch {
		case g.i <= i && g.j == i && g.met(assignment):
			n += 2
		case g.i == i && g.j > i && assignment[i].SDK == g.a:
			n++
		}
	}
	return n
}

// satisfy modifies an assignment so that it meets g.
func satisfy(assignment, variants []Variant, g goal) {
	if g.i == g.j {
		assignment[g.i] = g.variant
		return
	}
	firstVariant := func(sdk string) Variant {
		return variants[slices.IndexFunc(variants, func(v Variant) bool { return v.SDK == sdk })]
	}
	assignment[g.i], assignment[g.j] = firstVariant(g.a), firstVariant(g.b)
}
