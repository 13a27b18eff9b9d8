package state

import (
	"cmp"
	"slices"
	"sort"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/banker"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Declarations is the derived state of the active declarations in a namespace. See admit/safety.go.
type Declarations struct {
	State     *State
	Jobs      []*Job // sorted by key
	ByKey     map[JobKey]*Job
	Resources map[string]*Resource
	Owners    map[*Owner]Membership
	Deferred  []Deferral  // in arrival order
	Active    SharedCount // of jobs
	Waiters   SharedCount // of queued requests with a declaration
	Changed   bool        // a job has changed since the deferred requests were last tested
	Due       bool        // the namespace is in State.AdmissionDue
	Summary   SafetySummary
}

type JobKey struct{ Principal, ID string }

// jobIndex returns the position of a key in Declarations.Jobs.
func (ds *Declarations) jobIndex(key JobKey) int {
	at, _ := slices.BinarySearchFunc(ds.Jobs, key, func(j *Job, key JobKey) int {
		return cmp.Or(strings.Compare(j.key.Principal, key.Principal), strings.Compare(j.key.ID, key.ID))
	})
	return at
}

// Job is an active declaration.
type Job struct {
	*lockcmd.Declaration
	st            *State
	key           JobKey
	Needs         []Need     // the declared claims and those that they imply, sorted by name
	Grants        []*Grant   // in ID order, including ending grants
	Requests      []*Request // queued requests in arrival order, including suspended ones
	firstDeferred *Request   // the first of those that is deferred, or nil
	Allocated     bool       // it has a grant or an admitted request
	Index         int        // in the current safety summary
}

// Need is a job's maximum claim on one name, and how much of it is allocated.
type Need struct {
	lockcmd.Claim
	Resource  *Resource
	Held      lockcmd.Claim // combines the job's grants and admitted requests; has only Mode and Take
	Modes     ModeCounts    // of the claims that held combines
	Requested uint32        // held.Take plus the permits of suspended requests
}

// Resource sums the allocations of all jobs on one name.
type Resource struct {
	Modes  ModeCounts
	Taken  int64
	Needs  map[*Job]*Need
	Resize uint32 // the policy's; see Need.Size
	Index  int    // in the current safety summary, if the resource is shared
}

// Membership counts an owner's grants and requests in the only job that it is part of (HF-29.5).
type Membership struct {
	Job              *Job
	Grants, requests int
}

type Deferral struct {
	*Request
	Job *Job
}

// Job returns the active declaration with d's ID, or nil.
func (s *Session) Job(d *lockcmd.Declaration) *Job {
	return s.NS.Declarations.ByKey[JobKey{s.Principal, d.ID}]
}

// EnsureJob activates a declaration if necessary. The caller must add a member or call RemoveIfIdle.
func (s *Session) EnsureJob(d *lockcmd.Declaration) *Job {
	if j := s.Job(d); j != nil {
		return j
	}
	ds := &s.NS.Declarations
	if ds.ByKey == nil {
		ds.ByKey, ds.Resources, ds.Owners = map[JobKey]*Job{}, map[string]*Resource{}, map[*Owner]Membership{}
	}
	claims := lockcmd.ExpandClaims(nil, d.Claims)
	j := &Job{Declaration: d, st: ds.State, key: JobKey{s.Principal, d.ID}, Needs: make([]Need, len(claims))}
	for i, c := range claims {
		res := ds.Resources[c.Name]
		if res == nil {
			res = &Resource{Needs: map[*Job]*Need{}, Resize: ds.State.Admission.Policy.Resize(s.Namespace, c.Name)}
			ds.Resources[c.Name] = res
		}
		j.Needs[i], res.Needs[j] = Need{Claim: c, Resource: res}, &j.Needs[i]
	}
	ds.State.Meter.Add(EntitySteps + EntrySteps*lockcmd.Segments(d.Claims) + 2*HoldSteps*len(claims)) // includes its removal
	ds.Jobs, ds.ByKey[j.key] = slices.Insert(ds.Jobs, ds.jobIndex(j.key), j), j
	ds.Active.Add(s.Principal, +1)
	ds.Summary.Valid = false
	return j
}

func (ds *Declarations) RemoveIfIdle(j *Job) {
	if len(j.Grants)+len(j.Requests) > 0 {
		return
	}
	for _, n := range j.Needs {
		delete(n.Resource.Needs, j)
		if len(n.Resource.Needs) == 0 {
			delete(ds.Resources, n.Name)
		}
	}
	delete(ds.ByKey, j.key)
	ds.State.Meter.Add(EntrySteps * len(j.Needs))
	ds.Jobs = without(ds.Jobs, j)
	ds.Active.Add(j.key.Principal, -1)
	ds.Summary.Valid = false
	if len(ds.Jobs) == 0 {
		ds.Summary = SafetySummary{}
	}
}

func without[T comparable](list []T, x T) []T {
	return slices.DeleteFunc(list, func(y T) bool { return x == y })
}

// Need returns the job's need on a name, or nil.
func (j *Job) Need(name string) *Need {
	if i, ok := slices.BinarySearchFunc(j.Needs, name, func(n Need, name string) int { return strings.Compare(n.Name, name) }); ok {
		return &j.Needs[i]
	}
	return nil
}

// joinJob is called once a grant with a declaration has its holds.
func (g *Grant) joinJob() {
	j := g.Session().EnsureJob(g.Declaration)
	j.Grants = append(j.Grants, g)
	j.Count(g.NamedClaims(nil), false, +1)
	j.Update(g.Owner, +1, 0)
}

func (g *Grant) LeaveJob() {
	j := g.Session().Job(g.Declaration)
	j.Grants = without(j.Grants, g)
	j.Count(g.NamedClaims(nil), false, -1)
	j.Update(g.Owner, -1, 0)
}

// joinJob is called when a request with a declaration starts to wait.
func (r *Request) joinJob() {
	j := r.Session.EnsureJob(r.Declaration)
	j.Requests = append(j.Requests, r)
	r.CountInJob().Update(r.Owner, 0, +1)
}

func (r *Request) leaveJob() {
	j := r.UncountInJob()
	j.Requests = without(j.Requests, r)
	if r.NS.State.IsV0() { // an aborted request is stored until the backlog reaches it
		r.Suspension = SuspensionOfV0(r.Suspension >= FrozenV0, false)
	}
	j.Update(r.Owner, 0, -1)
}

// CountInJob adds a waiter's claims to its job, and lists the waiter if it is deferred.
func (r *Request) CountInJob() *Job {
	j, ds := r.Session.Job(r.Declaration), &r.NS.Declarations
	j.Count(r.Named, !r.IsAdmitted(), +1)
	if r.IsDeferred() {
		ds.Deferred = slices.Insert(ds.Deferred, ds.DeferredIndex(r.Arrival), Deferral{r, j})
	}
	return j
}

// UncountInJob undoes CountInJob.
func (r *Request) UncountInJob() *Job {
	j, ds := r.Session.Job(r.Declaration), &r.NS.Declarations
	j.Count(r.Named, !r.IsAdmitted(), -1)
	if r.IsDeferred() {
		at := ds.DeferredIndex(r.Arrival)
		ds.Deferred = slices.Delete(ds.Deferred, at, at+1)
	}
	return j
}

// DeferredIndex returns the number of deferred requests that arrived before the given index.
func (ds *Declarations) DeferredIndex(arrival lockcmd.Index) int {
	return sort.Search(len(ds.Deferred), func(i int) bool { return !ds.Deferred[i].Arrival.Before(arrival) })
}

// Update must be called after a member of the job with owner o has changed. grants and requests are the
// changes in the numbers of members.
func (j *Job) Update(o *Owner, grants, requests int) {
	ds := &o.Session.NS.Declarations
	m := ds.Owners[o]
	m = (Membership{j, m.Grants + grants, m.requests + requests})
	if m.Grants+m.requests > 0 {
		ds.Owners[o] = m
	} else {
		delete(ds.Owners, o)
	}
	j.Allocated, j.firstDeferred = len(j.Grants) > 0, nil
	for _, r := range slices.Backward(j.Requests) {
		if r.IsDeferred() {
			j.firstDeferred = r
		}
		j.Allocated = j.Allocated || r.IsAdmitted()
	}
	ds.State.Meter.Add(EntitySteps + (len(j.Grants)+len(j.Requests))/2)
	ds.Waiters.Add(j.key.Principal, requests)
	ds.Summary.Valid = false
	o.Session.NS.markChanged(true)
	ds.RemoveIfIdle(j)
}

// Count adds the claims of a member to the job if sign is +1, and removes them if sign is -1.
func (j *Job) Count(named []lockcmd.Claim, suspended bool, sign int32) {
	j.st.Meter.Add(HoldSteps * lockcmd.Segments(named))
	var buf [8]lockcmd.Claim
	for _, c := range lockcmd.ExpandClaims(buf[:0], named) {
		n := j.Need(c.Name)
		if n == nil { // only in a corrupt snapshot, which fails its hash check
			continue
		}
		take := uint32(sign) * c.Take // wraps around to subtract
		n.Requested += take
		if suspended {
			continue
		}
		n.Resource.count(n.Held, -1)
		n.Modes[c.Mode] += sign
		n.Held = lockcmd.Claim{Mode: n.Modes.Join(), Take: n.Held.Take + take}
		n.Resource.count(n.Held, +1)
	}
}

func (res *Resource) count(held lockcmd.Claim, sign int32) {
	if held.Mode != lockcmd.None {
		res.Modes[held.Mode] += sign
		res.Taken += int64(sign) * int64(held.Take)
	}
}

// markChanged schedules an examination of the namespace's deferred requests. If jobChanged is false, only
// the fallback to detection can admit one.
func (ns *Namespace) markChanged(jobChanged bool) {
	ds := &ns.Declarations
	if len(ds.Deferred) == 0 {
		return
	}
	ds.Changed = ds.Changed || jobChanged
	if !ds.Due {
		ds.Due = true
		ns.State.AdmissionDue = append(ns.State.AdmissionDue, ns)
	}
}

// DeferredBefore returns the job's first deferred request if that arrived before the given index, or nil.
func (j *Job) DeferredBefore(arrival lockcmd.Index) *Request {
	if r := j.firstDeferred; r != nil && r.Arrival.Before(arrival) {
		return r
	}
	return nil
}

// SafetySummary caches the summary of a namespace's jobs.
type SafetySummary struct {
	banker.Summary
	Valid bool
	Batch uint64 // it is rebuilt in each batch, because that affects the step count
}
