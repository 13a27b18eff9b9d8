package locktable

func (t *Table) setLimits(c *SetLimits) {
	t.g.limits = c.Limits
	t.done()
}

func (t *Table) setMemoryFull(c *SetMemoryFull) {
	t.g.memoryFull = c.Full
	t.done()
}

// effectiveLimits returns the configured limits, with the session and grant quotas reduced to 0
// while memory is full (HF-10.6).
func (t *Table) effectiveLimits() Limits {
	limits := t.g.limits
	if t.g.memoryFull {
		limits.GrantsPerSession, limits.SessionsPerPrincipal = 0, 0
	}
	return limits
}
