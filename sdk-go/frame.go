package holdfast

import (
	"slices"
	"strconv"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// frame is the message of a batch, with room for the messages in it.
type frame struct {
	request  v1.ExecuteRequest
	acquires []acquireRoom
	releases []releaseRoom
	keys     []byte // of the owners of all acquires
	cuts     []int  // before, between and behind them
}

var frames = sync.Pool{New: func() any { return new(frame) }}

type acquireRoom struct {
	operation v1.Operation
	kind      v1.Operation_Acquire
	request   v1.AcquireRequest
	wait      durationpb.Duration
}

type releaseRoom struct {
	operation v1.Operation
	kind      v1.Operation_Release
	request   v1.ReleaseRequest
}

// fill makes the request of a batch. It is good until the next one is made.
func (f *frame) fill(b *batch) *v1.ExecuteRequest {
	releases := 0
	f.keys, f.cuts = f.keys[:0], append(f.cuts[:0], 0)
	for _, o := range b.ops {
		switch o.kind {
		case opAcquire:
			f.keys = o.owner.appendKey(f.keys)
			f.cuts = append(f.cuts, len(f.keys))
		case opRelease:
			releases++
		}
	}
	f.acquires = slices.Grow(f.acquires[:0], len(f.cuts)-1)
	f.releases = slices.Grow(f.releases[:0], releases)
	keys := string(f.keys) // in one piece
	f.request.SessionId, f.request.Acked = b.session, b.acked
	f.request.Operations = f.request.Operations[:0]
	for _, o := range b.ops {
		var operation *v1.Operation
		switch o.kind {
		case opAcquire:
			operation = f.acquire(o, keys)
		case opRelease:
			operation = f.release(o)
		case opConvert:
			o.convert.RequestId = o.id
			operation = &v1.Operation{Operation: &v1.Operation_Convert{Convert: o.convert}}
		case opRenew:
			operation = &v1.Operation{Operation: &v1.Operation_Renew{
				Renew: &v1.RenewRequest{GrantId: o.grant, RequestId: o.id}}}
		case opCancel:
			operation = &v1.Operation{Operation: &v1.Operation_Cancel{
				Cancel: &v1.CancelRequest{RequestId: o.target.id}}}
		}
		f.request.Operations = append(f.request.Operations, operation)
	}
	return &f.request
}

// acquire makes the message of an acquire in the next room.
func (f *frame) acquire(o *op, keys string) *v1.Operation {
	i := len(f.acquires)
	f.acquires = f.acquires[:i+1]
	a := &f.acquires[i]
	a.operation.Operation, a.kind.Acquire = &a.kind, &a.request
	m := &a.request
	m.RequestId, m.Owner = o.id, keys[f.cuts[i]:f.cuts[i+1]]
	askFor(m, o.claims)
	m.Wait = nil
	if o.wait != 0 {
		a.wait.Seconds, a.wait.Nanos = int64(o.wait/time.Second), int32(o.wait%time.Second)
		m.Wait = &a.wait
	}
	o.cfg.out(m)
	return &a.operation
}

// out writes what the options of an acquire say.
func (c *acquireConfig) out(m *v1.AcquireRequest) {
	m.Priority = c.priority
	m.Lease, m.MaxHold, m.LockDelay = durationOut(c.lease), durationOut(c.maxHold), durationOut(c.lockDelay)
	m.OnDeadlock = deadlockActionOut(c.onDeadlock)
	m.Metadata = c.metadata
	m.Parents = grantRefsOut(c.parents)
}

func (f *frame) release(o *op) *v1.Operation {
	f.releases = f.releases[:len(f.releases)+1]
	r := &f.releases[len(f.releases)-1]
	r.operation.Operation, r.kind.Release = &r.kind, &r.request
	r.request.GrantId, r.request.RequestId = o.grant, o.id
	return &r.operation
}

// appendKey appends the owner's key.
func (o *owner) appendKey(to []byte) []byte { return strconv.AppendUint(to, o.number, 36) }
