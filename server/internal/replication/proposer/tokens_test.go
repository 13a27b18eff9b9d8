package proposer_test

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
)

// HF-6.2: this log commits two million commands per second, so only the limit keeps a client from overtaking the clock.
func TestTokenRateIsLimited(t *testing.T) {
	const size, batches, commitTime = 4000, 20, 2 * time.Millisecond
	const paced = commitTime + time.Second*((batches-1)*size-lockcmd.MaxTokenBurst)/lockcmd.MaxTokenRate
	for _, c := range []struct {
		command lockcmd.Command
		want    time.Duration
	}{
		{acquire(1, "a", 0), paced},
		{&lockcmd.Convert{Caller: lockcmd.Caller{Session: 1}}, paced},
		{release(1, 1), batches * commitTime},
	} {
		asLeader(t, proposer.Config{}, func(r *fixture) {
			time.Sleep(time.Minute) // being idle earns no more than the burst
			start := time.Now()
			for range batches {
				r.wantOK(<-r.submit(r.Context(), 1, slices.Repeat([]lockcmd.Command{c.command}, size)...))
			}
			if got := time.Since(start); got != c.want {
				t.Errorf("%d commands of type %T took %v, want %v", size*batches, c.command, got, c.want)
			}
		})
	}
}
