package locktable

// Mode says how a name is held (HF-3.1).
type Mode uint8

// The modes. None is the absence of a claim.
const (
	None Mode = iota
	IS
	IX
	S
	SIX
	X
	modeCount
)

// compatible tells whether two owners may hold a name together (HF-3.1).
var compatible = [modeCount][modeCount]bool{
	None: {true, true, true, true, true, true},
	IS:   {true, true, true, true, true, false},
	IX:   {true, true, true, false, false, false},
	S:    {true, true, false, true, false, false},
	SIX:  {true, true, false, false, false, false},
	X:    {true, false, false, false, false, false},
}

// Compatible tells whether two owners may hold a name together in these modes (HF-3.1).
func (m Mode) Compatible(other Mode) bool { return compatible[m][other] }

// Join is the weakest mode that covers both (HF-3.2).
func (m Mode) Join(other Mode) Mode {
	switch {
	case m.Covers(other):
		return m
	case other.Covers(m):
		return other
	default: // only S and IX have no order between them
		return SIX
	}
}

// Covers tells whether who holds m needs nothing more to have other.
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

// Implied is the mode that a claim of m on a name implies on each of its ancestors (HF-3.3).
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

// Valid tells whether m is one of the five modes.
func (m Mode) Valid() bool { return m > None && m < modeCount }

func (m Mode) String() string {
	return [...]string{"none", "IS", "IX", "S", "SIX", "X", "?"}[min(m, modeCount)]
}

// modeCounts counts something by mode.
type modeCounts [modeCount]int32

// against counts what is not compatible with m. Searches for deadlocks ask it for every step.
func (c *modeCounts) against(m Mode) int32 {
	switch m {
	case IS:
		return c[X]
	case IX:
		return c[S] + c[SIX] + c[X]
	case S:
		return c[IX] + c[SIX] + c[X]
	case SIX:
		return c[IX] + c[S] + c[SIX] + c[X]
	case X:
		return c[IS] + c[IX] + c[S] + c[SIX] + c[X]
	default:
		return 0
	}
}

// join is the join of all modes that occur.
func (c *modeCounts) join() Mode {
	m := None
	for other := IS; other < modeCount; other++ {
		if c[other] > 0 {
			m = m.Join(other)
		}
	}
	return m
}

// keepWith forgets those whose mode is not compatible with m.
func (c *modeCounts) keepWith(m Mode) {
	for other := range c {
		if !compatible[m][other] {
			c[other] = 0
		}
	}
}
