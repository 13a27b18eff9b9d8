package lockcmd

// Mode is a multiple-granularity lock mode (HF-3.1).
type Mode uint8

// The modes are intention shared, intention exclusive, shared, shared with intention exclusive, and
// exclusive. None is the absence of a claim.
const (
	None Mode = iota
	IS
	IX
	S
	SIX
	X
	ModeCount
)

// Compatibility is the compatibility matrix of HF-3.1.
var Compatibility = [ModeCount][ModeCount]bool{
	None: {true, true, true, true, true, true},
	IS:   {true, true, true, true, true, false},
	IX:   {true, true, true, false, false, false},
	S:    {true, true, false, true, false, false},
	SIX:  {true, true, false, false, false, false},
	X:    {true, false, false, false, false, false},
}

// Compatible reports whether two owners may hold the same name in these modes (HF-3.1).
func (m Mode) Compatible(other Mode) bool { return Compatibility[m][other] }

// Join returns the weakest mode that covers both m and other (HF-3.2).
func (m Mode) Join(other Mode) Mode {
	switch {
	case m.Covers(other):
		return m
	case other.Covers(m):
		return other
	default: // S and IX are the only incomparable pair
		return SIX
	}
}

// Covers reports whether m is at least as strong as other.
func (m Mode) Covers(other Mode) bool {
	switch other {
	case None:
		return true
	case IX:
		return m == IX || m == SIX || m == X
	case S:
		return m == S || m == SIX || m == X
	default:
		return m >= other
	}
}

// Implied returns the intention mode that a claim in mode m needs on each ancestor (HF-3.3).
func (m Mode) Implied() Mode {
	switch m {
	case X, SIX, IX:
		return IX
	case S, IS:
		return IS
	default:
		return None
	}
}

// Valid reports whether m is a defined mode other than None.
func (m Mode) Valid() bool { return m > None && m < ModeCount }

func (m Mode) String() string {
	return [...]string{"none", "IS", "IX", "S", "SIX", "X", "?"}[min(m, ModeCount)]
}
