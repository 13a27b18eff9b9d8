package locktable

// Fencing tokens (HF-6).
//
// The counter starts at the Unix time in microseconds, and every term and recovery raises it to that time again. In
// between it advances by one for each token, and more slowly than the clock. A leader therefore starts above
// all earlier tokens without knowing them. For example:
//
//	bootstrap at 2027-01-04 08:00:00.25      1799049600250001, 1799049600250002, ...
//	recovery one hour later, epoch 31827600  1799053200000001 plus a random offset, ...

const (
	// EpochOrigin is the Unix time of epoch 0: 2026-01-01 UTC. An epoch is a number of seconds since then.
	EpochOrigin = 1767225600
	// MaxEpoch is the highest epoch, in the year 2152. It leaves 200 years of tokens at MaxTokenRate below 2^53 (HF-6.3).
	MaxEpoch = 4_000_000_000

	tokensPerEpoch = 1_000_000
	// MaxTokenRate is the number of tokens per second that a leader may issue (HF-6.2). A recovery's offset, a
	// burst and a second at this rate must together stay below tokensPerEpoch.
	MaxTokenRate = tokensPerEpoch / 2
	// MaxTokenBurst is the number of tokens by which a leader may be ahead of MaxTokenRate.
	MaxTokenBurst = 50_000
	// MaxTokenOffset is the exclusive limit of the offset that a recovery chooses.
	MaxTokenOffset = 400_000
)

// FirstToken returns the lowest fencing token of an epoch.
func FirstToken(epoch uint32) Token { return (EpochOrigin+Token(epoch))*tokensPerEpoch + 1 }

// BootstrapFloor returns the token floor of a cluster or term that starts at a Unix time in microseconds. A time outside the
// range of epochs must come from a wrong clock. ok is then false, and the floor is the lowest one, which any
// recovery can exceed.
func BootstrapFloor(now int64) (floor uint64, ok bool) {
	if epoch := now/tokensPerEpoch - EpochOrigin; epoch < 0 || epoch >= MaxEpoch {
		return uint64(FirstToken(0) - 1), false
	}
	return uint64(now), true
}

// MinNextEpoch returns the lowest epoch that is above the table's epoch and all of its tokens.
func (t *Table) MinNextEpoch() uint32 {
	if t.hasV0Tokens() {
		return uint32(t.globals.tokenCounter>>epochShiftV0) + 1
	}
	return uint32(max(t.globals.tokenCounter/tokensPerEpoch, EpochOrigin)-EpochOrigin) + 1
}

// TokenLead returns how far the token counter is ahead of a Unix time in microseconds, or 0. Until the clock has
// caught up, a new term does not raise the counter (HF-6.5).
func (t *Table) TokenLead(now int64) Millis { return max(0, t.tokenTime()-now) / 1000 }

// nextToken returns a token that is greater than all earlier ones (HF-6.1).
func (t *Table) nextToken() Token {
	t.globals.tokenCounter++
	return Token(t.globals.tokenCounter)
}
