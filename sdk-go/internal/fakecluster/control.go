package fakecluster

import (
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectproto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

func (f *Cluster) Count(method string) int {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	return f.Calls[method]
}

// DialCount returns the number of connection attempts to host, including failed ones.
func (f *Cluster) DialCount(host string) int {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	return f.Dials[host]
}

// Inject sets the function that chooses the fault for each call. It runs with f.Mu held; nil
// disables faults.
func (f *Cluster) Inject(script func(Call) Fault) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.Script = script
}

// DelayBatches delays the response to every batch.
func (f *Cluster) DelayBatches(by time.Duration) {
	f.Inject(func(call Call) Fault {
		if call.Method == "Execute" {
			return Fault{ResponseDelay: by}
		}
		return Fault{}
	})
}

func (f *Cluster) SetDown(host string, down bool) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.Down[host] = down
}

func (f *Cluster) Compact() {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.Compacted = true
}

func (f *Cluster) Waiting() int {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	return len(f.queue)
}

// DedupEntries returns the number of cached results across all sessions.
func (f *Cluster) DedupEntries() (n int) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	for _, s := range f.Sessions {
		n += len(s.results)
	}
	return n
}

// EvictDedupEntries drops all cached results, so that retries fail with STALE_REQUEST.
func (f *Cluster) EvictDedupEntries() {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	for _, s := range f.Sessions {
		for id := range s.results {
			s.evictedUpTo = max(s.evictedUpTo, id)
		}
		clear(s.results)
	}
}

func (f *Cluster) Mode(grant int64) v1.Mode {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	return f.Grants[grant].claims[0].GetMode()
}

// EndConversions fails the waiting conversions as if their grants were revoked, but sends no LOST
// event.
func (f *Cluster) EndConversions(detail string) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	stamp := f.Advance()
	for _, w := range append([]*fakeWait(nil), f.queue...) {
		if w.convert != nil {
			f.finish(w, &v1.OperationResult{Result: &v1.OperationResult_Convert{Convert: &v1.ConvertResponse{
				Outcome: v1.Outcome_OUTCOME_CANCELLED, Ended: v1.EndReason_END_REASON_REVOKED, Detail: detail,
				Stamp: stamp}}})
		}
	}
}

// ReleaseAtServer ends a grant without an event to its holder.
func (f *Cluster) ReleaseAtServer(id int64) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.Advance()
	delete(f.Grants, id)
	f.grantNext()
}

func (f *Cluster) Mute(muted bool) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.Muted = muted
}

func requestID(o *v1.Operation) uint64 {
	return max(o.GetAcquire().GetRequestId(), o.GetRelease().GetRequestId(),
		o.GetConvert().GetRequestId(), o.GetRenew().GetRequestId())
}

// MaxRequestID returns the highest request ID received.
func (f *Cluster) MaxRequestID() (maxID uint64) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	for _, e := range f.executed {
		for _, o := range e.GetOperations() {
			maxID = max(maxID, requestID(o))
		}
	}
	return maxID
}

// CheckWindow verifies that no batch was oversized or contained an ID that was already
// acknowledged.
func (f *Cluster) CheckWindow(maxBatchOps int) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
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

// Renewals returns the grant renewals received.
func (f *Cluster) Renewals() (all []*v1.RenewRequest) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	for _, e := range f.executed {
		for _, o := range e.GetOperations() {
			if r := o.GetRenew(); r != nil {
				all = append(all, r)
			}
		}
	}
	return all
}

// LastOperation returns the most recent operation received.
func (f *Cluster) LastOperation() *v1.Operation {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	ops := f.executed[len(f.executed)-1].GetOperations()
	return ops[len(ops)-1]
}

// Revoke ends a grant as an operator would.
func (f *Cluster) Revoke(id int64, detail string) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.Advance()
	f.EndGrant(id, v1.EndReason_END_REASON_REVOKED, detail)
}

// BreakStreams fails all open event streams with CodeUnavailable.
func (f *Cluster) BreakStreams() {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	close(f.breaks)
	f.breaks = make(chan struct{})
}

// WireError returns a Connect error with e as its detail, as the real server does.
func WireError(code connect.Code, e *v1.Error) error {
	ce := connect.NewError(code, e.GetMessage())
	if d, err := connectproto.NewErrorDetail(e); err == nil {
		ce = ce.WithDetail(d)
	}
	return ce
}

func NotLeader(leader string) error {
	return WireError(connect.CodeUnavailable, &v1.Error{
		Reason: v1.ErrorReason_ERROR_REASON_NOT_LEADER, Leader: leader, Message: "not the leader"})
}

// RateLimited returns a RATE_LIMITED fault with a retry delay of one second.
func RateLimited() Fault {
	return Fault{Err: WireError(connect.CodeResourceExhausted, &v1.Error{Message: "too many",
		Reason: v1.ErrorReason_ERROR_REASON_RATE_LIMITED, RetryAfter: durationpb.New(time.Second)})}
}

func (f *Cluster) EndAsVictim(grant int64) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.Advance()
	f.EndGrant(grant, v1.EndReason_END_REASON_DEADLOCK_VICTIM, "")
}

// Elect starts a new term. Unless Leader is set, every host that responds appears to lead it.
func (f *Cluster) Elect() {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.Term++
	f.Advance()
}
