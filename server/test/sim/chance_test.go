package sim

import (
	"math/rand/v2"
	"sync"
	"time"
)

// chance is a source of random choices that many goroutines share. Who draws first is up to the
// scheduler, so only what one goroutine draws from a source of its own is the same for the same seed.
type chance struct {
	mu     sync.Mutex
	random *rand.Rand
}

func newChance(seed, stream uint64) *chance {
	return &chance{random: rand.New(rand.NewPCG(seed, stream))}
}

// of returns a number from 0 to n-1.
func (c *chance) of(n int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.random.IntN(n)
}

// percent tells whether something happens that does so many times of a hundred.
func (c *chance) percent(p int) bool { return c.of(100) < p }

// about returns between a half and one and a half of d.
func (c *chance) about(d time.Duration) time.Duration {
	return d/2 + time.Duration(c.of(int(max(d, 1))))
}

// between returns a time from low to high.
func (c *chance) between(low, high time.Duration) time.Duration {
	return low + time.Duration(c.of(int(high-low)+1))
}

func pick[T any](c *chance, from []T) T { return from[c.of(len(from))] }
