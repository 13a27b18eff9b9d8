package age

import (
	"log/slog"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestSetKeepsAgesThroughReplay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path, logger := filepath.Join(t.TempDir(), "ages"), slog.New(slog.DiscardHandler)
		s := OpenSet(path, logger)
		s.Observe([]string{"kept", "deleted"})
		time.Sleep(time.Minute)
		s.Close()
		time.Sleep(24 * time.Hour)

		s = OpenSet(path, logger)
		defer s.Close()
		s.Observe(nil)
		s.Observe([]string{"kept", "new"})
		time.Sleep(replayTime)
		s.Observe([]string{"kept", "new"})
		for key, want := range map[string]time.Duration{"kept": replayTime + time.Minute, "new": replayTime, "deleted": 0} {
			if got := s.Age(key); got != want {
				t.Errorf("age of %s = %v, want %v", key, got, want)
			}
		}
	})
}
