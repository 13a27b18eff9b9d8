package model

import (
	"cmp"
	"maps"
	"slices"
)

// Declaration is the maximum claims of a job (HF-29.5). The zero value means none.
type Declaration struct {
	ID     string
	Claims []Claim
}

// jobID identifies a declaration.
type jobID struct{ namespace, principal, id string }

// job is an active declaration. Its lists of claims include implied claims, and may repeat a name.
type job struct {
	Declaration
	grants              []*Grant
	requests            []*Request
	declared, allocated []Claim
}

func (d Declaration) in(s *Session) jobID { return jobID{s.Namespace, s.Principal, d.ID} }

// jobs returns the active declarations of a namespace.
func (t *Table) jobs(namespace string) map[jobID]job {
	all := map[jobID]job{}
	update := func(d Declaration, s *Session, change func(*job)) {
		if d.ID != "" && s.Namespace == namespace {
			j := all[d.in(s)]
			j.Declaration, j.declared = d, t.declaredClaims(namespace, d)
			change(&j)
			all[d.in(s)] = j
		}
	}
	for _, g := range t.Grants {
		update(g.Declaration, g.Session, func(j *job) { j.grants, j.allocated = append(j.grants, g), append(j.allocated, g.Claims...) })
	}
	for _, r := range sorted(t.Queue, byArrival) {
		update(r.Declaration, r.Session, func(j *job) {
			j.requests = append(j.requests, r)
			if r.Suspended == "" {
				j.allocated = append(j.allocated, r.Claims...)
			}
		})
	}
	return all
}

// jobOf returns the job of a request, which need not be active yet, and the other jobs of its namespace.
func (t *Table) jobOf(r *Request) (own job, others []job) {
	all := t.jobs(r.Session.Namespace)
	own = all[r.Declaration.in(r.Session)]
	own.declared = t.declaredClaims(r.Session.Namespace, r.Declaration)
	delete(all, r.Declaration.in(r.Session))
	return own, slices.Collect(maps.Values(all))
}

// combined returns the join of the modes and the sum of the permits that claims have on a name.
func combined(claims []Claim, name string) (total Claim) {
	for _, c := range claims {
		if c.Name == name {
			total = Claim{Name: name, Mode: join(total.Mode, c.Mode), Permits: max(total.Permits, c.Permits), Take: total.Take + c.Take}
		}
	}
	return total
}

func compete(a, b []Claim) bool {
	return slices.ContainsFunc(a, func(c Claim) bool {
		other := combined(b, c.Name)
		return !compatible(c.Mode, other.Mode) || c.Take > 0 && other.Take > 0
	})
}

// fit reports whether a job can hold claims beside the allocations of others (HF-29.6).
func fit(claims []Claim, others []job) bool {
	var allocated []Claim
	for _, j := range others {
		allocated = append(allocated, j.allocated...)
	}
	return !slices.ContainsFunc(claims, func(c Claim) bool {
		other := combined(allocated, c.Name)
		return !compatible(c.Mode, other.Mode) || c.Take > 0 && c.Take+other.Take > c.Permits
	})
}

func (j job) canFinish(others []job) bool {
	for i, other := range others {
		if rest := slices.Concat(others[:i], others[i+1:]); fit(other.declared, append(rest, j)) {
			return j.canFinish(rest)
		}
	}
	return fit(j.declared, others)
}

func (j job) deferredBefore(r *Request) *Request {
	return find(j.requests, func(w *Request) bool { return w.deferred() && byArrival(w, r) < 0 })
}

// admissible implements HF-29.7.
func (t *Table) admissible(r *Request) bool {
	own, others := t.jobOf(r)
	if own.allocated != nil && !own.canFinish(others) {
		return true
	}
	if own.allocated == nil && slices.ContainsFunc(others, func(j job) bool { return j.deferredBefore(r) != nil && compete(own.declared, j.declared) }) {
		return false
	}
	own.allocated = slices.Concat(own.allocated, r.Claims)
	var totals []Claim
	for _, c := range withImplied(r.named()) {
		total := combined(own.allocated, c.Name)
		total.Permits = combined(own.declared, c.Name).Permits
		totals = append(totals, total)
	}
	return fit(totals, others) && own.canFinish(others)
}

