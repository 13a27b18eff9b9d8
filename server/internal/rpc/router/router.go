// Package router executes requests on the Raft leader, whichever node received them.
//
// On the leader a request goes straight to the proposer (local.go). On a follower it is forwarded
// (forward.go). The choice is made again for every attempt (retry.go), so clients see an election
// as a delay instead of an error (HF-10.2).
//
// The Route methods serve clients and retry. The Serve methods serve other nodes and make a single
// attempt, leaving retries to the node that the client called.
package router

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/overload"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

// RequestTimeout bounds a non-blocking request, including retries. A node that has had no leader
// for this long rejects requests immediately (HF-10.2).
const RequestTimeout = 2 * time.Second

// ErrStopping is the cause of the context returned by Router.Stopping.
var ErrStopping = errors.New("the node is shutting down")

// Router routes the requests of one Raft group. It is safe for concurrent use.
type Router struct {
	Config
	// Session renewals are forwarded separately because the leader delays them by up to 50ms to
	// fill a log entry, and other calls must not share that delay.
	commands, renewals forwardBatcher
	reads              readBatcher
	reverts            *revertCheck
	load               *overload.Controller
	syncedAt           atomic.Pointer[time.Time] // start of a recent read barrier that this node has applied
	stopping           context.Context
	stop               context.CancelCauseFunc
}

// New returns a Router. It runs goroutines only on behalf of requests.
func New(config Config) *Router {
	r := &Router{Config: config}
	r.load, r.reverts = overload.New(r.queueingDelay), newRevertCheck(r)
	r.commands.router, r.renewals.router, r.reads.router = r, r, r
	r.stopping, r.stop = context.WithCancelCause(context.Background())
	return r
}

// Stop fails the blocking calls that this node has forwarded and ends background retries.
func (r *Router) Stop() { r.stop(ErrStopping) }

// Stopping returns a context that Stop cancels.
func (r *Router) Stopping() context.Context { return r.stopping }

// WithStop returns a child of ctx that Stop also cancels.
func (r *Router) WithStop(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	unregister := context.AfterFunc(r.stopping, func() { cancel(ErrStopping) })
	return ctx, func() {
		unregister()
		cancel(nil)
	}
}

// RouteToLeader validates a call and executes it on the leader. For up to RequestTimeout it retries
// attempts that had no effect and, if the call is idempotent, attempts with an unknown outcome.
func (r *Router) RouteToLeader(ctx context.Context, call *peerv1.Call) (*peerv1.Reply, *v1.Error) {
	commands, err := protoconv.Commands(call, r.sender(call.GetIdentity()))
	if err != nil {
		return nil, err
	}
	if err := r.reserveResponse(ctx, call); err != nil {
		return nil, err
	}
	if deadline, ok := ctx.Deadline(); !ok || time.Until(deadline) > RequestTimeout {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, RequestTimeout)
		defer cancel()
	}
	retry := r.newRetrier(commands...)
	for {
		reply := r.attemptCall(ctx, call, commands)
		explainDenials(ctx, reply)
		err := reply.GetError()
		if retry.unknownOutcome != nil && hasThrottled(reply) {
			return nil, retry.unknownOutcome // The earlier attempt may have applied those operations (HF-7.3).
		}
		if err == nil {
			return reply, nil
		}
		if !retry.next(ctx, err) {
			return nil, retry.finalError(err)
		}
	}
}

// explainDenials completes the errors of the lock table, which does not see the caller's credential.
func explainDenials(ctx context.Context, reply *peerv1.Reply) {
	guard.ExplainDenial(ctx, reply.GetError())
	guard.ExplainDenial(ctx, reply.GetOperation().GetError())
	for _, result := range reply.GetExecute().GetResults() {
		guard.ExplainDenial(ctx, result.GetError())
	}
}

// RouteOperation executes an operation that was sent outside a batch. If the operation has a wait
// limit, RouteOperation blocks until the wait ends. It also repeats an operation that only cached
// grants hold back (HF-32.5). A rejection is returned as the error.
func (r *Router) RouteOperation(ctx context.Context, id *peerv1.Identity, op *v1.Operation) (*v1.OperationResult, *v1.Error) {
	return repeatAfterRecall(ctx, r.stopping.Done(), op, func(op *v1.Operation, provisional bool) (*v1.OperationResult, *v1.Error) {
		return r.routeOnce(ctx, id, op, provisional)
	})
}

// routeOnce is RouteOperation without the repetitions after a recall.
func (r *Router) routeOnce(ctx context.Context, id *peerv1.Identity, op *v1.Operation, provisional bool) (*v1.OperationResult, *v1.Error) {
	// A sessionless acquire takes the blocking path even without a wait limit, because that path
	// cleans up if the client disconnects.
	if hasWaitLimit(op) || isSessionless(op) {
		return r.await(ctx, id, op)
	}
	reply, err := r.RouteToLeader(ctx, &peerv1.Call{Identity: id, Call: &peerv1.Call_Operation{Operation: op}, Provisional: provisional})
	if err := cmp.Or(err, reply.GetOperation().GetError()); err != nil {
		return nil, err
	}
	return reply.GetOperation(), nil
}

// attemptCall sends a call to the current leader once.
func (r *Router) attemptCall(ctx context.Context, call *peerv1.Call, commands []lockcmd.Command) *peerv1.Reply {
	switch {
	case r.Proposer.IsLeader():
		if r.hasStaleGroups(call.GetIdentity(), commands[0]) {
			return r.validateAndExecuteLocal(ctx, call)
		}
		return r.executeLocal(ctx, call, commands)
	case r.remoteLeaderAddr() == "":
		return protoconv.ErrorReply(NoQuorumError())
	case call.GetRenewSession() != nil:
		return r.renewals.forward(ctx, call)
	default:
		r.load.Begin(call.GetIdentity().GetPrincipal(), len(commands), 0) // so that reads here are weighed against it
		return r.commands.forward(ctx, call)
	}
}

// recoverPanic runs work and returns INTERNAL if it panics. An interceptor covers only the
// handler's goroutine, so every other goroutine that works on a request must use recoverPanic.
func (r *Router) recoverPanic(name string, work func()) (err *v1.Error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = apierror.FromPanic(r.Logger, name, cause)
		}
	}()
	work()
	return nil
}
