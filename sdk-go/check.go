package holdfast

import (
	"cmp"
	"context"
	"errors"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// A check is a call that nobody waits for (HF-11.7). It tells whether the address of a leader leads anywhere, and whether a
// node is silent where no attempt runs out of time: callers leave it before, or it may take as long as it likes.

const (
	checkEvery = 10 * time.Second // at most, for one address
	checkName  = "holdfast"       // any name would do
	doubtEvery = time.Second      // while a long attempt is not answered
)

var checkCall = callKind{control: true, aside: true, timeout: attemptTimeout, longest: readLongest}

// checkLocked begins a check, unless there was one a moment ago.
func (t *transport) checkLocked(n *node) {
	if now := t.clock.Now(); now >= n.checkAt && t.checking.Err() == nil {
		n.checkAt = now + checkEvery
		t.checks.Go(func() { t.check(n) })
	}
}

// check makes the cheapest of calls, and has the others go elsewhere if it does not get through.
func (t *transport) check(n *node) {
	_, _, err := attempt(t.checking, t, n, checkCall, getAnyLock)
	if err == nil || t.checking.Err() != nil || !unreached(asError(err)) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leaveLocked(n)
	ranOut := errors.Is(err, context.DeadlineExceeded) || connect.CodeOf(err) == connect.CodeDeadlineExceeded
	if ranOut && n.isSilent != nil { // one that refuses may be finishing what it has
		close(n.isSilent)
		n.isSilent = nil
	}
}

func getAnyLock(ctx context.Context, c *clients) (*v1.GetLockResponse, error) {
	return c.lock().GetLock(ctx, &v1.GetLockRequest{Name: checkName, Stale: true})
}

// doubt checks a node if there is another to go to. The channel is closed when a check finds it silent.
func (t *transport) doubt(n *node) <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.nodes) == 1 && t.nodes[0] == n {
		return nil
	}
	t.checkLocked(n)
	if n.isSilent == nil {
		n.isSilent = make(chan struct{})
	}
	return n.isSilent
}

// attended runs a long attempt at a node, and ends it as out of time if the node turns out to be silent.
func attended[T any](ctx context.Context, t *transport, n *node, k callKind,
	f func(context.Context, *clients) (T, error)) (T, error) {
	ctx, cut := context.WithCancelCause(ctx)
	defer cut(nil)
	silent := &Error{Reason: ReasonUnavailable, Message: n.url + " has fallen silent", cause: context.DeadlineExceeded}
	go func() {
		for isSilent := (<-chan struct{})(nil); ctx.Err() == nil; {
			select {
			case <-time.After(doubtEvery):
				isSilent = cmp.Or(isSilent, t.doubt(n)) // the first, which may be closed by now
			case <-isSilent:
				cut(silent)
			case <-ctx.Done():
			}
		}
	}()
	answer, err := f(ctx, n.clients(k))
	if err != nil && errors.Is(context.Cause(ctx), silent) {
		err = silent
	}
	return answer, err
}
