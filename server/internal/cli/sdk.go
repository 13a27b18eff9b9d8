package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
)

// Timeouts for closing the session on exit. A session that is not closed expires after its TTL.
// After a lost lock there is nothing to release and the cluster may be unreachable, so the timeout
// is shorter.
const (
	closeTimeout          = 5 * time.Second
	closeTimeoutAfterLoss = time.Second
)

// closeAfterLoss closes the client and returns the error to exit with. It reports a rejected
// credential, which explains why the lock could not be renewed.
func closeAfterLoss(client *holdfast.Client) error {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeoutAfterLoss)
	defer cancel()
	if e := fromSDK(client.Close(ctx)); e != nil && e.reason == "UNAUTHENTICATED" {
		e.code = exitLost
		return e
	}
	return exitWith(exitLost)
}

func closeSDK(client *holdfast.Client, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	_ = client.Close(ctx)
}

// sdkLock returns the lock or semaphore that the flags select.
func (f *acquireFlags) sdkLock(client *holdfast.Client, name string) (*holdfast.Lock, error) {
	if f.take > 0 {
		return client.Semaphore(name, f.permits).Take(f.take), nil
	}
	mode, err := f.sdkMode()
	return client.Lock(name).Mode(mode), err
}

func (f *acquireFlags) sdkMode() (holdfast.Mode, error) {
	mode, err := f.parsedMode()
	if err != nil {
		return 0, err
	}
	return holdfast.ParseMode(modeName(mode))
}

func (f *acquireFlags) sdkOptions() []holdfast.AcquireOption {
	opts := []holdfast.AcquireOption{holdfast.WithPriority(int(f.priority)),
		holdfast.WithMetadata(f.metadata), holdfast.WithParents(f.parents...)}
	if f.wait >= 0 {
		opts = append(opts, holdfast.WithWaitLimit(f.wait))
	}
	if f.lease != 0 {
		opts = append(opts, holdfast.WithLease(f.lease))
	}
	if f.minHold != 0 {
		opts = append(opts, holdfast.WithMinHold(f.minHold))
	}
	if f.notifyContention {
		opts = append(opts, holdfast.WithNotifyContention())
	}
	if f.maxHold != 0 {
		opts = append(opts, holdfast.WithMaxHold(f.maxHold))
	}
	if f.lockDelay != 0 {
		opts = append(opts, holdfast.WithLockDelay(f.lockDelay))
	}
	return opts
}

// fromSDK converts an SDK error. It returns nil for any other error.
func fromSDK(err error) *exitError {
	var e *holdfast.Error
	if !errors.As(err, &e) {
		return nil
	}
	exitErr := &exitError{code: exitFailed, message: e.Message, hint: e.Hint, reason: string(e.Reason)}
	if exitErr.message == "" {
		exitErr.message = err.Error()
	}
	if wrapped := errors.Unwrap(e); wrapped != nil {
		text := wrapped.Error()
		var cause *holdfast.Error
		if errors.As(wrapped, &cause) && cause.Hint != "" && exitErr.hint == "" {
			exitErr.hint = cause.Hint // move the cause's hint out of the message
			text = strings.TrimSuffix(text, fmt.Sprintf(" (hint: %s)", cause.Hint))
		}
		exitErr.message += ": " + text
	}
	if errors.Is(err, holdfast.ErrDeadlockVictim) { // the SDK's hint refers to its own API
		exitErr.hint = "retry the outermost command; if the job waits for itself, it needs more permits than exist"
	}
	switch {
	case errors.Is(err, holdfast.ErrRedirectRefused):
		exitErr.hint = refusedRedirectHint
	case errors.Is(err, holdfast.ErrHeld), errors.Is(err, holdfast.ErrWaitLimit),
		errors.Is(err, holdfast.ErrDeadlockVictim), errors.Is(err, holdfast.ErrRevoked),
		errors.Is(err, holdfast.ErrCancelled):
		exitErr.code = exitNotAcquired
		if len(e.Blockers) > 0 && e.Blockers[0].Name != redact.Name {
			exitErr.blockedOn = e.Blockers[0].Name
		}
	case errors.Is(err, holdfast.ErrInvalidName), errors.Is(err, holdfast.ErrInvalidMode),
		errors.Is(err, holdfast.ErrInvalidTTL), errors.Is(err, holdfast.ErrInvalidArgument):
		exitErr.code = exitUsage
	case errors.Is(err, holdfast.ErrUnavailable), errors.Is(err, holdfast.ErrRateLimited):
		exitErr.code = exitUnavailable
		if exitErr.hint == "" {
			exitErr.hint = unreachableHint
		}
	case errors.Is(err, holdfast.ErrPermissionDenied), errors.Is(err, holdfast.ErrUnauthenticated):
		exitErr.code = exitDenied
	}
	exitErr.message = fmt.Sprintf("%s (%s)", exitErr.message, e.Reason)
	return exitErr
}
