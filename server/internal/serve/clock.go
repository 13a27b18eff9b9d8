package serve

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
	"github.com/holdfast-dev/holdfast/server/internal/wallclock"
)

// watchClock reads the clock every second until ctx is done, so that a step settles even on an idle node.
func (s *Server) watchClock(ctx context.Context) {
	for stepped := false; sleep.For(ctx, time.Second); {
		err := s.clock.Read().Err()
		if err != nil && !stepped {
			s.log.Warn("the clock has stepped; it is believed after an hour or a restart", "error", err)
		}
		stepped = err != nil
	}
}

// checkClock returns the evidence, if any, that this node's clock is wrong (HF-14.10).
func (s *Server) checkClock() error {
	return cmp.Or(s.clock.Read().Err(), s.members.CheckClock())
}

// checkTokenDate is checkClock for the creation of an API token, which deletes those that have long expired by its date.
// A node that starts with a fast clock sees no step, but only a long downtime in which they all expired.
func (s *Server) checkTokenDate() error {
	if err := s.checkClock(); err != nil || s.lastRan.IsZero() || time.Since(s.started) >= wallclock.SettleTime {
		return err
	}
	tokens, _ := s.authState.Load().Tokens.List("", math.MaxInt32)
	for _, token := range tokens {
		if token.ExpiresAt > s.lastRan.UnixMilli() && token.ExpiresAt <= time.Now().UnixMilli()-catalog.ExpiredTokenRetentionMillis {
			return fmt.Errorf("this node last ran on %s and its clock now reads %s, which would delete the token %s",
				s.lastRan.UTC().Format(time.DateOnly), time.Now().UTC().Format(time.DateOnly), token.ID)
		}
	}
	return nil
}
