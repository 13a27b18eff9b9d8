package locks

import (
	"context"
	"fmt"
	"time"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
)

// printGraceNotice reports whether a lock is blocked by the grace period, and if so says how to end it. Unlike
// contention, that is also reported without a terminal. res may be nil.
func printGraceNotice(env *cmdutil.Env, res *holdfastv1.GetLockResponse) bool {
	cover := res.GetLock().GetCoveredBy()
	if len(cover) == 0 || cover[0].GetBlocker().GetKind() != holdfastv1.BlockerKind_BLOCKER_KIND_GRACE_PERIOD {
		return false
	}
	fmt.Fprintf(env.Stderr, "waiting for the %s\nhint: %s\n", output.Blocker(cover[0].GetBlocker()), activity.EndGraceHint)
	return true
}

// watchForGracePeriod explains a request that is still waiting after a moment, if the grace period is the reason.
// It prints nothing after stop has returned.
func watchForGracePeriod(ctx context.Context, env *cmdutil.Env, request *holdfastv1.AcquireRequest) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	timer := time.AfterFunc(cmdutil.RetryNoticeDelay/4, func() {
		defer close(done)
		get := &holdfastv1.GetLockRequest{Name: request.GetClaims()[0].GetName(), Namespace: env.Namespace, Stale: true}
		res, _ := cmdutil.CallWithRetry(ctx, env, cmdutil.RetryNoticeDelay/2, // too short for a second retry notice
			cmdutil.Bind((*cmdutil.Node).GetLock, get))
		printGraceNotice(env, res)
	})
	return func() {
		cancel()
		if !timer.Stop() {
			<-done
		}
	}
}
