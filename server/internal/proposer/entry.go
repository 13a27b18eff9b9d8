package proposer

import (
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// entry is a Raft entry that is being filled or is in flight.
type entry struct {
	Entry
	since time.Time
	parts []piece
	told  bool // its calls have been failed, though it may still be applied

	bytes       int
	bytesMax    int
	commandsMax int
}

// entryPart is the range of an entry's commands that belongs to one call.
type piece struct {
	call    *call
	from, n int // offset and length in Entry.Commands
}

// fits reports whether all remaining commands of c fit into the entry.
func (e *entry) fits(c *call) bool {
	return e.bytes+c.size <= e.bytesMax && len(e.Commands)+len(c.Commands)-c.taken <= e.commandsMax
}

// add appends as many of c's remaining commands as fit, and returns their count and size.
func (e *entry) add(c *call) (n, size int) {
	rest := c.Commands[c.taken:]
	if e.fits(c) {
		n, size = len(rest), c.size
	} else {
		n, size = e.room(rest)
	}
	e.parts = append(e.parts, piece{call: c, from: len(e.Commands), n: n})
	e.Commands = append(e.Commands, rest[:n]...)
	e.bytes += size
	return n, size
}

// fittingPrefix returns the length and size of the longest prefix of commands that fits. The first
// command is exempt from the byte limit, so an oversized command cannot block the queue.
func (e *entry) room(commands []locktable.Command) (n, size int) {
	for n < len(commands) && len(e.Commands)+n < e.commandsMax {
		next := commands[n].Size()
		if n > 0 && e.bytes+size+next > e.bytesMax {
			break
		}
		n++
		size += next
	}
	return n, size
}
