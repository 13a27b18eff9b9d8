package holdfast

// readAhead brings into the cache what sending or settling will need of the operations. With thousands under way
// little of each is still there, and a processor waits for many places of memory at once only if it is asked for them
// in a row: so it takes one step for all operations, then the next. Its result only keeps the compiler from leaving
// that out. The session's mutex is held.
//
//go:noinline
func readAhead(ops []*op) (sum int) {
	if len(ops) < aheadLeast {
		return 0
	}
	for _, o := range ops {
		sum += int(o.kind) + int(o.wait) + int(o.queuedAt) + len(o.blockers)
	}
	for _, o := range ops {
		sum += len(o.gate)
		if o.kind == opAcquire {
			sum += int(o.owner.number) + int(o.hold.token) + o.hold.uses + len(o.claims[0].Name)
			if o.label != "" {
				sum += int(o.label[0])
			}
		}
	}
	return sum
}

// aheadLeast is how many operations are worth reading ahead.
const aheadLeast = 4
