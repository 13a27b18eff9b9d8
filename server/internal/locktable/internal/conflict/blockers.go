package conflict

import (
	"cmp"
	"iter"
	"math/bits"
	"slices"
	"sort"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// MaxBlockers is the maximum length of Result.Blockers (HF-4.2).
const MaxBlockers = 16

// Blockage is a request's queue position, its first MaxBlockers blockers, and their total number (HF-4.2).
type Blockage struct {
	Position int
	Blockers []lockcmd.Blocker
	Total    int
}

// BlockerScanBound returns an upper bound on the holds, tombstones and waiters that blockers visits.
func BlockerScanBound(r *state.Request) int {
	n := r.Size()
	if r.IsDeferred() {
		n += lockcmd.MaxDeclaredNames * len(r.NS.Declarations.Jobs)
	}
	for i := range r.Entries {
		qe := &r.Entries[i]
		if l := qe.Lock; IsContested(qe) || l.Delayed.Conflicting(qe.Mode) > 0 {
			n += l.Queued + l.Holders() + int(l.Delayed.Conflicting(lockcmd.X))
		}
	}
	return n
}

// FindBlockers describes what blocks a request. Holders come first, then tombstones, then waiters. Each group is sorted by lock
// name, then by grant ID or queue order. The blockers of permits follow (HF-27.8).
func FindBlockers(r *state.Request, b *Blockage) {
	if r.IsSuspended() {
		b.Blockers, b.Total = suspensionBlockers(r)
		return
	}
	b.Blockers = make([]lockcmd.Blocker, 0, min(blockerUpperBound(r), MaxBlockers))
	for i := range r.Entries {
		qe := &r.Entries[i]
		l := qe.Lock
		remaining := BlockingHolds(qe)
		b.Total += int(remaining)
		for h := range EachBlockingHold(qe, remaining) {
			if len(b.Blockers) == MaxBlockers {
				break
			}
			g := l.NS.State.GrantOf(h)
			b.Blockers = append(b.Blockers, lockcmd.Blocker{
				Kind: lockcmd.Holder, Name: l.Name, Mode: h.Mode, Session: g.Session().ID, Cached: g.Cache == state.Marked,
				Owner: g.Owner.Key, Grant: g.ID, Take: l.ClaimOf(g, h.Mode).Take,
			})
		}
	}
	for i := range r.Entries {
		qe := &r.Entries[i]
		if qe.Satisfied {
			continue
		}
		tombstones := tombstoneBlockers(qe)
		b.Blockers = append(b.Blockers, tombstones[:min(len(tombstones), MaxBlockers-len(b.Blockers))]...)
		b.Total += int(blockingTombstones(qe))
	}
	for i := range r.Entries {
		qe := &r.Entries[i]
		ahead := 0
		if qe.Satisfied {
			continue
		}
		for other := range qe.ConflictsAhead() {
			if qe.Next == nil && len(b.Blockers) == MaxBlockers { // count the rest without scanning
				rest := conflictsAheadOfTail(qe) - ahead
				ahead, b.Total = ahead+rest, b.Total+rest
				break
			}
			ahead, b.Total = ahead+1, b.Total+1
			if len(b.Blockers) < MaxBlockers {
				b.Blockers = append(b.Blockers, WaiterBlocker(other))
			}
		}
		b.Position = max(b.Position, 1+ahead+PermitWaitersAhead(qe))
	}
	for i := range r.Entries {
		if qe := &r.Entries[i]; qe.Take > 0 {
			b.Blockers, b.Total = appendPermitBlockers(qe, b.Blockers, b.Total)
			b.Position = max(b.Position, 1+PermitWaitersAhead(qe)) // the loop above skips a satisfied mode
		}
	}
}

// blockerUpperBound estimates the number of blockers from the per-mode counts, for sizing a slice.
func blockerUpperBound(r *state.Request) int {
	n := int32(0)
	for i := range r.Entries {
		if qe := &r.Entries[i]; !qe.Satisfied {
			n += qe.Lock.ConflictingHolds(qe.Mode) + qe.Lock.Delayed.Conflicting(qe.Mode) + qe.Lock.Waiting.Conflicting(qe.Mode)
		}
	}
	return int(n)
}

// EachBlockingHold yields the holds that block the entry, in grant ID order. remaining must be
// BlockingHolds(qe). The blocking holds are often a few recent writers that follow thousands of
// compatible readers. A second cursor therefore scans backward, and once it has seen all the
// remaining blockers, the forward cursor jumps to the earliest of them.
func EachBlockingHold(qe *state.QueueEntry, remaining int32) iter.Seq[*state.Hold] {
	return func(yield func(*state.Hold) bool) {
		l, st := qe.Lock, qe.Lock.NS.State
		blocks := func(h *state.Hold) bool { return !qe.Mode.Compatible(h.Mode) && !Ignores(qe.Request, st.GrantOf(h)) }
		front, back := l.FirstHold(), l.Holds.Last
		behind, earliest := int32(0), back // count and first of the matches found from the back
		for remaining > 0 {
			st.Meter.Visit(2)
			if back != 0 && behind == remaining {
				front, back = earliest, 0
			}
			h := st.Holds.At(front)
			front = h.Links.Next
			if blocks(h) {
				remaining--
				if !yield(h) {
					return
				}
			}
			if back != 0 && behind < remaining {
				h = st.Holds.At(back)
				if blocks(h) {
					behind, earliest = behind+1, back
				}
				back = h.Links.Prev
			}
		}
	}
}

// conflictsAheadOfTail counts the waiters that conflict with qe, which must be last in its queue.
func conflictsAheadOfTail(qe *state.QueueEntry) int {
	n := int(qe.Lock.Waiting.Conflicting(qe.Mode))
	if !qe.Mode.Compatible(qe.Mode) {
		n-- // exclude qe itself
	}
	for other := range qe.Request.Owner.EntriesAt(qe.Lock) {
		if other != qe && !other.Satisfied && !qe.Mode.Compatible(other.Mode) {
			n--
		}
	}
	return n
}

// tombstoneBlockers returns up to MaxBlockers tombstones that block the entry, in grant ID order.
func tombstoneBlockers(qe *state.QueueEntry) []lockcmd.Blocker {
	if blockingTombstones(qe) == 0 {
		return nil
	}
	l, passes := qe.Lock, passesMinHolds(qe)
	var all []lockcmd.Blocker
	for ts := range l.EachTombstone() {
		l.NS.State.Meter.Visit(state.LookupSteps)
		if len(all) == MaxBlockers {
			break
		}
		if b := TombstoneBlocker(ts, l); !qe.Mode.Compatible(b.Mode) && (!passes || !ts.MinHoldOnly) {
			all = append(all, b)
		}
	}
	return all
}

// Blockers is FindBlockers for a view, which should limit the sum of BlockerScanBound over its calls.
func Blockers(r *state.Request) (position int, blockers []lockcmd.Blocker, total int) {
	found := Blockage{Position: 1}
	FindBlockers(r, &found)
	return found.Position, found.Blockers, found.Total
}

func WaiterBlocker(qe *state.QueueEntry) lockcmd.Blocker {
	r := qe.Request
	return lockcmd.Blocker{
		Kind: lockcmd.WaiterAhead, Name: qe.Lock.Name, Mode: qe.Mode, Session: r.Session.ID, Owner: r.OwnerKey,
		Request: r.ID, Arrival: r.Arrival, Take: qe.Take,
	}
}

// TombstoneBlocker describes the tombstone as a blocker on one of its locks.
func TombstoneBlocker(ts *state.Tombstone, l *state.Lock) lockcmd.Blocker {
	at, _ := lockcmd.FindClaim(ts.Claims, l.Name)
	return lockcmd.Blocker{Kind: lockcmd.Tombstone, Name: l.Name, Mode: ts.Claims[at].Mode, Take: ts.Claims[at].Take, Grant: ts.Grant,
		Remaining: max(0, ts.Deadline-l.NS.State.Globals.Time)}
}

// PermitWaitersAhead counts the claims for the same permits that are ahead of the entry.
func PermitWaitersAhead(qe *state.QueueEntry) int {
	if qe.Take == 0 {
		return 0
	}
	queue := qe.Lock.Semaphore.Queue
	qe.Lock.NS.State.Meter.Visit(bits.Len(uint(queue.Len())) * state.LookupSteps)
	return sort.Search(queue.Len(), func(i int) bool {
		other, _ := queue.GetAt(i)
		return !other.IsAheadOf(qe)
	})
}

// appendPermitBlockers extends a blocker list and its total with the holders, tombstones and waiters
// that keep the entry from its permits (HF-27.8).
func appendPermitBlockers(qe *state.QueueEntry, blockers []lockcmd.Blocker, total int) ([]lockcmd.Blocker, int) {
	l, s, st := qe.Lock, qe.Lock.Semaphore, qe.Lock.NS.State
	add := func(b lockcmd.Blocker) (more bool) {
		if len(blockers) < MaxBlockers {
			blockers = append(blockers, b)
		}
		return len(blockers) < MaxBlockers
	}
	if !s.Fits(qe.Take) {
		total += s.Holders.Len() + s.Tombstones.Len()
		s.Holders.Scan(func(id lockcmd.GrantID, take uint32) bool {
			o := st.Grant(id).Owner
			return add(lockcmd.Blocker{Kind: lockcmd.Holder, Name: l.Name, Mode: lockcmd.IX, Take: take, Session: o.Session.ID, Owner: o.Key, Grant: id})
		})
		s.Tombstones.Scan(func(id lockcmd.GrantID, _ uint32) bool { return add(TombstoneBlocker(st.Tombstones[id], l)) })
	}
	s.Queue.Scan(func(other *state.QueueEntry) bool { return other != qe && add(WaiterBlocker(other)) })
	return blockers, total + PermitWaitersAhead(qe)
}

// suspensionBlockers returns the blockers of a suspended request and their total number (HF-4.13).
func suspensionBlockers(r *state.Request) (blockers []lockcmd.Blocker, total int) {
	st, first := r.NS.State, r.Named[0]
	only := lockcmd.Blocker{Kind: lockcmd.Frozen, Name: first.Name, Mode: first.Mode}
	//exhaustive:enforce
	switch r.Suspension {
	case state.NotSuspended:
		return nil, 0
	case state.ByFreeze, state.FrozenV0, state.FrozenDeferredV0:
		if c, f := st.FirstFreeze(r.NS.Name, r.Named...); f != nil { // nil until a thaw's review reaches r
			only.Name, only.Mode, only.Reason = c.Name, c.Mode, f.Reason
		}
	case state.ByMove:
		only.ForMove = true
	case state.ByGracePeriod:
		only.Kind, only.Mode, only.Remaining, only.Grace = lockcmd.GracePeriod, lockcmd.X, st.GraceRemaining(), st.GraceCause()
	case state.ByDeclaration:
		return competitors(r)
	}
	return []lockcmd.Blocker{only}, 1
}

// competitors is blockers for a deferred request (HF-29.11). For a try-acquire, the job may not be active.
func competitors(r *state.Request) (blockers []lockcmd.Blocker, total int) {
	own := r.Session.Job(r.Declaration)
	seen := map[*state.Job]bool{own: true}
	for _, c := range lockcmd.ExpandClaims(nil, r.Declaration.Claims) {
		res := r.NS.Declarations.Resources[c.Name]
		if res == nil {
			continue
		}
		r.NS.State.Meter.Visit(state.LookupSteps * len(res.Needs))
		for other, n := range res.Needs {
			switch first := other.DeferredBefore(r.Arrival); {
			case seen[other]:
			case Competes(c, n.Held):
				seen[other], blockers = true, append(blockers, holderOf(other, n))
			case first != nil && (own == nil || !own.Allocated) && Competes(c, n.Claim):
				seen[other], blockers = true, append(blockers, asCompetitor(first, c.Name, n.Mode))
			}
		}
	}
	slices.SortFunc(blockers, func(a, b lockcmd.Blocker) int {
		return cmp.Or(a.Arrival.Compare(b.Arrival), cmp.Compare(a.Grant, b.Grant))
	})
	return blockers[:min(len(blockers), MaxBlockers)], len(blockers)
}

// holderOf describes the job's first grant, or else its first admitted request, on an allocated name.
func holderOf(j *state.Job, n *state.Need) lockcmd.Blocker {
	for _, g := range j.Grants {
		if g.ModeOn(n.Name) != lockcmd.None {
			return lockcmd.Blocker{Kind: lockcmd.CompetingJob, Name: n.Name, Mode: n.Held.Mode, Session: g.Session().ID, Owner: g.Owner.Key, Grant: g.ID}
		}
	}
	i := slices.IndexFunc(j.Requests, func(r *state.Request) bool { return r.IsAdmitted() && r.EntryAt(r.NS.Find(n.Name)) != nil })
	return asCompetitor(j.Requests[i], n.Name, n.Held.Mode)
}

func asCompetitor(r *state.Request, name string, mode lockcmd.Mode) lockcmd.Blocker {
	return lockcmd.Blocker{Kind: lockcmd.CompetingJob, Name: name, Mode: mode, Session: r.Session.ID, Owner: r.OwnerKey, Request: r.ID, Arrival: r.Arrival}
}

// Competes reports whether one of two claims on a name can make the other wait.
func Competes(a, b lockcmd.Claim) bool { return !a.Mode.Compatible(b.Mode) || a.Take > 0 && b.Take > 0 }
