package config

import "time"

// History configures the lock history (HF-20).
type History struct {
	Enabled    bool          `key:"enabled" default:"true" help:"record who held and waited for each lock, in the data directory"`
	MaxSizeMiB int64         `key:"max_size_mib" default:"512" help:"size in MiB above which the oldest history is deleted"`
	MaxAge     time.Duration `key:"max_age" default:"7d" help:"age above which history is deleted"`
}

// These limits bound the history's index, which is in memory.
const (
	maxHistorySizeMiB = 16 << 10
	maxHistoryAge     = 90 * 24 * time.Hour
)

// Validate checks the retention limits.
func (h History) Validate() error {
	switch {
	case h.MaxSizeMiB < 1 || h.MaxSizeMiB > maxHistorySizeMiB:
		return Errorf("", "--history-max-size-mib %d: must be between 1 and %d", h.MaxSizeMiB, maxHistorySizeMiB)
	case h.MaxAge < time.Minute || h.MaxAge > maxHistoryAge:
		return Errorf("use the audit log for longer retention", "--history-max-age %s: must be between 1m and 90d", h.MaxAge)
	}
	return nil
}
