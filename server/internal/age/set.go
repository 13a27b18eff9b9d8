package age

import (
	"log/slog"
	"maps"
	"sync"
	"time"
)

// replayTime is how long after its start a process may still lack keys that it had before.
const replayTime = time.Hour

// Set is like a File for records that have keys instead of positions. It is safe for concurrent use.
type Set struct {
	*saver
	opened  time.Time
	started time.Time // see Ledger

	keysMu sync.RWMutex
	keys   map[string]time.Duration // when each was first observed
}

// OpenSet continues the set at path, or starts an empty one.
func OpenSet(path string, logger *slog.Logger) *Set {
	stored := load(path, logger)
	s := &Set{opened: time.Now(), started: time.Now().Add(-stored.Now), keys: stored.Keys}
	s.saver = startSaver(path, logger, s)
	return s
}

// Observe records which keys exist now, and eventually forgets the others.
func (s *Set) Observe(keys []string) {
	now, next := time.Since(s.started), make(map[string]time.Duration, len(keys))
	for _, key := range keys {
		next[key] = now
	}
	s.keysMu.Lock()
	defer s.keysMu.Unlock()
	if time.Since(s.opened) >= replayTime {
		maps.DeleteFunc(s.keys, func(key string, _ time.Duration) bool {
			_, exists := next[key]
			return !exists
		})
	}
	maps.Copy(next, s.keys)
	s.keys = next
}

// Age returns a time that has certainly passed since a key was created. It is zero for an unknown key.
func (s *Set) Age(key string) time.Duration {
	s.keysMu.RLock()
	defer s.keysMu.RUnlock()
	if at, ok := s.keys[key]; ok {
		return time.Since(s.started) - at
	}
	return 0
}

// IsEmpty reports whether the set has no keys.
func (s *Set) IsEmpty() bool {
	s.keysMu.RLock()
	defer s.keysMu.RUnlock()
	return len(s.keys) == 0
}

// Encode returns the stored form of the set.
func (s *Set) Encode() []byte {
	s.keysMu.RLock()
	defer s.keysMu.RUnlock()
	return encode(stored{Version: formatVersion, Now: time.Since(s.started), Keys: s.keys})
}
