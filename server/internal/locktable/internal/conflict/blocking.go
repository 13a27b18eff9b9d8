package conflict

import (
	"cmp"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// MaxBlockingScan bounds the holds or waiters of one lock that are examined to describe an event.
const MaxBlockingScan = 32

// BlockingGrant returns a grant that blocks r's claim on l, or nil. It examines only the oldest holds
// and the newest one. r need not be queued any more.
func BlockingGrant(l *state.Lock, r *state.Request, mode lockcmd.Mode) *state.Grant {
	if l == nil || l.ConflictingHolds(mode) == 0 {
		return nil
	}
	st := l.NS.State
	for n, seen := l.FirstHold(), 1; n != 0; seen++ {
		h := st.Holds.At(n)
		st.Meter.Add(1)
		if g := st.GrantOf(h); !mode.Compatible(h.Mode) && !isRelatedTo(r, g) {
			return g
		}
		n = h.Links.Next
		if n != 0 && seen == MaxBlockingScan {
			n = l.Holds.Last
		}
	}
	return nil
}

// isRelatedTo is like ignores, but also works for a request that has left the queue.
func isRelatedTo(r *state.Request, g *state.Grant) bool {
	return r.Enters(g.ID) || g.Session() == r.Session && g.Owner.Key == r.OwnerKey
}

// FirstBlockingGrant returns a grant that blocks a queued request and the contested lock, or nil.
func FirstBlockingGrant(r *state.Request) (*state.Grant, *state.Lock) {
	for i := range r.Entries {
		qe := &r.Entries[i]
		if g := cmp.Or(BlockingGrant(qe.Lock, r, qe.Mode), PermitHolder(qe.Lock, qe.Take)); g != nil {
			return g, qe.Lock
		}
	}
	return nil, nil
}

// TimeBlockedBy returns the part of r's wait during which g was held.
func TimeBlockedBy(r *state.Request, g *state.Grant) lockcmd.Millis {
	return g.State().Globals.Time - max(r.ArrivedAt, g.GrantedAt)
}

// WaitingFor estimates how many requests wait for g's hold on l, and for how long they have done so
// in total. It scans from the back of the queue until it finds a request that is older than the
// grant, and assumes that those ahead have waited as long as the last one that it examined.
func WaitingFor(l *state.Lock, g *state.Grant, held lockcmd.Mode) (requests int, total lockcmd.Millis) {
	if l.Semaphore != nil {
		requests, total = waitingForPermits(l.Semaphore, g)
	}
	for m := range lockcmd.ModeCount {
		if held.Compatible(m) {
			continue
		}
		rest, last := int(l.Waiting[m]), lockcmd.Millis(0)
		for qe, seen := l.LastOf[m], 0; rest > 0 && seen < MaxBlockingScan; qe, seen = qe.PrevInMode, seen+1 {
			l.NS.State.Meter.Add(1)
			if qe.Satisfied {
				continue
			}
			rest--
			if isRelatedTo(qe.Request, g) {
				continue
			}
			last = TimeBlockedBy(qe.Request, g)
			requests, total = requests+1, total+last
			if qe.Request.ArrivedAt <= g.GrantedAt {
				break
			}
		}
		requests, total = requests+rest, total+lockcmd.Millis(rest)*last
	}
	return requests, total
}

// waitingForPermits is like WaitingFor for the requests that wait for g's permits.
func waitingForPermits(s *state.Semaphore, g *state.Grant) (requests int, total lockcmd.Millis) {
	if _, holds := s.Holders.Get(g.ID); !holds || s.First() == nil || s.Fits(s.First().Take) {
		return 0, 0
	}
	seen, last := 0, lockcmd.Millis(0)
	s.Queue.Reverse(func(qe *state.QueueEntry) bool {
		g.State().Meter.Add(1)
		last = TimeBlockedBy(qe.Request, g)
		seen, total = seen+1, total+last
		return seen < MaxBlockingScan
	})
	return s.Queue.Len(), total + lockcmd.Millis(s.Queue.Len()-seen)*last
}

// PermitHolder returns the oldest holder of permits if the claim does not fit into the free ones, or
// else nil. l may be nil.
func PermitHolder(l *state.Lock, take uint32) *state.Grant {
	if take == 0 || l == nil || l.Semaphore == nil || l.Semaphore.Fits(take) {
		return nil
	}
	id, _, _ := l.Semaphore.Holders.Min()
	return l.NS.State.Grant(id)
}

// FindWaiter returns a matching request that conflicts with the held mode, or nil.
func FindWaiter(l *state.Lock, held lockcmd.Mode, matches func(*state.Request) bool) *state.Request {
	for m, qe := range l.FirstOf {
		for ; qe != nil && !held.Compatible(lockcmd.Mode(m)); qe = qe.NextInMode {
			l.NS.State.Meter.Visit(1)
			if matches(qe.Request) {
				return qe.Request
			}
		}
	}
	return nil
}

// SampleWaiters returns the first waiter for permits if held is None. Otherwise, it returns a conflicting
// waiter for each of up to two owners, which spares most listeners a scan of their owner's waiters.
func SampleWaiters(l *state.Lock, held lockcmd.Mode) (sample []*state.Request) {
	if held == lockcmd.None && l.HasPermitWaiters() {
		return []*state.Request{l.Semaphore.First().Request}
	}
	FindWaiter(l, held, func(r *state.Request) bool {
		if sample == nil || sample[0].Owner != r.Owner {
			sample = append(sample, r)
		}
		return len(sample) == 2
	})
	return sample
}

// HasWaiterFor reports whether a request waits for g's hold in the given mode.
func HasWaiterFor(l *state.Lock, held lockcmd.Mode, g *state.Grant, sample []*state.Request) bool {
	waits := func(r *state.Request) bool { return held == lockcmd.None || !Ignores(r, g) }
	if slices.ContainsFunc(sample, waits) {
		return true
	}
	isParent := slices.ContainsFunc(sample, func(r *state.Request) bool { return r.Owner != g.Owner })
	return isParent && FindWaiter(l, held, waits) != nil
}

// DeferredCompetitors returns up to two jobs that wait for admission and have declared a claim that competes with
// the held mode.
func DeferredCompetitors(l *state.Lock, held lockcmd.Mode) (competitors []*state.Job) {
	ds := &l.NS.Declarations
	res := ds.Resources[l.Name]
	for i := 0; res != nil && i < len(ds.Deferred) && len(competitors) < 2; i++ {
		d := ds.Deferred[i]
		l.NS.State.Meter.Visit(state.LookupSteps)
		n := res.Needs[d.Job]
		if n == nil || d.Suspension == state.FrozenDeferredV0 || slices.Contains(competitors, d.Job) {
			continue
		}
		if !held.Compatible(n.Mode) || held == lockcmd.None && n.TakesPermits() {
			competitors = append(competitors, d.Job)
		}
	}
	return competitors
}

// DefersAny reports whether the grant is allocated to a job other than one of the competitors.
func DefersAny(g *state.Grant, competitors []*state.Job) bool {
	return g.Declaration != nil && slices.ContainsFunc(competitors, func(j *state.Job) bool { return j != g.Session().Job(g.Declaration) })
}
