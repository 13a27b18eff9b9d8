package sim

import (
	"math/rand/v2"
	"sync"
	"time"
)

// lockedRand is a random source that is safe for concurrent use. A goroutine's draws are
// reproducible only if it does not share the source, because scheduling determines their order.
type lockedRand struct {
	mu     sync.Mutex
	random *rand.Rand
}

func newRand(seed, stream uint64) *lockedRand {
	return &lockedRand{random: rand.New(rand.NewPCG(seed, stream))}
}

// intN returns a number in [0, n).
func (r *lockedRand) intN(n int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.random.IntN(n)
}

// percent returns true with a probability of p percent.
func (r *lockedRand) percent(p int) bool { return r.intN(100) < p }

// jitter returns a duration between 0.5d and 1.5d.
func (r *lockedRand) jitter(d time.Duration) time.Duration {
	return d/2 + time.Duration(r.intN(int(max(d, 1))))
}

// between returns a duration in [low, high].
func (r *lockedRand) between(low, high time.Duration) time.Duration {
	return low + time.Duration(r.intN(int(high-low)+1))
}

func pick[T any](r *lockedRand, from []T) T { return from[r.intN(len(from))] }
