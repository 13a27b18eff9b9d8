package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

// expandClaims expands claims into a scratch buffer. The result is valid until the next call.
func (t *Table) expandClaims(named []lockcmd.Claim) []lockcmd.Claim {
	if len(named) > 1 {
		t.meter.add(entrySteps * lockcmd.Segments(named)) // for sorting
	}
	t.claimBuf = lockcmd.ExpandClaims(t.claimBuf[:0], named)
	return t.claimBuf
}
