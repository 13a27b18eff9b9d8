package holdfast

import (
	"errors"
	"strconv"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

func itemName(i int) string { return "item/" + strconv.Itoa(i) }

func (f *fakeCluster) count(method string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.calls[method]
}

// dialCount returns the number of connection attempts to host, including failed ones.
func (f *fakeCluster) dialCount(host string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.dials[host]
}

// inject sets the function that chooses the fault for each call. It runs with f.mu held; nil
// disables faults.
func (f *fakeCluster) inject(script func(fakeCall) fault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.script = script
}

// delayBatches delays the response to every batch.
func (f *fakeCluster) delayBatches(by time.Duration) {
	f.inject(func(call fakeCall) fault {
		if call.method == "Execute" {
			return fault{responseDelay: by}
		}
		return fault{}
	})
}

func (f *fakeCluster) setDown(host string, down bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.down[host] = down
}

func (f *fakeCluster) compact() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.compacted = true
}

func (f *fakeCluster) waiting() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.queue)
}

// dedupEntries returns the number of cached results across all sessions.
func (f *fakeCluster) dedupEntries() (n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.sessions {
		n += len(s.results)
	}
	return n
}

// evictDedupEntries drops all cached results, so that retries fail with STALE_REQUEST.
func (f *fakeCluster) evictDedupEntries() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.sessions {
		for id := range s.results {
			s.evictedUpTo = max(s.evictedUpTo, id)
		}
		clear(s.results)
	}
}

func (f *fakeCluster) mode(grant int64) v1.Mode {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.grants[grant].claims[0].GetMode()
}

// endConversions fails the waiting conversions as if their grants were revoked, but sends no LOST
// event.
func (f *fakeCluster) endConversions(detail string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	stamp := f.advance()
	for _, w := range append([]*fakeWait(nil), f.queue...) {
		if w.convert != nil {
			f.finish(w, &v1.OperationResult{Result: &v1.OperationResult_Convert{Convert: &v1.ConvertResponse{
				Outcome: v1.Outcome_OUTCOME_CANCELLED, Ended: v1.EndReason_END_REASON_REVOKED, Detail: detail,
				Stamp: stamp}}})
		}
	}
}

// releaseAtServer ends a grant without an event to its holder.
func (f *fakeCluster) releaseAtServer(id int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.advance()
	delete(f.grants, id)
	f.grantNext()
}

func (f *fakeCluster) mute(muted bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.muted = muted
}

func requestID(o *v1.Operation) uint64 {
	return max(o.GetAcquire().GetRequestId(), o.GetRelease().GetRequestId(),
		o.GetConvert().GetRequestId(), o.GetRenew().GetRequestId())
}

// maxRequestID returns the highest request ID received.
func (f *fakeCluster) maxRequestID() (maxID uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, e := range f.executed {
		for _, o := range e.GetOperations() {
			maxID = max(maxID, requestID(o))
		}
	}
	return maxID
}

// checkWindow verifies that no batch was oversized or contained an ID that was already
// acknowledged.
func (f *fakeCluster) checkWindow() {
	f.mu.Lock()
	defer f.mu.Unlock()
	var acked uint64
	for _, e := range f.executed {
		if len(e.GetOperations()) > maxBatchOps {
			f.t.Errorf("a batch of %d", len(e.GetOperations()))
		}
		acked = max(acked, e.GetAcked())
		for _, o := range e.GetOperations() {
			if id := requestID(o); id != 0 && id <= acked {
				f.t.Errorf("id %d was sent although %d is acknowledged", id, acked)
			}
		}
	}
}

// renewals returns the grant renewals received.
func (f *fakeCluster) renewals() (all []*v1.RenewRequest) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, e := range f.executed {
		for _, o := range e.GetOperations() {
			if r := o.GetRenew(); r != nil {
				all = append(all, r)
			}
		}
	}
	return all
}

// lastOperation returns the most recent operation received.
func (f *fakeCluster) lastOperation() *v1.Operation {
	f.mu.Lock()
	defer f.mu.Unlock()
	ops := f.executed[len(f.executed)-1].GetOperations()
	return ops[len(ops)-1]
}

// revoke ends a grant as an operator would.
func (f *fakeCluster) revoke(id int64, detail string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.advance()
	f.endGrant(id, v1.EndReason_END_REASON_REVOKED, detail)
}

// breakStreams fails all open event streams with CodeUnavailable.
func (f *fakeCluster) breakStreams() {
	f.mu.Lock()
	defer f.mu.Unlock()
	close(f.breaks)
	f.breaks = make(chan struct{})
}

// wireError returns a Connect error with e as its detail, as the real server does.
func wireError(code connect.Code, e *v1.Error) error {
	ce := connect.NewError(code, errors.New(e.GetMessage()))
	if d, err := connect.NewErrorDetail(e); err == nil {
		ce.AddDetail(d)
	}
	return ce
}

func notLeader(leader string) error {
	return wireError(connect.CodeUnavailable, &v1.Error{
		Reason: v1.ErrorReason_ERROR_REASON_NOT_LEADER, Leader: leader, Message: "not the leader"})
}

// rateLimited returns a RATE_LIMITED fault with a retry delay of one second.
func rateLimited() fault {
	return fault{err: wireError(connect.CodeResourceExhausted, &v1.Error{Message: "too many",
		Reason: v1.ErrorReason_ERROR_REASON_RATE_LIMITED, RetryAfter: durationpb.New(time.Second)})}
}

func (f *fakeCluster) endAsVictim(grant int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.advance()
	f.endGrant(grant, v1.EndReason_END_REASON_DEADLOCK_VICTIM, "")
}
