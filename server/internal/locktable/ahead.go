package locktable

// In a large table the first look at a name waits for the memory. A processor
// waits for many places at once if it is asked for them in a row, so the names of the next commands are read ahead.
// Nothing depends on it but the time.
const (
	aheadCommands = 32
	aheadFrom     = 1 << 16 // locks; the index of fewer is in the cache
)

// readAhead brings into the cache where the names of the next acquires are in the index.
func (t *Table) readAhead(commands []Command) {
	if t.locks.used < aheadFrom {
		return
	}
	hashes := make([]uint32, 0, 2*aheadCommands)
	for _, c := range commands[:min(len(commands), aheadCommands)] {
		if a, ok := c.(*Acquire); ok {
			hashes = appendAhead(hashes, t.session(a.Session), a.Claims)
		}
	}
	t.lockIndex.read(hashes)
}

// readAheadOfGrants is readAhead for grants that are restored.
func (t *Table) readAheadOfGrants(grants []loadedGrant) {
	hashes := make([]uint32, 0, 2*aheadCommands)
	for i := range grants {
		hashes = appendAhead(hashes, grants[i].of, grants[i].named)
	}
	t.lockIndex.read(hashes)
}

// appendAhead appends the hashes of the first name and of its parent.
func appendAhead(hashes []uint32, s *session, claims []Claim) []uint32 {
	if s == nil || len(claims) == 0 {
		return hashes
	}
	return append(hashes, hashText(claims[0].Name, s.space.number), hashText(parentOf(claims[0].Name), s.space.number))
}
