package router

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/waiters"
)

// hasWaitLimit reports whether op may block until a lock becomes available.
func hasWaitLimit(op *v1.Operation) bool {
	return op.GetAcquire().GetWait().AsDuration() > 0 || op.GetConvert().GetWait().AsDuration() > 0
}

// isSessionless reports whether op is an acquire that opens an implicit session (HF-4.12).
func isSessionless(op *v1.Operation) bool {
	return op.GetAcquire() != nil && op.GetAcquire().GetSessionId() == 0
}

// await executes an acquire or a conversion on the leader and blocks until its final outcome. If
// the outcome of a sessionless acquire cannot be delivered, await abandons the acquire.
func (r *Router) await(ctx context.Context, id *peerv1.Identity, op *v1.Operation) (*v1.OperationResult, *v1.Error) {
	// A nonce makes a sessionless acquire idempotent, so that it can be retried (HF-4.12).
	generatedNonce := isSessionless(op) && op.GetAcquire().GetNonce() == ""
	if generatedNonce {
		op.GetAcquire().Nonce = rand.Text()
	}
	command, err := protoconv.OperationCommand(op, r.sender(id))
	if err != nil {
		return nil, err
	}
	if hasWaitLimit(op) {
		release, rejection := r.Budget.Reserve(ctx, r.tenantOf(command))
		if rejection != nil {
			return nil, rejection
		}
		defer release()
	}
	tracked, tracker := r.Guard.Track(ctx, guard.Requirement{})
	defer tracker.Close()
	result, err := r.awaitWithRetry(tracked, id, op, command)
	guard.ExplainDenial(ctx, err)
	withdrawn := apierror.Detail(context.Cause(tracked))
	if withdrawn != nil && err.GetReason() == apierror.OutcomeUnknown {
		err = interruptedError(withdrawn)
	}
	if isSessionless(op) {
		r.abandonIfUndelivered(ctx, command.(*lockcmd.Acquire), generatedNonce, withdrawn != nil, err)
	}
	return result, err
}

// awaitWithRetry retries a blocking call across leader changes. The wait queue is replicated, so a
// retry with the same request ID or nonce reattaches to the original wait and keeps its position.
func (r *Router) awaitWithRetry(
	ctx context.Context, id *peerv1.Identity, op *v1.Operation, command lockcmd.Command,
) (*v1.OperationResult, *v1.Error) {
	retry := r.newRetrier(command)
	for {
		start := time.Now()
		var result *v1.OperationResult
		if r.Proposer.IsLeader() {
			if r.hasStaleGroups(id, command) {
				command, _ = protoconv.OperationCommand(op, r.sender(id)) // await has validated op
			}
			result = r.awaitLocal(ctx, id, waiters.Call{Command: command})
		} else {
			result = r.awaitRemote(ctx, id, op)
		}
		err := result.GetError()
		if err == nil {
			return result, nil
		}
		if hasWaitLimit(op) && err.GetReason() == apierror.OutcomeUnknown && time.Since(start) > maxBackoff {
			// Time spent waiting for the lock does not count against the retry deadline.
			retry.deadline = time.Now().Add(RequestTimeout)
		}
		if r.stopping.Err() != nil || !retry.next(ctx, err) {
			return nil, retry.finalError(err)
		}
	}
}

// awaitRemote forwards a blocking call to the leader. It makes one attempt.
func (r *Router) awaitRemote(ctx context.Context, id *peerv1.Identity, op *v1.Operation) (result *v1.OperationResult) {
	addr := r.remoteLeaderAddr()
	if addr == "" {
		return protoconv.ErrorResult(NoQuorumError())
	}
	spans := r.Tracer.StartForward(ctx)
	defer func() { spans.End(result.GetError()) }()
	req := &peerv1.AwaitRequest{Identity: id, Traces: spans.Contexts(), Delay: r.reportedDelay()}
	switch o := op.GetOperation().(type) {
	case *v1.Operation_Acquire:
		req.Call = &peerv1.AwaitRequest_Acquire{Acquire: o.Acquire}
	case *v1.Operation_Convert:
		req.Call = &peerv1.AwaitRequest_Convert{Convert: o.Convert}
	default:
		return protoconv.ErrorResult(apierror.Unsupported("blocking operation", fmt.Sprintf("%T", o)))
	}
	ctx, cancel := r.WithStop(ctx)
	defer cancel()
	resp, err := r.Peers.Client(addr).Await(r.cancelOnLeaderChange(ctx, addr), req)
	switch {
	case err != nil && ctx.Err() != nil:
		cause := fmt.Errorf("%w: %w", proposer.ErrOutcomeUnknown, context.Cause(ctx))
		return protoconv.ErrorResult(OutcomeUnknownError(cause))
	case err != nil:
		return protoconv.ErrorResult(r.peerError(err))
	}
	switch reply := resp.GetReply().(type) {
	case *peerv1.AwaitResponse_Acquire:
		return &v1.OperationResult{Result: &v1.OperationResult_Acquire{Acquire: reply.Acquire}}
	case *peerv1.AwaitResponse_Convert:
		return &v1.OperationResult{Result: &v1.OperationResult_Convert{Convert: reply.Convert}}
	case *peerv1.AwaitResponse_Error:
		return protoconv.ErrorResult(reply.Error)
	default:
		return protoconv.ErrorResult(apierror.Unsupported("reply", fmt.Sprintf("%T", reply)))
	}
}

