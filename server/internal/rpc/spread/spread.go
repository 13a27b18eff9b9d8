// Package spread decides which clients a busy leader sends to its followers (HF-10.14).
//
// Receiving a small batch costs the leader about three times as much as executing it. A follower combines
// the batches of its clients into few RPCs, and so takes over that cost, at the price of a hop.
//
// The only state is the share of sessions that use a follower. A hash of the session ID decides whether a session
// is in that share, and selects its follower, so a client moves only when the share passes it. For example:
//
//	 0 s  256 clients saturate the leader, and its work waits for the CPU for 15 ms
//	 1 s  the share starts to rise, by a quarter each second
//	 3 s  it is 0.75. The wait is 3 ms, which is neither busy nor calm, so the share stays
//	60 s  the clients slow down, and the leader is calm
//	70 s  the share starts to fall, by 0.02 each second
//	80 s  all but a few clients stop. Three seconds later, the share is 0
package spread

import (
	"hash/maphash"
	"log/slog"
	"maps"
	"math"
	"sync"
	"time"
)

const (
	// window is the interval at which the share changes.
	window = time.Second
	// minSessions is the number of sessions that must send small batches in a window. Followers find little to
	// combine among fewer.
	minSessions = 32

	// The mean waits for the CPU from which the share rises, and below which it falls. A hop takes less than either.
	busyDelay = 5 * time.Millisecond
	calmDelay = 2 * time.Millisecond
	// maxSample keeps a single pause of the process from making a window busy.
	maxSample      = 50 * time.Millisecond
	sampleInterval = 10 * time.Millisecond

	// maxRise and maxMoves limit the change in one window, because each move costs a handshake.
	maxRise  = 0.25
	maxMoves = 128
	fall     = 0.02
	// calmPeriod is how long the leader must be calm before the share falls.
	calmPeriod = 10 * time.Second
	// quietPeriod is how long fewer than minSessions must be active before all of them return.
	quietPeriod = 3 * time.Second
	// largePeriod is how long a session stays at the leader after a large batch.
	largePeriod = 10 * time.Second
)

// Config holds the dependencies of a Spreader. All are required, and the functions must not block.
type Config struct {
	// Delay returns the time for which requests currently wait to be admitted to the CPU.
	Delay func() time.Duration
	// Followers returns the client URLs of the followers, in a stable order. One that is unavailable for now has the
	// URL "", so that only its own clients move.
	Followers func() []string
	Logger    *slog.Logger
}

// Batch describes one Execute call that has reached the leader.
type Batch struct {
	Session uint64
	// Large is set if a follower would forward the batch in an RPC of its own, which saves the leader nothing.
	Large bool
	// FromOverloaded is set if the node that forwarded the batch is overloaded itself.
	FromOverloaded bool
}

// Spreader assigns sessions to followers. It is safe for concurrent use, and runs a timer only while many
// sessions are active.
type Spreader struct {
	config Config
	seed   maphash.Seed

	mu        sync.Mutex
	share     float64
	followers []string             // as of the start of the window
	large     map[uint64]time.Time // by session: its last large batch, for largePeriod
	crowdedAt time.Time            // the end of the last window with minSessions
	calmSince time.Time            // the end of the last window that was not calm
	current   load
	sampling  bool // a sample is scheduled
}

// load is what has been observed in one window.
type load struct {
	start               time.Time
	sessions            map[uint64]struct{} // that sent a small batch
	batches, overloaded int                 // small ones, and those of them with FromOverloaded
	samples             int
	delay               time.Duration // the sum of the samples
}

// New returns a Spreader that keeps all clients at the leader until it is busy.
func New(config Config) *Spreader {
	return &Spreader{config: config, seed: maphash.MakeSeed(), large: map[uint64]time.Time{}}
}

// Assign counts a batch, and returns the URL of the follower that its session should use, or "" for the leader. A nil
// Spreader always returns "".
func (s *Spreader) Assign(batch Batch) string {
	if s == nil {
		return ""
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	s.advanceLocked(now)
	if batch.Large {
		s.large[batch.Session] = now
	}
	if _, isLarge := s.large[batch.Session]; isLarge {
		return ""
	}
	s.current.sessions[batch.Session] = struct{}{}
	s.current.batches++
	if batch.FromOverloaded {
		s.current.overloaded++
	}
	if !s.sampling && len(s.current.sessions) >= minSessions {
		s.scheduleSampleLocked(now)
	}
	hash := maphash.Comparable(s.seed, batch.Session)
	if rank := float64(hash>>32) / (1 << 32); rank >= s.share || len(s.followers) == 0 {
		return ""
	}
	return s.followers[(hash&math.MaxUint32)%uint64(len(s.followers))]
}

// scheduleSampleLocked measures the wait for the CPU until the end of the window. The lateness of the timer shows what
// Config.Delay cannot: the time for which a CPU quota or other processes have stopped the whole node.
func (s *Spreader) scheduleSampleLocked(now time.Time) {
	s.sampling = true
	due := now.Add(sampleInterval)
	time.AfterFunc(sampleInterval, func() {
		now := time.Now()
		delay := min(max(now.Sub(due), s.config.Delay()), maxSample)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.current.samples++
		s.current.delay += delay
		s.sampling = false
		if len(s.current.sessions) >= minSessions && now.Sub(s.current.start) < window {
			s.scheduleSampleLocked(now)
		}
	})
}

// advanceLocked starts a new window if the current one has ended.
func (s *Spreader) advanceLocked(now time.Time) {
	if now.Sub(s.current.start) < window {
		return
	}
	share := s.nextShareLocked(now)
	s.followers = nil
	if share > 0 {
		s.followers = s.config.Followers()
	}
	if len(s.followers) == 0 {
		share = 0
	}
	// A log handler may block, and every batch needs the mutex.
	if share > 0 && s.share == 0 {
		go s.config.Logger.Info("the leader is busy; spreading clients over the followers", "sessions", len(s.current.sessions))
	} else if share == 0 && s.share > 0 {
		go s.config.Logger.Info("stopped spreading clients over the followers")
	}
	s.share, s.current = share, load{start: now, sessions: map[uint64]struct{}{}}
	maps.DeleteFunc(s.large, func(_ uint64, at time.Time) bool { return now.Sub(at) >= largePeriod })
}

// nextShareLocked evaluates the window that has ended.
func (s *Spreader) nextShareLocked(now time.Time) float64 {
	l := &s.current
	end, crowded := l.start.Add(window), len(l.sessions) >= minSessions
	// The divisor keeps a few samples at the end of a window from counting for all of it.
	delay := l.delay / time.Duration(max(l.samples, int(window/(sampleInterval+maxSample))))
	if crowded {
		s.crowdedAt = end
	}
	if delay >= calmDelay {
		s.calmSince = end
	}
	switch {
	case now.Sub(s.crowdedAt) >= quietPeriod:
		return 0
	case crowded && delay >= busyDelay && 2*l.overloaded < l.batches:
		return min(s.share+min(maxRise, maxMoves/float64(len(l.sessions))), 1)
	case end.Sub(s.calmSince) >= calmPeriod:
		return max(s.share-fall, 0)
	}
	return s.share
}
