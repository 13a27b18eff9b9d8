package loadgen

import (
	"sync"
	"time"
)

// tick is how often the scheduler checks for due arrivals. Latency is measured from the intended
// start, so this granularity adds up to one tick to it.
const tick = 500 * time.Microsecond

// schedule assigns evenly spaced arrivals to clients round-robin, regardless of how fast the server
// responds. An arrival is one acquire and its release.
//
// For example, at 2,000 operations/s with 4 clients there is one arrival per millisecond. Client 0
// starts at 0, 4, 8, ... ms and client 3 at 3, 7, 11, ... ms.
type schedule struct {
	begin    time.Time
	interval float64 // nanoseconds between consecutive arrivals
	clients  int
	total    int64 // number of arrivals in the whole run
}

// newSchedule returns a schedule for rate operations, or rate/2 arrivals, per second.
func newSchedule(begin time.Time, rate float64, clients int, length time.Duration) schedule {
	s := schedule{begin: begin, interval: 2 * float64(time.Second) / rate, clients: clients}
	s.total = s.dueAt(begin.Add(length - 1))
	return s
}

// dueAt returns the number of arrivals scheduled at or before now.
func (s schedule) dueAt(now time.Time) int64 {
	since := now.Sub(s.begin)
	if since < 0 {
		return 0
	}
	return int64(float64(since)/s.interval) + 1
}

// dueFor returns how many of the first n arrivals belong to client.
func (s schedule) dueFor(client int, n int64) int64 {
	return (n + int64(s.clients) - 1 - int64(client)) / int64(s.clients)
}

// intended returns the scheduled start of a client's k-th arrival, counting from 0.
func (s schedule) intended(client int, k int64) time.Time {
	i := k*int64(s.clients) + int64(client)
	return s.begin.Add(time.Duration(float64(i) * s.interval))
}

// arrivalQueue is one client's queue of due arrivals. It consists of two counters, with taken <=
// due, so a backlog needs no memory.
type arrivalQueue struct {
	client int
	plan   schedule

	mu         sync.Mutex
	wake       sync.Cond
	due        int64
	taken      int64
	idle       int
	workers    int
	maxBacklog int64 // peak number of overdue arrivals
	closed     bool
}

func newArrivalQueue(client int, plan schedule) *arrivalQueue {
	a := &arrivalQueue{client: client, plan: plan}
	a.wake.L = &a.mu
	return a
}

// offer advances the queue, given the number of due arrivals across all clients, and wakes one idle
// worker per new arrival. It returns the number of workers to start, keeping the total within
// limit.
func (a *arrivalQueue) offer(due int64, limit int) (more int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	due = a.plan.dueFor(a.client, due)
	fresh := due - a.due
	a.due = due
	pending := a.due - a.taken
	a.maxBacklog = max(a.maxBacklog, pending-fresh) // new arrivals are not overdue yet
	for range min(fresh, int64(a.idle)) {
		a.wake.Signal()
	}
	more = max(0, min(int(pending)-a.idle, limit-a.workers))
	a.workers += more
	return more
}

// next blocks until an arrival is due and returns its intended start. It returns false once the
// queue is closed and empty.
func (a *arrivalQueue) next() (intended time.Time, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for a.taken == a.due && !a.closed {
		a.idle++
		a.wake.Wait()
		a.idle--
	}
	if a.taken == a.due {
		return time.Time{}, false
	}
	a.taken++
	return a.plan.intended(a.client, a.taken-1), true
}

// finish closes the queue and returns the number of pending arrivals. If drop is set, they are
// discarded.
func (a *arrivalQueue) finish(drop bool) (pending int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	pending = a.due - a.taken
	if drop {
		a.due = a.taken
	}
	a.closed = true
	a.wake.Broadcast()
	return pending
}
