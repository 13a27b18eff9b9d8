package rpc

import (
	"context"
	"errors"
	"sync"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/waiters"
)

// peerService serves holdfast.peer.v1.PeerService to the other members. It tries everything once:
// whoever asks decides whether to try again, here or elsewhere.
type peerService struct{ *Services }

func (s peerService) Describe(_ context.Context, r *peerv1.DescribeRequest) (*peerv1.DescribeResponse, error) {
	return s.Members.Describe(r), nil
}

func (s peerService) Forward(ctx context.Context, r *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	replies := make([]*peerv1.Reply, len(r.GetCalls()))
	var all sync.WaitGroup
	for i, call := range r.GetCalls() {
		all.Go(func() {
			if internal := s.recovered("forwarded call", func() { replies[i] = s.executeForwarded(ctx, call) }); internal != nil {
				replies[i] = errorReply(internal)
			}
		})
	}
	all.Wait()
	return &peerv1.ForwardResponse{Replies: replies}, nil
}

func (s peerService) executeForwarded(ctx context.Context, call *peerv1.Call) *peerv1.Reply {
	room := new(callRoom)
	commands, invalid := commandsOf(call, &room.commands)
	if invalid != nil {
		return errorReply(invalid)
	}
	return s.carry(ctx, call, commands, room)
}

func (s peerService) Await(ctx context.Context, r *peerv1.AwaitRequest) (*peerv1.AwaitResponse, error) {
	op := &v1.Operation{}
	switch call := r.GetCall().(type) {
	case *peerv1.AwaitRequest_Acquire:
		op.Operation = &v1.Operation_Acquire{Acquire: call.Acquire}
	case *peerv1.AwaitRequest_Convert:
		op.Operation = &v1.Operation_Convert{Convert: call.Convert}
	}
	command, invalid := operation(alone, op, locktable.Caller{Principal: r.GetPrincipal()}, new(commandRoom))
	if invalid != nil {
		return &peerv1.AwaitResponse{Reply: &peerv1.AwaitResponse_Error{Error: invalid}}, nil
	}
	if waits(op) {
		if refusal := s.Budget.stay(callBytes); refusal != nil {
			return &peerv1.AwaitResponse{Reply: &peerv1.AwaitResponse_Error{Error: refusal}}, nil
		}
		defer s.Budget.leave(callBytes)
	}
	s.takenOver(ctx)
	result := s.park(ctx, waiters.Call{Command: command, Lingers: isAlone(command)})
	switch reply := result.GetResult().(type) {
	case *v1.OperationResult_Acquire:
		return &peerv1.AwaitResponse{Reply: &peerv1.AwaitResponse_Acquire{Acquire: reply.Acquire}}, nil
	case *v1.OperationResult_Convert:
		return &peerv1.AwaitResponse{Reply: &peerv1.AwaitResponse_Convert{Convert: reply.Convert}}, nil
	}
	return &peerv1.AwaitResponse{Reply: &peerv1.AwaitResponse_Error{Error: result.GetError()}}, nil
}

func (s peerService) Admin(ctx context.Context, r *peerv1.AdminRequest) (*peerv1.AdminResponse, error) {
	s.takenOver(ctx)
	response, err := s.administer(ctx, r)
	if err == nil {
		return response, nil
	}
	detail := fail(v1.ErrorReason_ERROR_REASON_INTERNAL)
	var f *Failure
	if errors.As(err, &f) {
		detail = f.Detail
	}
	return &peerv1.AdminResponse{Reply: &peerv1.AdminResponse_Error{Error: detail}}, nil
}

func (s peerService) StateHash(
	context.Context, *peerv1.StateHashRequest,
) (*peerv1.StateHashResponse, error) {
	return &peerv1.StateHashResponse{Checkpoints: s.Members.StateHashes(), NodeId: s.NodeID}, nil
}

func (s peerService) ReadIndex(ctx context.Context, _ *peerv1.ReadIndexRequest) (*peerv1.ReadIndexResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	index, detail := s.marker(ctx)
	if detail != nil {
		return nil, connectError(detail)
	}
	s.Node.Announce() // who asks has the marker, and waits until it may apply it
	return &peerv1.ReadIndexResponse{Index: index}, nil
}

// Removed must never be wrong, since the node ends for good that asks: a marker proves that this node led after the call
// came, and that it has applied every configuration from before.
func (s peerService) Removed(ctx context.Context, r *peerv1.RemovedRequest) (*peerv1.RemovedResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	index, detail := s.marker(ctx)
	if detail != nil {
		return nil, connectError(detail)
	}
	if err := s.Node.WaitApplied(ctx, index); err != nil {
		return nil, connectError(s.notApplied(index))
	}
	return &peerv1.RemovedResponse{Removed: !s.Members.Has(r.GetNodeId())}, nil
}
