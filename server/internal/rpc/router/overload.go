package router

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/overload"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/ratelimit"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/spread"
)

// Load returns the node's overload controller.
func (r *Router) Load() *overload.Controller { return r.load }

// queueingDelay returns the longest current wait for the CPU, for forwarding and for the log. It excludes the
// time that a commit takes, so a slow disk or network alone is not mistaken for overload.
func (r *Router) queueingDelay() time.Duration {
	delay := max(r.Budget.Throttle.Delay(), r.commands.backlog())
	if r.Backlog != nil {
		delay = max(delay, r.Backlog())
	}
	return delay
}

// reportedDelay returns the queueing delay to send with a forwarded call, or nil if it is negligible.
func (r *Router) reportedDelay() *durationpb.Duration {
	if delay := r.load.Delay(); delay >= overload.PauseDelay {
		return durationpb.New(delay)
	}
	return nil
}

type upstreamDelayKey struct{}

// WithUpstreamDelay returns the context for a call from a node that has reported a queueing delay. The
// leader decides on the calls of all nodes, because only it sees each principal's whole load.
func WithUpstreamDelay(ctx context.Context, delay *durationpb.Duration) context.Context {
	if delay == nil {
		return ctx
	}
	return context.WithValue(ctx, upstreamDelayKey{}, delay.AsDuration())
}

func upstreamDelay(ctx context.Context) time.Duration {
	delay, _ := ctx.Value(upstreamDelayKey{}).(time.Duration)
	return delay
}

// admit applies overload control and the rate limits to the commands of one call.
func (r *Router) admit(ctx context.Context, commands []lockcmd.Command) (ratelimit.Ticket, *overload.Call) {
	principal, _ := commands[0].Sender()
	load := r.load.Begin(principal, len(commands), upstreamDelay(ctx))
	ticket := r.Limits.Admit(commands, load)
	if slices.ContainsFunc(ticket.Admitted, isAcquire) {
		load.Started()
	}
	return ticket, load
}

func isAcquire(command lockcmd.Command) bool {
	_, ok := command.(*lockcmd.Acquire)
	return ok
}

// setThrottleTime asks the client to pause if the node is overloaded. A client that has only obtained
// or queued for locks is told with its next batch instead: pausing now would make it hold them longer.
func setThrottleTime(resp *v1.ExecuteResponse, load *overload.Call) {
	if slices.ContainsFunc(resp.GetResults(), func(result *v1.OperationResult) bool {
		outcome := result.GetAcquire().GetOutcome()
		return result.GetRenew() == nil && outcome != v1.Outcome_OUTCOME_GRANTED && outcome != v1.Outcome_OUTCOME_QUEUED
	}) {
		if pause := load.Pause(); pause > 0 {
			resp.ThrottleTime = durationpb.New(pause)
		}
	}
}

// setPreferredEndpoint names the follower that the sender of a batch should use, if there is one (HF-10.14). The
// node that forwarded the batch passes it on.
func (r *Router) setPreferredEndpoint(ctx context.Context, call *peerv1.Call, reply *peerv1.Reply) {
	if ref := reply.GetExecute().GetCluster(); ref != nil {
		ref.PreferredEndpoint = r.Spreader.Assign(spread.Batch{
			Session: call.GetExecute().GetSessionId(), Large: isLarge(call), FromOverloaded: upstreamDelay(ctx) >= overload.PauseDelay,
		})
	}
}
