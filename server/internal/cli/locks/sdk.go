package locks

import (
	"context"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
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
	if e := exit.FromSDK(client.Close(ctx, holdfast.ReleaseLocks())); e != nil && e.Reason == "UNAUTHENTICATED" {
		e.Code = exit.Lost
		return e
	}
	return exit.With(exit.Lost)
}

// closeSDK releases the lock, if any. The command must not be running.
func closeSDK(client *holdfast.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	_ = client.Close(ctx, holdfast.ReleaseLocks())
}

// sdkLock combines the locks or semaphores that the flags select.
func (f *acquireFlags) sdkLock(client *holdfast.Client, names []string) (holdfast.Lockable, error) {
	mode, err := f.sdkMode()
	var locks []holdfast.Lockable
	for _, name := range names {
		switch {
		case f.numbered:
			locks = append(locks, client.Semaphore(name, f.permits).Take(f.take).Numbered())
		case f.take > 0:
			locks = append(locks, client.Semaphore(name, f.permits).Take(f.take))
		default:
			locks = append(locks, client.Lock(name).Mode(mode))
		}
	}
	return client.All(locks...), err
}

func (f *acquireFlags) sdkMode() (holdfast.Mode, error) {
	mode, err := f.parsedMode()
	if err != nil {
		return 0, err
	}
	return holdfast.ParseMode(output.ModeName(mode))
}

func (f *acquireFlags) sdkOptions() []holdfast.AcquireOption {
	opts := []holdfast.AcquireOption{holdfast.WithPriority(int(f.priority)),
		holdfast.WithMetadata(f.metadata), holdfast.WithParentGrants(f.parents.entered...)}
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
