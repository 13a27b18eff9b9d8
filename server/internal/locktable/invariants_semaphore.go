package locktable

import (
	"fmt"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// checkSemaphores verifies the counts of every semaphore, and that no owner is stuck (HF-27.3, HF-27.6).
func (t *Table) checkSemaphores() error {
	for _, ns := range t.namespacesByName() {
		waits := 0
		for l := range ns.names.ascend("", "") {
			if l.semaphore == nil {
				continue
			}
			if err := l.checkSemaphore(); err != nil {
				return fmt.Errorf("semaphore %s: %w", l.name, err)
			}
			waits += setOf(l.semaphore.queue).Len()
		}
		if waits != ns.permitWaits {
			return fmt.Errorf("found %d claims that wait for permits, but the count is %d", waits, ns.permitWaits)
		}
		if stuck := stuckInOrder(ns.waiters()); len(stuck) > 0 {
			return fmt.Errorf("the owner of waiter %s can never finish", stuck[0].arrival)
		}
	}
	return nil
}

func (l *lock) checkSemaphore() error {
	s := l.semaphore
	var held, delayed int64
	var claims []lockcmd.Claim
	var queue []*queueEntry
	for h := range l.eachHold() {
		held += int64(l.claimOf(l.ns.t.grantOf(h), h.mode).Take)
	}
	for ts := range l.eachTombstone() {
		at, _ := lockcmd.FindClaim(ts.claims, l.name)
		claims, delayed = append(claims, ts.claims[at]), delayed+int64(ts.claims[at].Take)
	}
	for qe := l.first; qe != nil; qe = qe.next {
		if at, _ := lockcmd.FindClaim(qe.request.named, l.name); qe.take > 0 {
			claims, queue = append(claims, qe.request.named[at]), append(queue, qe)
		}
	}
	switch {
	case held > int64(s.permits):
		return fmt.Errorf("%d of %d permits are held", held, s.permits)
	case held+delayed != s.taken:
		return fmt.Errorf("%d permits are taken, but the count is %d", held+delayed, s.taken)
	case slices.ContainsFunc(claims, func(c lockcmd.Claim) bool { return c.TakesPermits() && c.Permits != s.permits }):
		return fmt.Errorf("claims %v disagree with the size %d", claims, s.permits)
	case !slices.Equal(queue, setOf(s.queue).Items()):
		return fmt.Errorf("the queue for permits differs from that of the lock")
	case s.taken == 0 && s.waiters == 0:
		return fmt.Errorf("it is unused, but was not removed")
	}
	return nil
}
