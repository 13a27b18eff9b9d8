package lockcmd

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

	TokensPerEpoch = 1_000_000
	// MaxTokenRate is the number of tokens per second that a leader may issue (HF-6.2). A recovery's offset, a
	// burst and a second at this rate must together stay below TokensPerEpoch.
	MaxTokenRate = TokensPerEpoch / 2
	// MaxTokenBurst is the number of tokens by which a leader may be ahead of MaxTokenRate.
	MaxTokenBurst = 50_000
	// MaxTokenOffset is the exclusive limit of the offset that a recovery chooses.
	MaxTokenOffset = 400_000
)

// FirstToken returns the lowest fencing token of an epoch.
func FirstToken(epoch uint32) Token { return (EpochOrigin+Token(epoch))*TokensPerEpoch + 1 }

// BootstrapFloor returns the token floor of a cluster or term that starts at a Unix time in microseconds. A time outside the
// range of epochs must come from a wrong clock. ok is then false, and the floor is the lowest one, which any
// recovery can exceed.
func BootstrapFloor(now int64) (floor uint64, ok bool) {
	if epoch := now/TokensPerEpoch - EpochOrigin; epoch < 0 || epoch >= MaxEpoch {
		return uint64(FirstToken(0) - 1), false
	}
	return uint64(now), true
}

// IsV0Token reports whether a token descends from a recovery by 9e9b5447.
func IsV0Token(token uint64) bool { return token >= 1<<53 && token < 1<<62 }

// FirstV0Token returns the first token after a recovery by 9e9b5447.
func FirstV0Token(epoch uint32) uint64 { return uint64(epoch)<<EpochShiftV0 + 1 }

// EpochShiftV0 gives the first token after a recovery by 9e9b5447, which is above 2^53.
const EpochShiftV0 = 31
