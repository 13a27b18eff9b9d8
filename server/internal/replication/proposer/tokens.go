package proposer

import (
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

const tokenInterval = time.Second / lockcmd.MaxTokenRate

// tokenPacer keeps the token and session counters behind the wall clock, however fast the hardware is (HF-6.2).
// A command uses at most one token and one session number, so it is enough to space out the entries that carry them.
// An entry is delayed by at most tokenInterval for each command of the previous one.
type tokenPacer struct {
	paidAt time.Time // when the commands proposed so far are within the rate again
}

// delay returns how long the next entry must wait. It is not positive unless the burst is used up.
func (p *tokenPacer) delay(now time.Time) time.Duration {
	return max(p.paidAt.Sub(now), 0) - lockcmd.MaxTokenBurst*tokenInterval
}

func (p *tokenPacer) charge(now time.Time, commands []lockcmd.Command) {
	var cost time.Duration
	for _, command := range commands {
		switch command.(type) { //nolint:gochecksumtype // only these commands of clients advance a counter
		case *lockcmd.Acquire, *lockcmd.Convert, *lockcmd.OpenSession:
			cost += tokenInterval
		}
	}
	p.paidAt = now.Add(max(p.paidAt.Sub(now), 0) + cost)
}
