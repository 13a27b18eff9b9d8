package lockcmd

// Hints are the fields of an acquire that the table may ignore. A retry may change them, so they are not part of
// the request's digest. They need Version5.
type Hints struct {
	// Cached is the client's wish to keep the grant between uses (HF-32.1).
	Cached bool
	// Provisional keeps a refusal with SuspendedByRecall out of the deduplication cache, so that the node can
	// repeat the request under its client's request ID (HF-32.5).
	Provisional bool
}

// WithoutHints returns a copy of an acquire or conversion that has no hints, or any other command itself. A
// cluster whose semantics version predates them executes that in its place.
func WithoutHints(command Command) Command {
	switch c := command.(type) { //nolint:gochecksumtype // the other commands have no hints
	case *Acquire:
		plain := *c
		plain.Hints = Hints{}
		return &plain
	case *Convert:
		plain := *c
		plain.Provisional = false
		return &plain
	}
	return command
}
