package modelcheck

import (
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// A situation is the shape of a request together with the condition that it meets. Counting outcomes does not
// show that features ever meet: each can be frequent while a combination occurs once in millions of commands.
type situation struct{ shape, condition string }

const (
	shapePlain          = "plain acquire"
	shapeLineage        = "acquire of a name and its ancestor"
	shapePermits        = "acquire of permits"
	shapeDeclared       = "declared acquire"
	shapeSessionless    = "sessionless acquire"
	shapeReentry        = "re-entry"
	shapeNested         = "nested acquire"
	shapeEnclosed       = "acquire of an enclosing lock"
	shapeUpgrade        = "upgrade"
	shapeImpliedUpgrade = "implied upgrade" // the grant's other claims already imply the new mode
	shapeDowngrade      = "downgrade"
	shapeDrop           = "drop"

	conditionNone     = "normal"
	conditionFrozen   = "frozen"
	conditionDraining = "draining"
	conditionRecalled = "release requested"
	conditionGrace    = "grace period"
)

// allSituations returns every possible situation. A recovery leaves no grant that a request could build on.
func allSituations() (all []situation) {
	fresh := []string{shapePlain, shapeLineage, shapePermits, shapeDeclared, shapeSessionless}
	held := []string{shapeReentry, shapeNested, shapeEnclosed, shapeUpgrade, shapeImpliedUpgrade, shapeDowngrade, shapeDrop}
	for _, shape := range slices.Concat(fresh, held) {
		last := conditionGrace
		if slices.Contains(held, shape) {
			last = conditionRecalled
		}
		for _, condition := range []string{conditionNone, conditionFrozen, conditionDraining, last} {
			all = append(all, situation{shape, condition})
		}
	}
	return all
}

// situationOf classifies a command before it is applied. It returns the zero value for other commands than
// acquires and conversions, and for those that are not willing to wait.
func situationOf(t locktable.Table, command lockcmd.Command) situation {
	var shape, name string
	var basis lockcmd.GrantID // the grant that the request builds on
	_, namespace, _ := view.SessionOwner(t, command.Subject().Session)
	if c, ok := command.(*lockcmd.Acquire); ok && c.WaitLimit > 0 {
		name = c.Claims[0].Name
		if c.Session == 0 {
			namespace = c.Namespace
		}
		shape, basis = acquireShape(c, view.Lock(t, namespace, name).Holders)
	} else if c, ok := command.(*lockcmd.Convert); ok && c.WaitLimit > 0 {
		shape, name, basis = convertShape(c, view.ClaimsOf(t, c.Session, c.Grant)), c.Name, c.Grant
	}
	if shape == "" {
		return situation{}
	}
	switch lock := view.Lock(t, namespace, name); {
	case t.GraceRemaining() > 0:
		return situation{shape, conditionGrace}
	case t.Placement(namespace).State == lockcmd.Draining:
		return situation{shape, conditionDraining}
	case lock.Freeze != nil:
		return situation{shape, conditionFrozen}
	case slices.ContainsFunc(lock.Holders, func(h view.HolderView) bool { return h.Grant.ID == basis && h.Grant.Notice != nil }):
		return situation{shape, conditionRecalled}
	}
	return situation{shape, conditionNone}
}

func acquireShape(c *lockcmd.Acquire, holders []view.HolderView) (shape string, basis lockcmd.GrantID) {
	for _, h := range holders {
		if slices.ContainsFunc(c.Parents, func(p lockcmd.GrantRef) bool { return p.Grant == h.Grant.ID }) {
			return shapeNested, h.Grant.ID
		}
		if slices.ContainsFunc(c.Enclosing, func(p lockcmd.GrantRef) bool { return p.Grant == h.Grant.ID }) {
			return shapeEnclosed, h.Grant.ID
		}
		if h.Session == c.Session && h.Owner == c.Owner && len(c.Claims) == 1 && slices.Equal(h.Grant.Claims, c.Claims) {
			return shapeReentry, h.Grant.ID
		}
	}
	switch {
	case c.Session == 0:
		return shapeSessionless, 0
	case c.Declaration != nil:
		return shapeDeclared, 0
	case c.Claims[0].Take > 0:
		return shapePermits, 0
	case slices.ContainsFunc(c.Claims, func(claim lockcmd.Claim) bool { return impliedMode(c.Claims, claim.Name) != lockcmd.None }):
		return shapeLineage, 0
	}
	return shapePlain, 0
}

func convertShape(c *lockcmd.Convert, held []lockcmd.Claim) string {
	i := slices.IndexFunc(held, func(claim lockcmd.Claim) bool { return claim.Name == c.Name })
	switch {
	case i < 0 || held[i].Mode == c.Mode:
		return ""
	case c.Mode == lockcmd.None:
		return shapeDrop
	case held[i].Mode.Covers(c.Mode):
		return shapeDowngrade
	case held[i].Mode.Join(impliedMode(held, c.Name)) == c.Mode.Join(impliedMode(held, c.Name)):
		return shapeImpliedUpgrade
	}
	return shapeUpgrade
}

// impliedMode returns the mode that claims imply on name because they are below it.
func impliedMode(claims []lockcmd.Claim, name string) (mode lockcmd.Mode) {
	for _, c := range claims {
		if strings.HasPrefix(c.Name, name+"/") {
			mode = mode.Join(c.Mode.Implied())
		}
	}
	return mode
}
