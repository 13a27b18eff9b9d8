package codec

import (
	"errors"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/wire"
)

// Request is a batch with the memory for it, which the next one that is read takes over. Only texts may be kept until
// then.
type Request struct {
	Message v1.ExecuteRequest
	form    form
}

// Unmarshal reads a batch in place of the last one.
func (r *Request) Unmarshal(data []byte) error { return r.form.readAgain(data, &r.Message) }

// Answer is the answer to a batch with the memory for it, which the next one that is read takes over. Only texts,
// blockers, cycles and errors may be kept until then.
type Answer struct {
	Message v1.ExecuteResponse
	form    form
}

// Unmarshal reads an answer in place of the last one.
func (a *Answer) Unmarshal(data []byte) error { return a.form.readAgain(data, &a.Message) }

// readAgain reads a message in the memory of the last one, but for what may be kept of that.
func (f *form) readAgain(data []byte, m proto.Message) error {
	f.left = 0
	f.operations.reset()
	f.results.reset()
	f.claims.reset()
	f.parents.reset()
	f.acquires.Reset()
	f.releases.Reset()
	f.acquireRequests.Reset()
	f.releaseRequests.Reset()
	f.acquired.Reset()
	f.released.Reset()
	f.durations.Reset()
	f.stamps.Reset()
	f.grants.Reset()
	f.deadlines.Reset()
	f.clusters.Reset()
	f.acquireResponses.Reset()
	f.releaseResponses.Reset()
	f.Wire = wire.Reader(data)
	err := f.read(data, m)
	if f.Err() != nil {
		*f = form{} // nothing of it is in the message, however much it is
	}
	f.Wire = wire.Wire{}
	return err
}

// errChosen leaves a message to the usual way in which a field follows the choice, and may replace it.
var errChosen = errors.New("a field follows the choice")

// Messages with a choice have two forms, one for each way.

func (f *form) executeRequest(m *v1.ExecuteRequest) {
	wire.Number(&f.Wire, 1, &m.SessionId)
	wire.Number(&f.Wire, 2, &m.Acked)
	many(f, 3, &m.Operations, &f.operations, (*form).operation)
}

func (f *form) executeResponse(m *v1.ExecuteResponse) {
	many(f, 1, &m.Results, &f.results, (*form).result)
	one(f, 2, &m.Deadlines, &f.deadlines, (*form).deadline)
	one(f, 3, &m.Cluster, &f.clusters, (*form).cluster)
}

func (f *form) operation(m *v1.Operation) {
	if f.Reading() {
		f.readOperation(m)
		return
	}
	switch o := m.Operation.(type) {
	case *v1.Operation_Acquire:
		wire.Message(f, 1, o.Acquire, (*form).acquireRequest)
	case *v1.Operation_Release:
		wire.Message(f, 2, o.Release, (*form).releaseRequest)
	case *v1.Operation_Convert:
		wire.Message(f, 3, o.Convert, (*form).convertRequest)
	case *v1.Operation_Renew:
		wire.Message(f, 4, o.Renew, (*form).renewRequest)
	case *v1.Operation_Cancel:
		wire.Message(f, 5, o.Cancel, (*form).cancelRequest)
	}
}

func (f *form) readOperation(m *v1.Operation) {
	if m.Operation != nil {
		f.Fail(errChosen)
		return
	}
	switch f.AtHand() {
	case 1:
		o := f.acquires.One(f.left)
		o.Acquire = f.acquireRequests.One(f.left)
		m.Operation = o
		wire.Message(f, 1, o.Acquire, (*form).acquireRequest)
	case 2:
		o := f.releases.One(f.left)
		o.Release = f.releaseRequests.One(f.left)
		m.Operation = o
		wire.Message(f, 2, o.Release, (*form).releaseRequest)
	case 3:
		o := &v1.Operation_Convert{Convert: &v1.ConvertRequest{}}
		m.Operation = o
		wire.Message(f, 3, o.Convert, (*form).convertRequest)
	case 4:
		o := &v1.Operation_Renew{Renew: &v1.RenewRequest{}}
		m.Operation = o
		wire.Message(f, 4, o.Renew, (*form).renewRequest)
	case 5:
		o := &v1.Operation_Cancel{Cancel: &v1.CancelRequest{}}
		m.Operation = o
		wire.Message(f, 5, o.Cancel, (*form).cancelRequest)
	}
	f.left--
}

func (f *form) result(m *v1.OperationResult) {
	if f.Reading() {
		f.readResult(m)
		return
	}
	switch r := m.Result.(type) {
	case *v1.OperationResult_Error:
		other(f, 1, r.Error)
	case *v1.OperationResult_Acquire:
		wire.Message(f, 2, r.Acquire, (*form).acquireResponse)
	case *v1.OperationResult_Release:
		wire.Message(f, 3, r.Release, (*form).releaseResponse)
	case *v1.OperationResult_Convert:
		wire.Message(f, 4, r.Convert, (*form).convertResponse)
	case *v1.OperationResult_Renew:
		wire.Message(f, 5, r.Renew, (*form).renewResponse)
	case *v1.OperationResult_Cancel:
		wire.Message(f, 6, r.Cancel, (*form).cancelResponse)
	}
}

func (f *form) readResult(m *v1.OperationResult) {
	if m.Result != nil {
		f.Fail(errChosen)
		return
	}
	switch f.AtHand() {
	case 1:
		r := &v1.OperationResult_Error{Error: &v1.Error{}}
		m.Result = r
		other(f, 1, r.Error)
	case 2:
		r := f.acquired.One(f.left)
		r.Acquire = f.acquireResponses.One(f.left)
		m.Result = r
		wire.Message(f, 2, r.Acquire, (*form).acquireResponse)
	case 3:
		r := f.released.One(f.left)
		r.Release = f.releaseResponses.One(f.left)
		m.Result = r
		wire.Message(f, 3, r.Release, (*form).releaseResponse)
	case 4:
		r := &v1.OperationResult_Convert{Convert: &v1.ConvertResponse{}}
		m.Result = r
		wire.Message(f, 4, r.Convert, (*form).convertResponse)
	case 5:
		r := &v1.OperationResult_Renew{Renew: &v1.RenewResponse{}}
		m.Result = r
		wire.Message(f, 5, r.Renew, (*form).renewResponse)
	case 6:
		r := &v1.OperationResult_Cancel{Cancel: &v1.CancelResponse{}}
		m.Result = r
		wire.Message(f, 6, r.Cancel, (*form).cancelResponse)
	}
	f.left--
}
