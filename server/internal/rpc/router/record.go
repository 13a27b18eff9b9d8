package router

import (
	"context"
	"strings"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/tracing"
)

// Recorded runs an administrative action that is not a lock table command, and commits an audit
// record before and after it (HF-17.1). If the first record cannot be committed, the action does not
// run. If the second cannot, the log shows the action as started, without a result.
func (r *Router) Recorded(ctx context.Context, principal, action, target string, run func() *v1.Error) *v1.Error {
	if !r.RecordActions {
		return run()
	}
	record := func(ctx context.Context, result, reason string) *v1.Error {
		_, err := r.RouteToLeader(ctx, &peerv1.Call{Identity: &peerv1.Identity{Principal: principal}, Call: &peerv1.Call_RecordAction{
			RecordAction: &peerv1.RecordAction{Action: action, Target: target, Result: result, Reason: strings.ToValidUTF8(reason, "?")},
		}})
		return err
	}
	if err := record(ctx, activity.Started, ""); err != nil {
		return err
	}
	result, failure := activity.Done, run()
	if failure.GetReason() == apierror.OutcomeUnknown {
		result = activity.Unknown
	} else if failure != nil {
		result = activity.Failed
	}
	// The caller must not be able to suppress the result by disconnecting.
	if err := record(context.WithoutCancel(ctx), result, failure.GetMessage()); err != nil {
		tracing.Logger(ctx, r.Logger).Warn("failed to record the result of an action",
			"action", action, "result", result, "error", err.GetMessage())
	}
	return failure
}
