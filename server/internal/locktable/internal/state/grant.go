package state

import (
	"iter"
	"slices"
	"sort"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/hashindex"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/list"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// ModeOn returns the grant's named or implied mode on a name, or None.
func (g *Grant) ModeOn(name string) lockcmd.Mode {
	st := g.State()
	st.Meter.Visit(LookupSteps)
	if g.HoldsByName != nil {
		if n := g.HoldsByName[name]; n != 0 {
			return st.Holds.At(n).Mode
		}
		return lockcmd.None
	}
	for n := g.Holds; n != 0; n = st.Holds.At(n).Next { // at most maxUnindexedHolds
		if h := st.Holds.At(n); st.LockOf(h).Name == name {
			return h.Mode
		}
	}
	return lockcmd.None
}

// Covers reports whether g holds every claim in at least the given mode. No grant covers a claim for
// permits (HF-27.4).
func (g *Grant) Covers(claims []lockcmd.Claim) bool {
	for _, c := range claims {
		if c.TakesPermits() || !g.ModeOn(c.Name).Covers(c.Mode) {
			return false
		}
	}
	return true
}

func (g *Grant) State() *State { return g.Session().NS.State }

// EachHold yields the grant's holds in name order. The current hold may be dropped during the
// iteration.
func (g *Grant) EachHold() iter.Seq[*Hold] {
	return func(yield func(*Hold) bool) {
		st := g.State()
		for n := g.Holds; n != 0; {
			h := st.Holds.At(n)
			n = h.Next
			st.Meter.Visit(1)
			if !yield(h) {
				return
			}
		}
	}
}

// NamedClaims appends the claims that were requested explicitly, in name order. It omits the
// intention locks that they imply on ancestors.
func (g *Grant) NamedClaims(to []lockcmd.Claim) []lockcmd.Claim {
	st := g.State()
	for n := g.Holds; n != 0; {
		h := st.Holds.At(n)
		st.Meter.Visit(1)
		if h.Named != lockcmd.None {
			to = append(to, st.LockOf(h).ClaimOf(g, h.Named))
		}
		n = h.Next
	}
	return to
}

// AttachGrant builds the derived state of a grant: its index entries, holds and timers. The
// arguments are as in admit.GrantSpec.
func (st *State) AttachGrant(g *Grant, named, expanded []lockcmd.Claim, locks []*Lock) {
	st.GrantIndex.Add(GrantHash(g.ID), g.Slot)
	st.GrantCount++
	s := g.Session()
	s.NS.Grants++
	if s.Grants.Len == 0 {
		s.NS.Holding.PushBack(s)
	}
	s.Tenant.Charge(lockcmd.Usage{Grants: 1, Bytes: g.Bytes() + ClaimBytes(expanded)})
	st.Memory.Reserved += g.Reserved
	s.Grants.PushBack(GrantRef(g.Slot), &g.Links, st.GrantLinks(s.Grants.Last))
	g.Owner.addGrant(g, len(expanded))
	g.Owner.updateBranching()
	if len(expanded) > maxUnindexedHolds {
		g.MutableExtras().HoldsByName = make(map[string]HoldRef, len(expanded))
	}
	end := &g.Holds
	for i, c := range expanded {
		claimed := lockcmd.None
		if len(named) > 0 && named[0].Name == c.Name {
			c.Numbered, c.Slots = named[0].Numbered, named[0].Slots
			claimed, named = named[0].Mode, named[1:]
		}
		l := locks[i]
		if l == nil {
			l = s.NS.newLock(c.Name)
		}
		n, h := st.Holds.Alloc()
		h.grant, h.Named = GrantRef(g.Slot), claimed
		st.addHold(n, h, g.Owner, l, c.Mode)
		if c.TakesPermits() {
			l.ensureSemaphore(c.Permits).addHolder(g, c)
		}
		if g.HoldsByName != nil {
			g.HoldsByName[l.Name] = n
		}
		*end, end = n, &h.Next
	}
	st.IndexGrant(g)
	if g.Ending == lockcmd.NotEnded {
		st.SetTimers(g)
	}
	if g.Declaration != nil {
		g.joinJob()
	} else if len(g.Owner.Requests) > 0 {
		s.NS.markChanged(false)
	}
}

func (st *State) GrantLinks(n GrantRef) *list.ChainLinks[GrantRef] {
	return &st.Store.Grants.At(n).Links
}

// SetTimers schedules the grant's lease and max-hold deadlines, if it has any.
func (st *State) SetTimers(g *Grant) {
	if g.LeaseEnd == 0 && g.FinalDeadline() == 0 {
		return
	}
	if g.timers == nil {
		id := lockcmd.Index{Entry: uint64(g.ID)}
		g.timers = &[2]Timer{{Kind: LeaseTimer, ID: id}, {Kind: MaxHoldTimer, ID: id}}
	}
	if g.LeaseEnd > 0 {
		st.Deadlines.Set(&g.timers[0], g.LeaseEnd)
	}
	if g.FinalDeadline() > 0 {
		st.Deadlines.Set(&g.timers[1], g.FinalDeadline())
	}
}

func (st *State) StopTimers(g *Grant) {
	if g.timers != nil {
		st.Deadlines.Remove(&g.timers[0])
		st.Deadlines.Remove(&g.timers[1])
	}
}

// SetDetail stores the operator's reason for a revocation.
func (g *Grant) SetDetail(detail string) {
	if detail != g.Detail {
		g.Session().Tenant.ChargeBytes(int64(len(detail) - len(g.Detail)))
		g.MutableExtras().Detail = detail
	}
}

// SetMetadata stores a copy of new metadata.
func (g *Grant) SetMetadata(metadata string) {
	g.Session().Tenant.ChargeBytes(int64(len(metadata) - len(g.Metadata)))
	g.MutableExtras().Metadata = strings.Clone(metadata)
}

// FreeIfUnreferenced frees an ended grant once no deduplication entry refers to it.
func (st *State) FreeIfUnreferenced(g *Grant) {
	if g.Ended != lockcmd.NotEnded && g.refs == 0 {
		g.Session().Tenant.ChargeBytes(-g.Bytes())
		st.Store.dropGrant(g)
	}
}

// Info describes the grant with its current deadlines.
func (g *Grant) Info(named []lockcmd.Claim) lockcmd.GrantInfo {
	return lockcmd.GrantInfo{
		ID: g.ID, Token: g.Token(), Claims: named, Depth: g.Depth, Parents: g.Entered, Notice: g.Notice,
		Cached: g.Cache == Marked, WasCached: g.WasCached(),
		Deadlines: lockcmd.Deadlines{Session: g.Session().Deadline, Lease: g.LeaseEnd, MaxHold: g.MaxHoldEnd()},
	}
}

func (g *Grant) Holder(named []lockcmd.Claim) lockcmd.GrantHolder {
	s := g.Session()
	return lockcmd.GrantHolder{
		Grant: g.ID, Claims: named, Principal: s.Principal, Session: s.ID, SessionMetadata: s.Metadata,
		Owner: g.Owner.Key, Metadata: g.Metadata, Held: g.State().Globals.Time - g.GrantedAt, Cached: g.WasCached(),
	}
}

func (g *Grant) HoldRecord() lockcmd.HoldRecord {
	s := g.Session()
	return lockcmd.HoldRecord{
		Since: g.GrantedAt, Grant: g.ID, Token: g.Token(), Claims: g.NamedClaims(nil), Cached: g.WasCached(),
		Principal: s.Principal, Session: s.ID, SessionMetadata: s.Metadata, Owner: g.Owner.Key, Metadata: g.Metadata,
	}
}

// Grant returns the grant with the given ID, or nil if it does not exist or has ended.
func (st *State) Grant(id lockcmd.GrantID) *Grant {
	if id == 0 {
		return nil
	}
	n := st.GrantIndex.Find(GrantHash(id), func(n uint32) bool { return st.Store.Grants.At(GrantRef(n)).ID == id })
	if n == 0 {
		return nil
	}
	return st.Store.Grants.At(GrantRef(n))
}

func GrantHash(id lockcmd.GrantID) uint32 { return hashindex.HashSequential(uint64(id), 0) }

// LiveGrant is like heldGrant, but does not touch the current result.
func (st *State) LiveGrant(s *Session, id lockcmd.GrantID) *Grant {
	if g := st.Grant(id); g != nil && g.Session() == s && !g.IsEnding() {
		return g
	}
	return nil
}

// LiveGrants yields the listed grants that are held and not ending.
func (st *State) LiveGrants(ids []lockcmd.GrantID) iter.Seq[*Grant] {
	return func(yield func(*Grant) bool) {
		for _, id := range ids {
			st.Meter.Visit(LookupSteps)
			if g := st.Grant(id); g != nil && !g.IsEnding() && !yield(g) {
				return
			}
		}
	}
}

func (st *State) GrantsByID() []*Grant {
	all := make([]*Grant, 0, st.GrantCount)
	for _, s := range st.Sessions {
		all = slices.AppendSeq(all, s.EachGrant())
	}
	sort.Slice(all, func(i, j int) bool { return all[i].ID < all[j].ID })
	return all
}

// FinalDeadline returns when the grant ends regardless of renewals, or 0. Its maximum hold time and the
// deadline of its release request share a timer.
func (g *Grant) FinalDeadline() lockcmd.Millis {
	return lockcmd.EarlierDeadline(g.MaxHoldEnd(), g.Due())
}

// MinHoldLeft returns the rest of the grant's minimum hold, or 0. It ends at an operator's deadline.
func (g *Grant) MinHoldLeft() lockcmd.Millis {
	if g.MinHold == 0 {
		return 0
	}
	if st := g.State(); st.IsV0() {
		return max(0, g.GrantedAt+g.MinHold-st.Globals.Time)
	}
	return max(0, lockcmd.EarlierDeadline(g.GrantedAt+g.MinHold, g.Due())-g.State().Globals.Time)
}

// BlockedAfter returns how long the grant's claims would stay blocked if it ended now.
func (g *Grant) BlockedAfter(reason lockcmd.EndReason) lockcmd.Millis {
	switch {
	case reason == lockcmd.RevokedByOperator && !g.State().IsV0():
		return g.LockDelay
	case reason.Unclean():
		return max(g.LockDelay, g.MinHoldLeft())
	default:
		return g.MinHoldLeft()
	}
}

// ClaimToConvert returns the grant's explicit claim on name. The name may be empty if the grant has
// only one explicit claim.
func (g *Grant) ClaimToConvert(name string) (lockcmd.Claim, lockcmd.Rejection) {
	named := g.NamedClaims(nil)
	if name == "" && len(named) == 1 {
		return named[0], lockcmd.NoRejection
	}
	for _, c := range named {
		if c.Name == name {
			return c, lockcmd.NoRejection
		}
	}
	return lockcmd.Claim{}, lockcmd.NoSuchClaim
}

// UpgradeClaims returns the claims that an upgrade must wait for: each name on which the grant's
// mode changes, with its new mode.
func (g *Grant) UpgradeClaims(to lockcmd.Claim) []lockcmd.Claim {
	var changed []lockcmd.Claim
	path := g.PathAfterConvert(to)
	for h := range g.EachHold() {
		if len(path) > 0 && g.State().LockOf(h).Name == path[0].Name {
			if h.Mode != path[0].Mode {
				changed = append(changed, path[0])
			}
			path = path[1:]
		}
	}
	return changed
}

// PathAfterConvert returns the modes that the grant would hold on to.Name and its ancestors after
// the conversion. The mode is None where the hold would be dropped.
func (g *Grant) PathAfterConvert(to lockcmd.Claim) []lockcmd.Claim {
	path := lockcmd.ExpandClaims(nil, []lockcmd.Claim{to})
	for _, c := range g.NamedClaims(nil) {
		g.State().Meter.Add(len(path))
		if c.Name == to.Name {
			continue
		}
		for i, on := range path {
			switch rest, within := strings.CutPrefix(c.Name, on.Name); {
			case rest == "":
				path[i].Mode = on.Mode.Join(c.Mode)
			case within && rest[0] == '/':
				path[i].Mode = on.Mode.Join(c.Mode.Implied())
			}
		}
	}
	return path
}
