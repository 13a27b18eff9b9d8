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

// mayOpen refuses what would be one session too many (HF-12).
func (t *Table) mayOpen(principal string) bool {
	if limit := t.effectiveLimits().SessionsPerPrincipal; t.principals[principal] >= limit {
		t.refuse(QuotaExceeded)
		t.result.Limit = limit
		return false
	}
	return true
}

// isFull refuses a wait where too many wait already (HF-12).
func (t *Table) isFull(r *request) bool {
	limit := t.effectiveLimits().WaitersPerName
	for i := range r.places {
		if l := r.places[i].lock; uint32(l.queued-1) >= limit {
			t.refuse(QueueFull)
			t.result.Name, t.result.Limit = l.name, limit
			return true
		}
	}
	return false
}