// prevent applies section 29 to a new acquire or upgrade. It returns the reason for a rejection, or "".
func (t *Table) prevent(r *Request) string {
	if t.violatesEnforcedOrder(r) {
		return "LOCK_ORDER_VIOLATED"
	}
	if r.Converts != nil {
		r.Declaration = r.Converts.Declaration
	} else if !t.declare(r) {
		return "DECLARATION_VIOLATED"
	}
	if r.Declaration.ID == "" {
		return ""
	}
	own, others := t.jobOf(r)
	all := slices.Concat(own.allocated, r.Claims)
	for _, w := range own.requests {
		if w.Suspended != "" {
			all = append(all, w.Claims...)
		}
	}
	for _, c := range r.Claims {
		d := combined(own.declared, c.Name)
		agrees := c.Permits == d.Permits || t.resizeOf(r.Session.Namespace, c.Name) != 0
		if !covers(d.Mode, c.Mode) || c.Take > 0 && (!agrees || combined(all, c.Name).Take > d.Take) {
			return "DECLARATION_VIOLATED"
		}
	}
	mine := without(slices.Collect(maps.Keys(t.jobs(r.Session.Namespace))), func(id jobID) bool { return id.principal != r.Session.Principal })
	if limit := t.tuning.Declarations; own.ID == "" && !fitsShare(len(mine)+1, len(others)+1, limit) || len(own.grants)+len(own.requests) >= limit {
		return "DECLARATION_LIMIT"
	}
	return ""
}

// hasTooManyDeclaredWaiters reports whether r must not wait (HF-29.10).
func (t *Table) hasTooManyDeclaredWaiters(r *Request) bool {
	declared := without(t.Queue, func(w *Request) bool { return w.Declaration.ID == "" || w.Session.Namespace != r.Session.Namespace })
	mine := without(declared, func(w *Request) bool { return w.Session.Principal != r.Session.Principal })
	return r.Declaration.ID != "" && !fitsShare(len(mine)+1, len(declared)+1, 4*t.tuning.Declarations)
}

// fitsShare reports whether a principal's usage is at most what remains of twice the limit (HF-12.2).
func fitsShare(own, total, limit int) bool { return own <= 2*limit-total }

// declare sets the declaration of an acquire, and reports whether it is consistent (HF-29.5).
func (t *Table) declare(r *Request) bool {
	d := Declaration{r.Command.Declaration.ID, sorted(r.Command.Declaration.Claims, byName)}
	if d.ID == "" || slices.ContainsFunc(t.Grants, func(g *Grant) bool {
		return r.nestedIn(g) && g.Declaration.ID == "" && g.coversAll(r.Claims)
	}) {
		return true
	}
	r.Declaration = d
	own, others := t.jobOf(r)
	for i, c := range d.Claims {
		if c.Take > 0 {
			d.Claims[i].Permits = cmp.Or(c.Permits, combined(own.Claims, c.Name).Permits,
				t.resizeOf(r.Session.Namespace, c.Name), t.lockSettings(r.Session.Namespace, c.Name).Permits)
		}
		if c.Take > d.Claims[i].Permits {
			return false
		}
	}
	return (own.ID == "" || slices.Equal(own.Claims, d.Claims)) && !slices.ContainsFunc(others, func(j job) bool {
		return j.hasOwner(r.Owner) || slices.ContainsFunc(j.grants, r.nestedIn)
	})
}

func (j job) hasOwner(o Owner) bool {
	return slices.ContainsFunc(j.grants, func(g *Grant) bool { return g.Owner == o }) ||
		slices.ContainsFunc(j.requests, func(r *Request) bool { return r.Owner == o })
}

// violatesEnforcedOrder implements HF-29.2.
func (t *Table) violatesEnforcedOrder(r *Request) bool {
	own := without(t.Grants, func(g *Grant) bool { return g.Owner != r.Owner })
	var held []Claim
	for _, g := range t.Grants {
		if r.nestedIn(g) || g.Ending == "" && slices.Contains(own[max(0, len(own)-64):], g) {
			held = append(held, g.Explicit...)
		}
	}
	return r.Command.Wait > 0 && slices.ContainsFunc(r.named(), func(c Claim) bool {
		s := t.lockSettings(r.Session.Namespace, c.Name)
		return s.Rank > 0 && s.Ordering == "enforce" &&
			!slices.ContainsFunc(held, func(h Claim) bool { return c.Take == 0 && h.Name == c.Name && covers(h.Mode, c.Mode) }) &&
			slices.ContainsFunc(held, func(h Claim) bool {
				rank := t.lockSettings(r.Session.Namespace, h.Name).Rank
				return rank > s.Rank || rank == s.Rank && h.Name >= c.Name
			})
	})
}

