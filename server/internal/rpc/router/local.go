package router

import (
	"context"
	"sync"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

// executeLocal proposes the commands of a call on this node, waits until they are applied, and
// builds the reply. It makes one attempt.
func (r *Router) executeLocal(ctx context.Context, call *peerv1.Call, commands []lockcmd.Command) *peerv1.Reply {
	if err := r.checkSender(ctx, call.GetIdentity()); err != nil {
		return protoconv.ErrorReply(err)
	}
	ctx = r.Tracer.Bind(ctx, commands...)
	ticket, load := r.admit(ctx, commands)
	commands = ticket.Admitted
	if len(commands) == 0 {
		reply := r.throttledReply(call, ticket)
		setThrottleTime(reply.GetExecute(), load)
		r.setPreferredEndpoint(ctx, call, reply)
		return reply
	}
	if err := r.reverts.check(ctx, call, commands[0]); err != nil {
		r.Limits.Finish(ticket, nil)
		return protoconv.ErrorReply(err)
	}
	start := time.Now()
	committed, err := r.Proposer.Submit(ctx, proposer.Batch{Session: proposalQueue(commands[0]), Commands: commands})
	r.Limits.Finish(ticket, committed.Results)
	if err != nil {
		return protoconv.ErrorReply(r.submitError(err))
	}
	r.Observer.Committed(time.Since(start))
	applied := make([]protoconv.Applied, len(commands))
	for i, command := range commands {
		applied[i] = protoconv.Applied{Command: command, Result: &committed.Results[i], Time: committed.TimeOf(i)}
	}
	r.recordOperations(applied...)
	reply := protoconv.Reply(call, applied, r.localCluster())
	r.reverts.remember(commands[0], reply)
	r.redact(call.GetIdentity(), reply, applied...)
	insertThrottled(reply.GetExecute(), ticket)
	setThrottleTime(reply.GetExecute(), load)
	r.setPreferredEndpoint(ctx, call, reply)
	return reply
}

// proposalQueue returns the session that sent a command, which selects its queue in the proposer.
// It is 0 for operator commands: a revocation must not wait in the queue of its target.
func proposalQueue(command lockcmd.Command) lockcmd.SessionID {
	if _, ok := command.(*lockcmd.RevokeSession); ok {
		return 0
	}
	return command.Subject().Session
}

// validateAndExecuteLocal is executeLocal for a call that this node has not validated yet.
func (r *Router) validateAndExecuteLocal(ctx context.Context, call *peerv1.Call) *peerv1.Reply {
	commands, err := protoconv.Commands(call, r.sender(call.GetIdentity()))
	if err != nil {
		return protoconv.ErrorReply(err)
	}
	return r.executeLocal(ctx, call, commands)
}

// ServeForward concurrently executes the calls that a follower forwarded. It returns one reply per
// call, in the same order.
func (r *Router) ServeForward(ctx context.Context, calls []*peerv1.Call) []*peerv1.Reply {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	if r.Guard.Enabled() {
		r.waitUntilLeaderReady(ctx) // for an up-to-date policy and API tokens
	}
	replies := make([]*peerv1.Reply, len(calls))
	var wg sync.WaitGroup
	for i, call := range calls {
		wg.Go(func() {
			ctx := r.Tracer.Resume(ctx, call.GetTraces())
			err := r.recoverPanic("forwarded call", func() { replies[i] = r.validateAndExecuteLocal(ctx, call) })
			if err != nil {
				replies[i] = protoconv.ErrorReply(err)
			}
		})
	}
	wg.Wait()
	return replies
}
