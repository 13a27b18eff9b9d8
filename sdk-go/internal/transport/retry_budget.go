package transport

import (
	"sync"
	"time"
)

// The figures of the retry budget, in successful attempts. They are those of gRPC's retry throttling.
const (
	failureCost = 10
	maxDebt     = 10 * failureCost
	debtLimit   = maxDebt / 2

	// exhaustedRetryDelay is the least delay before a retry while the budget is exhausted.
	exhaustedRetryDelay = MaxBackoff
)

// retryBudget limits the retries of all calls of a client together (HF-11.35). Backoff alone does not,
// because it starts again with each call. It is safe for concurrent use.
type retryBudget struct {
	mu   sync.Mutex
	debt int
}

func (b *retryBudget) succeeded() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.debt = max(b.debt-1, 0)
}

// failed records an attempt that the cluster could not complete in time, and returns the least delay
// before its retry.
func (b *retryBudget) failed() time.Duration {
	b.mu.Lock()
	b.debt = min(b.debt+failureCost, maxDebt)
	b.mu.Unlock()
	return b.delay()
}

// delay returns the least delay before the retry of such an attempt.
func (b *retryBudget) delay() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.debt > debtLimit {
		return exhaustedRetryDelay
	}
	return 0
}