func (t *Table) deferredIn(namespace string) []*Request {
	return sorted(without(t.Queue, func(r *Request) bool { return !r.deferred() || r.Session.Namespace != namespace }), byArrival)
}

// examineDeferred runs at the end of a batch (HF-29.7, HF-29.8). It reports whether it changed anything.
func (t *Table) examineDeferred() (changed bool) {
	budget := t.budget
	t.drainBacklog()
	namespaces := map[string]bool{}
	for _, r := range t.Queue {
		if r.deferred() {
			namespaces[r.Session.Namespace] = true
		}
	}
	for _, namespace := range slices.Sorted(maps.Keys(namespaces)) {
		stalled := t.stalled(namespace)
		for _, r := range t.deferredIn(namespace) {
			if slices.Contains(t.Queue, r) && r.deferred() && (t.admissible(r) || stalled[r.Declaration.in(r.Session)] && t.exposed(r)) {
				t.Queue, r.Suspended = drop(t.Queue, r), ""
				t.move(r, t.insertionIndex(t.Queue, r))
				t.enforcePassLimit()
				t.serve(namespace)
				changed = true
			}
		}
	}
	return changed || t.budget < budget
}

func (t *Table) stalled(namespace string) map[jobID]bool {
	jobs, stalled := t.jobs(namespace), map[jobID]bool{}
	var mark func(id jobID)
	mark = func(id jobID) {
		stalled[id] = true
		for other, j := range jobs {
			if !stalled[other] && compete(j.declared, jobs[id].declared) {
				mark(other)
			}
		}
	}
	for id, j := range jobs {
		if slices.ContainsFunc(t.Queue, func(w *Request) bool {
			return !w.deferred() && (j.hasOwner(w.Owner) || slices.ContainsFunc(j.grants, func(g *Grant) bool { return w.lists(g.ID) }))
		}) {
			mark(id)
		}
	}
	return stalled
}

func (t *Table) exposed(r *Request) bool {
	if slices.ContainsFunc(t.Grants, func(g *Grant) bool { return g.Declaration.ID == "" && (g.Owner == r.Owner || r.nestedIn(g)) }) {
		return true
	}
	own, _ := t.jobOf(r)
	var held []Claim
	for _, g := range own.grants {
		held = append(held, g.Claims...)
	}
	return slices.ContainsFunc(t.Queue, func(w *Request) bool {
		return w.Suspended == "" && w.Session.Namespace == r.Session.Namespace && slices.ContainsFunc(held, func(c Claim) bool {
			return !compatible(c.Mode, modeOf(w.Claims, c.Name)) || combined(w.Claims, c.Name).Take > 0
		})
	})
}

// rivals returns the blockers of a deferred request (HF-29.11).
func (t *Table) rivals(r *Request) (all []blockerInfo) {
	own, others := t.jobOf(r)
	for _, j := range others {
		for _, c := range own.declared {
			b, w := Blocker{Kind: "declaration", Name: c.Name, Mode: modeOf(j.declared, c.Name)}, j.deferredBefore(r)
			var g *Grant
			if compete([]Claim{c}, j.allocated) {
				b.Mode = combined(j.allocated, c.Name).Mode
				g = find(j.grants, func(g *Grant) bool { return modeOf(g.Claims, c.Name) != None })
				w = find(j.requests, func(w *Request) bool { return w.Suspended == "" && modeOf(w.Claims, c.Name) != None })
			} else if w == nil || own.allocated != nil || !compete([]Claim{c}, j.declared) {
				continue
			}
			if g != nil {
				b.Owner, b.Grant = g.Owner, g.ID
			} else {
				b.Owner, b.Request, b.Arrival = w.Owner, w.ID, w.Arrival
			}
			all = append(all, blockerInfo{Blocker: b})
			break
		}
	}
	return sorted(all, func(a, b blockerInfo) int { return cmp.Or(a.Arrival.compare(b.Arrival), cmp.Compare(a.Grant, b.Grant)) })
}
