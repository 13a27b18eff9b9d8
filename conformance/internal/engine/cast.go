package engine

import (
	"slices"

	"github.com/holdfast-dev/holdfast/conformance/internal/story"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// Casts says who plays the actors of a case, performance by performance. Every flavour of every SDK
// plays every part; with pairs, also every ordered pair of SDKs meets in every two parts (a covering
// array of strength 2), so that Go holds while Python waits while Java times out.
func Casts(c *story.Case, sdks []*pb.Driver, pairs bool) [][]Role {
	var roles []Role
	for _, t := range sdks {
		for _, flavor := range t.GetFlavors() {
			if (c.Flavor == "" || c.Flavor == flavor) && hasAll(t, c.Extra) {
				roles = append(roles, Role{t.GetSdk(), flavor})
			}
		}
	}
	if len(roles) == 0 {
		return nil
	}
	if len(c.Actors) == 0 {
		return [][]Role{nil}
	}
	need := goals(len(c.Actors), roles, pairs)
	var casts [][]Role
	for len(need) > 0 {
		cast := best(len(c.Actors), roles, need, len(casts))
		need = slices.DeleteFunc(need, func(g goal) bool { return g.met(cast) })
		casts = append(casts, cast)
	}
	return casts
}

func hasAll(t *pb.Driver, features []string) bool {
	return !slices.ContainsFunc(features, func(f string) bool { return !slices.Contains(t.GetFeatures(), f) })
}

// goal is a role in a part, or two SDKs in two parts.
type goal struct {
	i, j int
	role Role
	a, b string
}

func (g goal) met(cast []Role) bool {
	if g.i == g.j {
		return cast[g.i] == g.role
	}
	return cast[g.i].SDK == g.a && cast[g.j].SDK == g.b
}

func goals(parts int, roles []Role, pairs bool) []goal {
	var need []goal
	for i := range parts {
		for _, r := range roles {
			need = append(need, goal{i: i, j: i, role: r})
		}
		for j := i + 1; pairs && j < parts; j++ {
			for _, a := range roles {
				for _, b := range roles {
					if g := (goal{i: i, j: j, a: a.SDK, b: b.SDK}); !slices.Contains(need, g) {
						need = append(need, g)
					}
				}
			}
		}
	}
	return need
}

// best builds a cast part by part, each time with the role that meets most of what is still needed.
func best(parts int, roles []Role, need []goal, turn int) []Role {
	var cast []Role
	for i := range parts {
		top, most := roles[0], -1
		for k := range roles {
			r := roles[(k+turn+i)%len(roles)]
			if n := gain(append(slices.Clone(cast), r), i, need); n > most {
				top, most = r, n
			}
		}
		cast = append(cast, top)
	}
	if !slices.ContainsFunc(need, func(g goal) bool { return g.met(cast) }) {
		force(cast, roles, need[0]) // greed led nowhere
	}
	return cast
}

// gain counts the goals that the last role of a cast meets twice, and those that it makes possible.
func gain(cast []Role, i int, need []goal) int {
	n := 0
	for _, g := range need {
		switch {
		case g.i <= i && g.j == i && g.met(cast):
			n += 2
		case g.i == i && g.j > i && cast[i].SDK == g.a:
			n++
		}
	}
	return n
}

// force changes a cast so that it meets a goal.
func force(cast, roles []Role, g goal) {
	if g.i == g.j {
		cast[g.i] = g.role
		return
	}
	of := func(sdk string) Role {
		return roles[slices.IndexFunc(roles, func(r Role) bool { return r.SDK == sdk })]
	}
	cast[g.i], cast[g.j] = of(g.a), of(g.b)
}
