package locktable

import (
	"cmp"
	"slices"
	"sort"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// declarations is the derived state of the active declarations in a namespace. See declaration_safety.go.
type declarations struct {
	t         *Table
	jobs      []*job // sorted by key
	byKey     map[jobKey]*job
	resources map[string]*resource
	owners    map[*owner]membership
	deferred  []deferral  // in arrival order
	active    sharedCount // of jobs
	waiters   sharedCount // of queued requests with a declaration
	changed   bool        // a job has changed since the deferred requests were last tested
	due       bool        // the namespace is in Table.admissionDue
	summary   safetySummary
}

type jobKey struct{ principal, id string }

// jobIndex returns the position of a key in declarations.jobs.
func (ds *declarations) jobIndex(key jobKey) int {
	at, _ := slices.BinarySearchFunc(ds.jobs, key, func(j *job, key jobKey) int {
		return cmp.Or(strings.Compare(j.key.principal, key.principal), strings.Compare(j.key.id, key.id))
	})
	return at
}

// job is an active declaration.
type job struct {
	*lockcmd.Declaration
	t             *Table
	key           jobKey
	needs         []need     // the declared claims and those that they imply, sorted by name
	grants        []*grant   // in ID order, including ending grants
	requests      []*request // queued requests in arrival order, including suspended ones
	firstDeferred *request   // the first of those that is deferred, or nil
	allocated     bool       // it has a grant or an admitted request
	index         int        // in the current safety summary
}

// need is a job's maximum claim on one name, and how much of it is allocated.
type need struct {
	lockcmd.Claim
	resource  *resource
	held      lockcmd.Claim // combines the job's grants and admitted requests; has only Mode and Take
	modes     modeCounts    // of the claims that held combines
	requested uint32        // held.Take plus the permits of suspended requests
}

// resource sums the allocations of all jobs on one name.
type resource struct {
	modes modeCounts
	taken int64
	needs map[*job]*need
	index int // in the current safety summary, if the resource is shared
}

// membership counts an owner's grants and requests in the only job that it is part of (HF-29.5).
type membership struct {
	job              *job
	grants, requests int
}

type deferral struct {
	*request
	job *job
}

// job returns the active declaration with d's ID, or nil.
func (s *session) job(d *lockcmd.Declaration) *job {
	return s.ns.declarations.byKey[jobKey{s.principal, d.ID}]
}

// ensureJob activates a declaration if necessary. The caller must add a member or call removeIfIdle.
func (s *session) ensureJob(d *lockcmd.Declaration) *job {
	if j := s.job(d); j != nil {
		return j
	}
	ds := &s.ns.declarations
	if ds.byKey == nil {
		ds.byKey, ds.resources, ds.owners = map[jobKey]*job{}, map[string]*resource{}, map[*owner]membership{}
	}
	claims := lockcmd.ExpandClaims(nil, d.Claims)
	j := &job{Declaration: d, t: ds.t, key: jobKey{s.principal, d.ID}, needs: make([]need, len(claims))}
	for i, c := range claims {
		res := ds.resources[c.Name]
		if res == nil {
			res = &resource{needs: map[*job]*need{}}
			ds.resources[c.Name] = res
		}
		j.needs[i], res.needs[j] = need{Claim: c, resource: res}, &j.needs[i]
	}
	ds.t.meter.add(entitySteps + entrySteps*lockcmd.Segments(d.Claims) + 2*holdSteps*len(claims)) // includes its removal
	ds.jobs, ds.byKey[j.key] = slices.Insert(ds.jobs, ds.jobIndex(j.key), j), j
	ds.active.add(s.principal, +1)
	ds.summary.valid = false
	return j
}

func (ds *declarations) removeIfIdle(j *job) {
	if len(j.grants)+len(j.requests) > 0 {
		return
	}
	for _, n := range j.needs {
		delete(n.resource.needs, j)
		if len(n.resource.needs) == 0 {
			delete(ds.resources, n.Name)
		}
	}
	delete(ds.byKey, j.key)
	ds.t.meter.add(entrySteps * len(j.needs))
	ds.jobs = without(ds.jobs, j)
	ds.active.add(j.key.principal, -1)
	ds.summary.valid = false
	if len(ds.jobs) == 0 {
		ds.summary = safetySummary{}
	}
}

func without[T comparable](list []T, x T) []T {
	return slices.DeleteFunc(list, func(y T) bool { return x == y })
}

// need returns the job's need on a name, or nil.
func (j *job) need(name string) *need {
	if i, ok := slices.BinarySearchFunc(j.needs, name, func(n need, name string) int { return strings.Compare(n.Name, name) }); ok {
		return &j.needs[i]
	}
	return nil
}

// joinJob is called once a grant with a declaration has its holds.
func (g *grant) joinJob() {
	j := g.session().ensureJob(g.Declaration)
	j.grants = append(j.grants, g)
	j.count(g.namedClaims(nil), false, +1)
	j.update(g.owner, +1, 0)
}

func (g *grant) leaveJob() {
	j := g.session().job(g.Declaration)
	j.grants = without(j.grants, g)
	j.count(g.namedClaims(nil), false, -1)
	j.update(g.owner, -1, 0)
}

// joinJob is called when a request with a declaration starts to wait.
func (r *request) joinJob() {
	j := r.session.ensureJob(r.Declaration)
	j.requests = append(j.requests, r)
	r.countInJob().update(r.owner, 0, +1)
}

func (r *request) leaveJob() {
	j := r.uncountInJob()
	j.requests = without(j.requests, r)
	if r.ns.t.isV0() { // an aborted request is stored until the backlog reaches it
		r.suspension = suspensionOfV0(r.suspension >= frozenV0, false)
	}
	j.update(r.owner, 0, -1)
}

// countInJob adds a waiter's claims to its job, and lists the waiter if it is deferred.
func (r *request) countInJob() *job {
	j, ds := r.session.job(r.Declaration), &r.ns.declarations
	j.count(r.named, !r.isAdmitted(), +1)
	if r.isDeferred() {
		ds.deferred = slices.Insert(ds.deferred, ds.deferredIndex(r.arrival), deferral{r, j})
	}
	return j
}

// uncountInJob undoes countInJob.
func (r *request) uncountInJob() *job {
	j, ds := r.session.job(r.Declaration), &r.ns.declarations
	j.count(r.named, !r.isAdmitted(), -1)
	if r.isDeferred() {
		at := ds.deferredIndex(r.arrival)
		ds.deferred = slices.Delete(ds.deferred, at, at+1)
	}
	return j
}

// deferredIndex returns the number of deferred requests that arrived before the given index.
func (ds *declarations) deferredIndex(arrival lockcmd.Index) int {
	return sort.Search(len(ds.deferred), func(i int) bool { return !ds.deferred[i].arrival.Before(arrival) })
}

// update must be called after a member of the job with owner o has changed. grants and requests are the
// changes in the numbers of members.
func (j *job) update(o *owner, grants, requests int) {
	ds := &o.session.ns.declarations
	m := ds.owners[o]
	m = (membership{j, m.grants + grants, m.requests + requests})
	if m.grants+m.requests > 0 {
		ds.owners[o] = m
	} else {
		delete(ds.owners, o)
	}
	j.allocated, j.firstDeferred = len(j.grants) > 0, nil
	for _, r := range slices.Backward(j.requests) {
		if r.isDeferred() {
			j.firstDeferred = r
		}
		j.allocated = j.allocated || r.isAdmitted()
	}
	ds.t.meter.add(entitySteps + (len(j.grants)+len(j.requests))/2)
	ds.waiters.add(j.key.principal, requests)
	ds.summary.valid = false
	o.session.ns.markChanged(true)
	ds.removeIfIdle(j)
}

// count adds the claims of a member to the job if sign is +1, and removes them if sign is -1.
func (j *job) count(named []lockcmd.Claim, suspended bool, sign int32) {
	j.t.meter.add(holdSteps * lockcmd.Segments(named))
	var buf [8]lockcmd.Claim
	for _, c := range lockcmd.ExpandClaims(buf[:0], named) {
		n := j.need(c.Name)
		if n == nil { // only in a corrupt snapshot, which fails its hash check
			continue
		}
		take := uint32(sign) * c.Take // wraps around to subtract
		n.requested += take
		if suspended {
			continue
		}
		n.resource.count(n.held, -1)
		n.modes[c.Mode] += sign
		n.held = lockcmd.Claim{Take: n.held.Take + take}
		for m := range lockcmd.ModeCount {
			if n.modes[m] > 0 {
				n.held.Mode = n.held.Mode.Join(m)
			}
		}
		n.resource.count(n.held, +1)
	}
}

func (res *resource) count(held lockcmd.Claim, sign int32) {
	if held.Mode != lockcmd.None {
		res.modes[held.Mode] += sign
		res.taken += int64(sign) * int64(held.Take)
	}
}
