package fakecluster

import (
	"math"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// This file implements the marking and recall of cached grants (HF-32.1 to HF-32.4).

// recall sends a release request for the marked grants that block w. It reports whether no other grant does.
func (f *Cluster) recall(w *fakeWait) (onlyCached bool) {
	blockers := f.blockers(w)
	onlyCached = len(blockers) > 0
	for _, id := range blockers {
		g := f.Grants[id]
		onlyCached = onlyCached && g.cached
		if g.cached && g.notice == nil {
			f.requestRelease(id, v1.ReleaseCause_RELEASE_CAUSE_CONTENTION)
		}
	}
	return onlyCached
}

func (f *Cluster) requestRelease(id int64, cause v1.ReleaseCause) {
	g := f.Grants[id]
	g.notice = &v1.ReleaseNotice{Cause: cause}
	f.emit(g.session, &v1.EventsResponse{Kind: v1.SessionEventKind_SESSION_EVENT_KIND_RELEASE_REQUESTED, Grant: f.grantProto(id)})
}

// RequestRelease asks the holder of a grant to release it.
func (f *Cluster) RequestRelease(id int64, cause v1.ReleaseCause) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.Advance()
	f.requestRelease(id, cause)
}

// CacheForSilentClient marks an exclusive grant for a session that never responds.
func (f *Cluster) CacheForSilentClient(name string) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.lastSess++
	f.Sessions[f.lastSess] = &fakeSession{deadline: math.MaxInt64}
	f.grant(&fakeWait{session: f.lastSess, acquire: &v1.AcquireRequest{Name: name, Mode: v1.Mode_MODE_EXCLUSIVE, Cached: true}}, f.Advance())
}

func (f *Cluster) recalling(w *fakeWait, stamp *v1.Stamp) *v1.OperationResult {
	r := f.result(w, v1.Outcome_OUTCOME_SUSPENDED, stamp)
	if w.convert != nil {
		r.GetConvert().Recalling = true
	} else {
		r.GetAcquire().Recalling = true
	}
	return r
}

// Acquires returns the acquires received in batches.
func (f *Cluster) Acquires() (all []*v1.AcquireRequest) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	for _, e := range f.executed {
		for _, o := range e.GetOperations() {
			if a := o.GetAcquire(); a != nil {
				all = append(all, a)
			}
		}
	}
	return all
}
