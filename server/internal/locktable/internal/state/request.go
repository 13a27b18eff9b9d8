package state

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

// InitEntries creates an unlinked queue entry for each claim. locks[i] is the lock of claims[i], or
// nil if it must be created.
func (r *Request) InitEntries(claims []lockcmd.Claim, locks []*Lock) {
	r.Entries = make([]QueueEntry, len(claims))
	for i, c := range claims {
		l := locks[i]
		if l == nil {
			l = r.NS.newLock(c.Name)
		}
		l.inflate()
		if c.TakesPermits() {
			l.ensureSemaphore(c.Permits)
		}
		r.NS.State.Meter.Add(EntrySteps)
		r.Entries[i] = QueueEntry{Request: r, Lock: l, Wanted: c.Mode, WantedTake: c.Take}
	}
}

// InitNamedClaims stores the named claims. It reuses the locks' name strings instead of copying the
// command's.
func (r *Request) InitNamedClaims(named []lockcmd.Claim) {
	r.Named = make([]lockcmd.Claim, 0, len(named))
	for i := range r.Entries {
		if name := r.Entries[i].Lock.Name; len(named) > 0 && named[0].Name == name {
			c := named[0]
			c.Name, c.Slots = name, c.Slots.Clone()
			r.Named, named = append(r.Named, c), named[1:]
		}
	}
}

// AttachWait links a request to its session, owner and timer. It does not enqueue the request.
func (st *State) AttachWait(r *Request) {
	s := r.Session
	s.Waits.PushBack(r)
	if r.ID != 0 {
		if s.WaitsByID == nil {
			s.WaitsByID = map[uint64]*Request{}
		}
		s.WaitsByID[r.ID] = r
	}
	if !r.IsQueued() {
		return
	}
	st.WaiterCount++
	st.Meter.Add(EntitySteps + r.Size())
	r.NS.QueueSize.Add(s.Principal, r.Size())
	s.Tenant.Charge(lockcmd.Usage{Waiters: 1, Bytes: r.Bytes()})
	if r.Converts == 0 {
		s.QueuedAcquires++
		s.Tenant.Charge(lockcmd.Usage{Grants: 1})
	}
	r.Owner.addWait(r)
	r.NS.addChild(r)
	if r.Declaration != nil {
		r.joinJob()
	}
	r.timer = Timer{Kind: WaitTimer, ID: r.Arrival, Request: r}
	st.Deadlines.Set(&r.timer, r.Deadline)
}

// DetachWait dequeues a request and unlinks it from its owner, parents and timer.
func (st *State) DetachWait(r *Request) {
	st.Dequeue(r)
	st.Deadlines.Remove(&r.timer)
	st.Meter.Add(EntitySteps + r.Size())
	r.NS.QueueSize.Add(r.Session.Principal, -r.Size())
	st.WaiterCount--
	r.Session.Tenant.Charge(lockcmd.Usage{Waiters: -1, Bytes: -r.Bytes()})
	if r.Converts == 0 {
		r.Session.QueuedAcquires--
		r.Session.Tenant.Charge(lockcmd.Usage{Grants: -1})
	}
	r.Owner.removeWait(r)
	r.NS.removeChild(r)
	if r.Declaration != nil {
		r.leaveJob()
	}
	r.Predecessor = lockcmd.Index{}
}

// CompactLocks compacts the locks of a request that has left their queues.
func (st *State) CompactLocks(r *Request) {
	for i := range r.Entries {
		r.Entries[i].Lock.compact()
	}
}

// ClaimsAndLocks returns a waiter's expanded claims and their locks. It reuses the buffers of
// ExpandClaims and FindAll.
func (st *State) ClaimsAndLocks(r *Request) ([]lockcmd.Claim, []*Lock) {
	st.ClaimBuf, st.lockBuf = st.ClaimBuf[:0], st.lockBuf[:0]
	for i := range r.Entries {
		qe := &r.Entries[i]
		st.ClaimBuf, st.lockBuf = append(st.ClaimBuf, qe.Claim()), append(st.lockBuf, qe.Lock)
	}
	return st.ClaimBuf, st.lockBuf
}

// Suspension is the reason why a request is held back. If several apply, it is the first in this list.
type Suspension uint8

const (
	NotSuspended  Suspension = iota
	ByFreeze                 // HF-28.7
	ByMove                   // HF-30.4, HF-30.5
	ByGracePeriod            // HF-23.3
	ByDeclaration            // deferred by the banker's algorithm (HF-29.7)

	FrozenV0 // see suspensionV0
	FrozenDeferredV0
)

func (r *Request) IsSuspended() bool { return r.Suspension != NotSuspended }

func (r *Request) IsDeferred() bool {
	return r.Suspension == ByDeclaration || r.Suspension == FrozenDeferredV0
}

// IsAdmitted reports whether the request's claims count as allocated to its job.
func (r *Request) IsAdmitted() bool { return r.Suspension == NotSuspended || r.Suspension == FrozenV0 }

// SetReviewCursor records where the namespace's review continues. r is nil at its end.
func (st *State) SetReviewCursor(ns *Namespace, r *Request) {
	if old := ns.Review; old != nil {
		st.Store.Touch(old.Header())
		old.ReviewNext = false
	}
	if r != nil {
		st.Store.Touch(r.Header())
		r.ReviewNext = true
	}
	ns.Review = r
}

// The size of a wait queue (HF-12.2).
//
// Granting a waiter, ending a session and several other units of work can visit all queue entries of a
// namespace, so their number is limited. The principals of a namespace share that limit by a dynamic
// threshold, as the ports of a switch share its buffer: a principal may use as much as remains free.
// For example, with a limit L:
//
//	A alone can use       L
//	B can then use        L/2
//	C can then use        L/4

// WaiterBaseSize is the part of a waiter's size that does not depend on its claims.
const WaiterBaseSize = 4

func (r *Request) Size() int { return WaiterBaseSize + lockcmd.RequestSize(r.Named, len(r.Parents)) }

// SharedCount is an amount that the principals of a namespace use together.
type SharedCount struct {
	Total       int
	ByPrincipal map[string]int // has no zero values
}

func (c *SharedCount) Add(principal string, n int) {
	if c.ByPrincipal == nil {
		c.ByPrincipal = map[string]int{}
	}
	c.Total += n
	c.ByPrincipal[principal] += n
	if c.ByPrincipal[principal] == 0 {
		delete(c.ByPrincipal, principal)
	}
}

// Available returns how much more a principal may use. limit is what it could use alone.
func (c *SharedCount) Available(principal string, limit int) int {
	return (2*limit - c.Total - c.ByPrincipal[principal]) / 2
}
