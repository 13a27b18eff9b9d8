package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

// MinNextEpoch returns the lowest epoch that is above the table's epoch and all of its tokens.
func (t *Table) MinNextEpoch() uint32 {
	if t.hasV0Tokens() {
		return uint32(t.state.Globals.TokenCounter>>lockcmd.EpochShiftV0) + 1
	}
	return uint32(max(t.state.Globals.TokenCounter/lockcmd.TokensPerEpoch, lockcmd.EpochOrigin)-lockcmd.EpochOrigin) + 1
}

// TokenLead returns how far the token counter is ahead of a Unix time in microseconds, or 0. Until the clock has
// caught up, a new term does not raise the counter (HF-6.5).
func (t *Table) TokenLead(now int64) lockcmd.Millis { return max(0, t.tokenTime()-now) / 1000 }
