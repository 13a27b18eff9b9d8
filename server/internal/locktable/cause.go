package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

func (t *Table) rejectBecause(reason lockcmd.Rejection, cause *lockcmd.Cause) {
	t.reject(reason)
	t.result.Cause = cause
}

// causeBytes is the charge for a cached result's cause (HF-16.2). c may be nil.
func causeBytes(c *lockcmd.Cause) int64 {
	if c == nil {
		return 0
	}
	return int64(causeSize + len(c.Names[0]) + len(c.Names[1]))
}

func (e *encoder) cause(c *lockcmd.Cause) {
	if !e.extension(extCause, c != nil) {
		return
	}
	e.Uint(uint64(c.Code))
	for _, name := range c.Names {
		e.Text(name)
	}
	for _, n := range c.Numbers {
		e.Int(n)
	}
}

func (d *decoder) cause() *lockcmd.Cause {
	if !d.extension(extCause) {
		return nil
	}
	return &lockcmd.Cause{Code: lockcmd.CauseCode(d.Uint()), Names: [...]string{d.Text(), d.Text()}, Numbers: [...]int64{d.Int(), d.Int(), d.Int(), d.Int()}}
}
