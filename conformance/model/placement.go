package model

import (
	"cmp"
	"fmt"
	"slices"
)

// The model has one cluster. It does not import settings, tombstones or API tokens, has no directory records, and does
// not limit the tombstones of a seal or the release requests of a drain.

type (
	// Sharding is the cluster's name and role (HF-30.1).
	Sharding struct {
		Name                    string
		IsDirectory, Reconciled bool
		Directory               Incarnation
	}
	// Incarnation identifies a directory.
	Incarnation struct {
		ID    string
		Epoch uint32
	}
	// Placement is the state of a namespace in this cluster (HF-30.3).
	Placement struct {
		Generation uint64
		State      string
	}
	// ShardingArguments are the arguments of the commands of HF-30. Epoch and Directory are the fence.
	ShardingArguments struct {
		IsDirectory       bool
		Epoch             uint32
		Directory, Attach Incarnation
		Placement         Placement
		TokenFloor        int64
	}
)

var placementStates = []string{"serving", "draining", "revoking", "lapsed", "sealed", "away"}

func (t *Table) placement(namespace string) Placement {
	if p, ok := t.Placements[namespace]; ok {
		return p
	}
	if t.Sharding.Name == "" || t.Sharding.IsDirectory {
		return Placement{State: "serving"}
	}
	return Placement{State: "away"}
}

func (p Placement) served() bool { return p.State != "sealed" && p.State != "away" }

// IsAway reports whether another cluster may be serving a namespace.
func (t *Table) IsAway(namespace string) bool { return !t.placement(namespace).served() }

// misdirected reports whether a client's command names a namespace that is not served (HF-30.10).
func (t *Table) misdirected(c Command) bool {
	switch {
	case t.Sharding.Name == "" || c.Namespace == "" || t.Sharding.Reconciled && t.placement(c.Namespace).served():
		return false
	case c.Kind == "Cancel" || c.Kind == "Acquire" && c.Session != 0:
		return false
	}
	s := t.sessionFor(c)
	return c.Session == 0 || s == nil || s.Principal != c.Principal
}

func (t *Table) shard(c Command) Result {
	s, a := &t.Sharding, c.Sharding
	inUse := slices.ContainsFunc(t.Sessions, func(s *Session) bool { return s.Ended == "" })
	switch {
	case c.Kind == "EnableSharding":
		if s.Name == "" && (a.IsDirectory || !inUse) {
			*s = Sharding{Name: c.Name, IsDirectory: a.IsDirectory, Reconciled: inUse}
		}
		if s.Name != c.Name || s.IsDirectory != a.IsDirectory {
			return rejected("PLACEMENT_REFUSED")
		}
	case s.Name == "" || a.Epoch != t.Epoch || a.Directory != s.Directory:
		return rejected("FENCED")
	case c.Kind == "AttachDirectory":
		s.Directory = a.Attach
	case c.Kind == "Reconcile":
		s.Reconciled, t.Counter = true, max(t.Counter, a.TokenFloor)
	case c.Kind == "SetPlacement":
		return t.place(c.Namespace, a.Placement, a.TokenFloor)
	}
	return Result{Outcome: "DONE"}
}

func (t *Table) place(namespace string, p Placement, floor int64) Result {
	old, result := t.placement(namespace), Result{Outcome: "DONE"}
	grants := without(t.Grants, func(g *Grant) bool { return g.Session.Namespace != namespace })
	switch {
	case p.Generation < old.Generation,
		p.Generation == old.Generation && slices.Index(placementStates, p.State) <= slices.Index(placementStates, old.State):
		return result
	case p.State == "sealed" && (len(grants) > 0 || t.GraceEnd != 0):
		return rejected("PLACEMENT_REFUSED")
	}
	t.Placements[namespace], t.Counter = p, max(t.Counter, floor)
	for _, g := range without(grants, func(g *Grant) bool { return g.Ending != "" }) {
		if p.State == "draining" && g.Notice.Cause != "operator" {
			t.notify(g, Notice{Cause: "operator", ForMove: true})
		}
		if p.State == "revoking" || p.State == "away" {
			g.LockDelay += atMost(atMost(g.Session.Deadline, g.LeaseDeadline), g.MaxHoldDeadline) - t.T
		}
	}
	for _, s := range t.Sessions {
		holds := slices.ContainsFunc(grants, func(g *Grant) bool { return g.Session == s })
		if s.Namespace == namespace && s.Ended == "" && (!p.served() || p.State == "revoking" && holds) {
			t.expire(s, "MOVED")
		}
	}
	if p.State == "away" && old.State != "away" {
		result.Revision = t.forget(namespace, old.State == "sealed")
	}
	t.reviewAndServe(namespace)
	return result
}

// forget deletes the settings of a namespace, and returns the policy's revision if it changed (HF-30.7).
func (t *Table) forget(namespace string, exported bool) (revision uint64) {
	t.Freezes = without(t.Freezes, func(f Freeze) bool { return f.Namespace == namespace })
	if carried := t.tombstonesUpTo(namespace, t.Counter); exported && len(carried) > 0 {
		t.backlog = append(t.backlog, workItem{label: namespace, dropUpTo: carried[len(carried)-1].ID})
	}
	p := Policy{
		Quotas: without(t.Policy.Quotas, func(q Quota) bool { return q.Scope == "namespace" && q.Name == namespace }),
		Locks:  without(t.Policy.Locks, func(l LockPolicy) bool { return l.Namespace == namespace }),
		Audit:  without(t.Policy.Audit, func(a AuditRule) bool { return a.Namespace == namespace }),
	}
	for _, role := range t.Policy.Roles {
		if rules := without(role.Rules, func(r Rule) bool { return r.Namespace == namespace }); len(rules) > 0 || len(role.Rules) == 0 {
			p.Roles = append(p.Roles, Role{role.Name, role.Subjects, rules})
		}
	}
	if fmt.Sprint(p) == fmt.Sprint(t.Policy) {
		return 0
	}
	t.setPolicy(Command{Policy: p})
	return t.Revision
}

// tombstonesUpTo returns the tombstones of a namespace whose IDs are at most last, in ID order.
func (t *Table) tombstonesUpTo(namespace string, last int64) []*Tombstone {
	found := without(t.Tombstones, func(g *Tombstone) bool { return g.Namespace != namespace || g.ID > last })
	slices.SortFunc(found, func(a, b *Tombstone) int { return cmp.Compare(a.ID, b.ID) })
	return found
}

// drained reports whether a move stops a request (HF-30.4, HF-30.5).
func (t *Table) drained(r *Request) bool {
	state := t.placement(r.Session.Namespace).State
	return state == "revoking" || state == "draining" && !slices.ContainsFunc(t.Grants, func(g *Grant) bool {
		return g.Session == r.Session || r.nestedIn(g) || r.Declaration.ID != "" && r.Declaration.in(r.Session) == g.Declaration.in(g.Session)
	})
}
