package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

func (t *Table) setLimits(c *lockcmd.SetLimits) {
	t.globals.limits = c.Limits
	t.succeed()
}

func (t *Table) setMemoryFull(c *lockcmd.SetMemoryFull) {
	t.globals.memoryFull = c.Full
	t.succeed()
}

// effectiveLimits returns the configured limits, with the session and grant quotas reduced to 0
// while memory is full (HF-10.6).
func (t *Table) effectiveLimits() lockcmd.Limits {
	limits := t.globals.limits
	if t.globals.memoryFull {
		limits.GrantsPerSession, limits.SessionsPerPrincipal = 0, 0
	}
	return limits
}

// checkSessionQuota rejects the command and returns false if the principal may not open another
// session (HF-12).
func (t *Table) checkSessionQuota(principal *account) bool {
	if limit := t.effectiveLimits().SessionsPerPrincipal; principal.Sessions >= int64(limit) {
		t.reject(lockcmd.QuotaExceeded)
		t.result.Limit = limit
		return false
	}
	return true
}

// rejectIfQueueFull rejects the command and returns true if the enqueued request exceeds the limit
// of one of its queues (HF-12).
func (t *Table) rejectIfQueueFull(r *request) bool {
	for i := range r.entries {
		l := r.entries[i].lock
		if limit := t.queueLimit(r, l.name); uint32(l.queued-1) >= limit {
			t.reject(lockcmd.QueueFull)
			t.result.Name, t.result.Limit = l.name, limit
			return true
		}
	}
	return false
}
