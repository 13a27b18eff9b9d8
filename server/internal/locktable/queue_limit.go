package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

// The size of a wait queue (HF-12.2).
//
// Granting a waiter, ending a session and several other units of work can visit all queue entries of a
// namespace, so their number is limited. The principals of a namespace share that limit by a dynamic
// threshold, as the ports of a switch share its buffer: a principal may use as much as remains free.
// For example, with a limit L:
//
//	A alone can use       L
//	B can then use        L/2
//	C can then use        L/4

// waiterBaseSize is the part of a waiter's size that does not depend on its claims.
const waiterBaseSize = 4

func (r *request) size() int { return waiterBaseSize + lockcmd.RequestSize(r.named, len(r.parents)) }

// sharedCount is an amount that the principals of a namespace use together.
type sharedCount struct {
	total       int
	byPrincipal map[string]int // has no zero values
}

func (c *sharedCount) add(principal string, n int) {
	if c.byPrincipal == nil {
		c.byPrincipal = map[string]int{}
	}
	c.total += n
	c.byPrincipal[principal] += n
	if c.byPrincipal[principal] == 0 {
		delete(c.byPrincipal, principal)
	}
}

// available returns how much more a principal may use. limit is what it could use alone.
func (c *sharedCount) available(principal string, limit int) int {
	return (2*limit - c.total - c.byPrincipal[principal]) / 2
}

// checkQueueSize rejects the command and returns false if the request does not fit into its principal's
// share of the namespace's wait queue.
func (t *Table) checkQueueSize(r *request) bool {
	if limit := t.tuning.QueueSize; limit > 0 && !t.isV0() && r.size() > r.ns.queueSize.available(r.session.principal, limit) {
		t.reject(lockcmd.QueueTooLarge)
		return false
	}
	return true
}