// ServeAwait executes a blocking call that a follower forwarded.
func (r *Router) ServeAwait(ctx context.Context, req *peerv1.AwaitRequest) *peerv1.AwaitResponse {
	fail := func(err *v1.Error) *peerv1.AwaitResponse {
		return &peerv1.AwaitResponse{Reply: &peerv1.AwaitResponse_Error{Error: err}}
	}
	op := &v1.Operation{}
	switch call := req.GetCall().(type) {
	case *peerv1.AwaitRequest_Acquire:
		op.Operation = &v1.Operation_Acquire{Acquire: call.Acquire}
	case *peerv1.AwaitRequest_Convert:
		op.Operation = &v1.Operation_Convert{Convert: call.Convert}
	default:
		return fail(apierror.Invalid("call", "missing or unsupported", ""))
	}
	r.waitUntilLeaderReady(ctx)
	command, err := protoconv.OperationCommand(op, r.sender(req.GetIdentity()))
	if err != nil {
		return fail(err)
	}
	if hasWaitLimit(op) {
		release, rejection := r.Budget.Reserve(ctx, r.tenantOf(command))
		if rejection != nil {
			return fail(rejection)
		}
		defer release()
	}
	ctx = r.Tracer.Resume(ctx, req.GetTraces())
	outcome := r.awaitLocal(ctx, req.GetIdentity(), waiters.Call{Command: command, AwaitRetry: isSessionless(op)})
	switch result := outcome.GetResult().(type) {
	case *v1.OperationResult_Acquire:
		return &peerv1.AwaitResponse{Reply: &peerv1.AwaitResponse_Acquire{Acquire: result.Acquire}}
	case *v1.OperationResult_Convert:
		return &peerv1.AwaitResponse{Reply: &peerv1.AwaitResponse_Convert{Convert: result.Convert}}
	case *v1.OperationResult_Error:
		return fail(result.Error)
	default:
		return fail(apierror.Unsupported("result", fmt.Sprintf("%T", result)))
	}
}

// awaitLocal proposes a command on this node and blocks until its final outcome.
func (r *Router) awaitLocal(ctx context.Context, id *peerv1.Identity, call waiters.Call) *v1.OperationResult {
	if err := r.checkSender(ctx, id); err != nil {
		return protoconv.ErrorResult(err)
	}
	ticket, _ := r.admit(ctx, []lockcmd.Command{call.Command})
	if len(ticket.Admitted) == 0 {
		return protoconv.ErrorResult(ticket.Rejections[0])
	}
	r.Observer.Parked(1)
	defer r.Observer.Parked(-1)
	outcome, err := r.Waiters.Await(r.Tracer.Bind(ctx, call.Command), call)
	r.Limits.Finish(ticket, []lockcmd.Result{outcome.Result})
	if errors.Is(err, waiters.ErrAbandoned) {
		r.cancelOrphanedWait(ctx, call.Command.(*lockcmd.Acquire))
	}
	if err != nil {
		return protoconv.ErrorResult(r.submitError(err))
	}
	applied := protoconv.Applied{Command: call.Command, Result: &outcome.Result, Time: outcome.Time}
	r.recordOperations(applied)
	if err := r.Guard.CheckForwarded(ctx, id); err != nil { // The token was revoked during the wait.
		return protoconv.ErrorResult(interruptedError(err))
	}
	result := protoconv.OperationResult(applied, r.localCluster())
	r.redact(id, result, applied)
	return result
}
