package cli

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// retryNoticeDelay is how long a command retries before it prints a notice to stderr.
const retryNoticeDelay = 2 * time.Second

// invoke makes one RPC, retrying until --timeout elapses or the user interrupts it.
func invoke[Res any](ctx context.Context, a *app, idempotent bool, do func(context.Context, *nodeClient) (Res, error)) (Res, error) {
	ctx, stop := cancelOnInterrupt(ctx)
	defer stop()
	return callWithin(ctx, a, a.timeout, holdfast.CallOptions{Idempotent: idempotent}, do)
}

// callWithRetry makes an idempotent RPC with its own timeout. It installs no signal handler.
func callWithRetry[Res any](ctx context.Context, a *app, timeout time.Duration, do func(context.Context, *nodeClient) (Res, error)) (Res, error) {
	return callWithin(ctx, a, timeout, holdfast.CallOptions{Idempotent: true}, do)
}

// callWithin is like call, but gives up after timeout and prints a notice if it retries for long.
func callWithin[Res any](ctx context.Context, a *app, timeout time.Duration, opts holdfast.CallOptions,
	do func(context.Context, *nodeClient) (Res, error),
) (Res, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	start, notified := time.Now(), false
	opts.KeepTrying = func(err error) bool {
		if !notified && time.Since(start) > retryNoticeDelay {
			notified = true
			fmt.Fprintf(a.stderr, "request failed, retrying: %s\n", printable(asExitError(err).message))
		}
		return true
	}
	return call(ctx, a, opts, do)
}

// call passes an RPC to holdfast.Call, and records its redirects for addRedirectHint.
func call[Res any](ctx context.Context, a *app, opts holdfast.CallOptions, do func(context.Context, *nodeClient) (Res, error)) (Res, error) {
	c, err := a.client()
	if err != nil {
		var zero Res
		return zero, err
	}
	return holdfast.Call(ctx, c, opts, func(ctx context.Context, n holdfast.Node) (Res, error) {
		res, err := do(ctx, &nodeClient{n})
		if home := redirectOf(err); len(home.GetEndpoints()) > 0 {
			a.home.Store(home)
		}
		return res, err
	})
}

// redirectOf returns the home that a WRONG_CLUSTER error names, and nil for other errors.
func redirectOf(err error) *holdfastv1.NamespaceHome {
	if detail := errorDetail(err); detail.GetReason() == holdfastv1.ErrorReason_ERROR_REASON_WRONG_CLUSTER {
		return detail.GetHome()
	}
	return nil
}

// tolerateAlreadyEnded wraps a call that ends a grant or a session. If an attempt has an unknown
// outcome and a retry finds the target gone, the call counts as successful.
func tolerateAlreadyEnded[Res any](
	do func(context.Context, *nodeClient) (*Res, error),
) func(context.Context, *nodeClient) (*Res, error) {
	maybeApplied := false
	return func(ctx context.Context, n *nodeClient) (*Res, error) {
		res, err := do(ctx, n)
		reason := errorDetail(err).GetReason()
		if maybeApplied && (reason == holdfastv1.ErrorReason_ERROR_REASON_NOT_HOLDER ||
			reason == holdfastv1.ErrorReason_ERROR_REASON_SESSION_EXPIRED) {
			return new(Res), nil
		}
		maybeApplied = maybeApplied || holdfast.MayHaveExecuted(err)
		return res, err
	}
}

// newNonce returns a random idempotency key for a sessionless acquire.
func newNonce() string { return rand.Text() }

// newRequestID returns an ID that lets the server deduplicate retries in an implicit session. It is
// random because separate CLI invocations cannot share a counter.
func newRequestID() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return binary.BigEndian.Uint64(b[:])>>2 | 1<<32
}

// cancelOnInterrupt cancels ctx on the first SIGINT or SIGTERM. A second signal kills the process.
func cancelOnInterrupt(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	return ctx, stop
}

// processMetadata returns the default metadata, such as "holdfast acquire, myhost, pid 42".
func processMetadata(command string) string { return metadataForPID(command, os.Getpid()) }

func metadataForPID(command string, pid int) string {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown host"
	}
	return strings.Join([]string{"holdfast " + command, strings.ToValidUTF8(host, "?"), "pid " + strconv.Itoa(pid)}, ", ")
}
