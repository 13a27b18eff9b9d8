package cmdutil

import (
	"context"
	"fmt"
	"time"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// RetryNoticeDelay is how long a command retries before it prints a notice to stderr.
const RetryNoticeDelay = 2 * time.Second

// Method is an RPC, such as (*Node).GetLock.
type Method[Req, Res any] = func(*Node, context.Context, Req) (Res, error)

// Bind returns a function that sends request to a node.
func Bind[Req, Res any](method Method[Req, Res], request Req) func(context.Context, *Node) (Res, error) {
	return func(ctx context.Context, n *Node) (Res, error) { return method(n, ctx, request) }
}

// Invoke makes one RPC, retrying until --timeout elapses or the user interrupts it.
func Invoke[Req, Res any](ctx context.Context, env *Env, idempotent bool, method Method[Req, Res], request Req) (Res, error) {
	return InvokeFunc(ctx, env, idempotent, Bind(method, request))
}

// InvokeFunc is like Invoke, but calls do for each attempt.
func InvokeFunc[Res any](ctx context.Context, env *Env, idempotent bool, do func(context.Context, *Node) (Res, error)) (Res, error) {
	ctx, stop := CancelOnInterrupt(ctx)
	defer stop()
	return CallWithin(ctx, env, env.Timeout, holdfast.CallOptions{Idempotent: idempotent}, do)
}

// CallWithRetry makes an idempotent RPC with its own timeout. It installs no signal handler.
func CallWithRetry[Res any](ctx context.Context, env *Env, timeout time.Duration, do func(context.Context, *Node) (Res, error)) (Res, error) {
	return CallWithin(ctx, env, timeout, holdfast.CallOptions{Idempotent: true}, do)
}

// CallWithin is like Call, but gives up after timeout and prints a notice if it retries for long.
func CallWithin[Res any](ctx context.Context, env *Env, timeout time.Duration, opts holdfast.CallOptions,
	do func(context.Context, *Node) (Res, error),
) (Res, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	start, notified := time.Now(), false
	opts.KeepTrying = func(err error) bool {
		if !notified && time.Since(start) > RetryNoticeDelay {
			notified = true
			fmt.Fprintf(env.Stderr, "request failed, retrying: %s\n", output.Printable(exit.From(err).Message))
		}
		return true
	}
	return Call(ctx, env, opts, do)
}

// Call passes an RPC to holdfast.Call, and records its redirects for addRedirectHint.
func Call[Res any](ctx context.Context, env *Env, opts holdfast.CallOptions, do func(context.Context, *Node) (Res, error)) (Res, error) {
	c, err := env.client()
	if err != nil {
		var zero Res
		return zero, err
	}
	return holdfast.Call(ctx, c, opts, func(ctx context.Context, n holdfast.Node) (Res, error) {
		res, err := do(ctx, newNode(n))
		if home := RedirectOf(err); len(home.GetEndpoints()) > 0 {
			env.home.Store(home)
		}
		return res, err
	})
}

// RedirectOf returns the home that a WRONG_CLUSTER error names, and nil for other errors.
func RedirectOf(err error) *holdfastv1.NamespaceHome {
	if detail := apierror.Detail(err); detail.GetReason() == holdfastv1.ErrorReason_ERROR_REASON_WRONG_CLUSTER {
		return detail.GetHome()
	}
	return nil
}

// IsDenied reports whether the policy does not allow a request.
func IsDenied(err error) bool {
	return apierror.Detail(err).GetReason() == holdfastv1.ErrorReason_ERROR_REASON_PERMISSION_DENIED
}

// TolerateAlreadyEnded is Bind for a call that ends a grant or a session. If an attempt has an unknown
// outcome and a retry finds the target gone, the call counts as successful.
func TolerateAlreadyEnded[Req, Res any](method Method[Req, *Res], request Req) func(context.Context, *Node) (*Res, error) {
	return func(ctx context.Context, n *Node) (*Res, error) {
		repeated := holdfast.MayHaveExecuted(ctx)
		res, err := method(n, ctx, request)
		reason := apierror.Detail(err).GetReason()
		if repeated && (reason == holdfastv1.ErrorReason_ERROR_REASON_NOT_HOLDER ||
			reason == holdfastv1.ErrorReason_ERROR_REASON_SESSION_EXPIRED) {
			return new(Res), nil
		}
		return res, err
	}
}
