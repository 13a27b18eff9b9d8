// Package hang limits the waits of tests. Its limit only turns a hang into a failure, so no passing test may wait
// for it. It is the only use of real time that `make test` allows outside of a synctest bubble.
package hang

import (
	"context"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/poll"
)

// Limit is far longer than any step of a test takes on an overloaded machine.
const Limit = 2 * time.Minute

// Context returns a context that ends with the test, or after Limit.
func Context(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), Limit)
	t.Cleanup(cancel)
	return ctx
}

// Until polls done until it returns true, and fails the test after Limit.
func Until(t testing.TB, what string, done func() bool) {
	t.Helper()
	poll.Poller{Interval: 5 * time.Millisecond, Timeout: Limit}.Until(t, what, done)
}
