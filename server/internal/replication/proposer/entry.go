package proposer

import (
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// entry is a Raft entry that is being filled or is in flight.
type entry struct {
	Entry
	proposedAt time.Time
	parts      []entryPart
	opening    *Batch // the Proposer.opening that the entry starts with, if any
	failed     bool   // its calls have been failed, though it may still be applied

	bytes       int
	maxBytes    int
	maxCommands int
}

// entryPart is the range of an entry's commands that belongs to one call.
type entryPart struct {
	call      *call
	offset, n int // offset and length in Entry.Commands
}

// addOpening starts an empty entry with the commands that open a term. opening may be nil.
func (e *entry) addOpening(opening *Batch) {
	if opening == nil {
		return
	}
	e.opening, e.Commands = opening, append(e.Commands, opening.Commands...)
	e.maxCommands += len(opening.Commands)
	for _, c := range opening.Commands {
		e.Version = max(e.Version, c.MinVersion())
	}
}

// fits reports whether all remaining commands of c fit into the entry.
func (e *entry) fits(c *call) bool {
	return e.bytes+c.size <= e.maxBytes && len(e.Commands)+len(c.Commands)-c.proposed <= e.maxCommands
}

// add appends as many of c's remaining commands as fit, and returns their count and size.
func (e *entry) add(c *call) (n, size int) {
	rest := c.Commands[c.proposed:]
	if e.fits(c) {
		n, size = len(rest), c.size
	} else {
		n, size = e.fittingPrefix(rest)
	}
	e.parts = append(e.parts, entryPart{call: c, offset: len(e.Commands), n: n})
	e.Commands = append(e.Commands, rest[:n]...)
	e.bytes += size
	return n, size
}

// fittingPrefix returns the length and size of the longest prefix of commands that fits. The first
// command is exempt from the byte limit, so an oversized command cannot block the queue.
func (e *entry) fittingPrefix(commands []lockcmd.Command) (n, size int) {
	for n < len(commands) && len(e.Commands)+n < e.maxCommands {
		next := commands[n].Size()
		if n > 0 && e.bytes+size+next > e.maxBytes {
			break
		}
		n++
		size += next
	}
	return n, size
}
