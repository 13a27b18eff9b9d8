package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

func (t *engine) MinNextEpoch() uint32 {
	if t.hasV0Tokens() {
		return uint32(t.state.Globals.TokenCounter>>lockcmd.EpochShiftV0) + 1
	}
	return uint32(max(t.state.Globals.TokenCounter/lockcmd.TokensPerEpoch, lockcmd.EpochOrigin)-lockcmd.EpochOrigin) + 1
}

func (t *engine) TokenLead(now int64) lockcmd.Millis { return max(0, t.tokenTime()-now) / 1000 }
