package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/driver"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

const (
	permits  = 5
	holdTime = 5 * time.Millisecond
)

// client is one flavor of one SDK.
type client struct {
	driver *driver.Driver
	name   string
}

// call fails for any SDK error, including a deadlock or a lost session.
func (c client) call(ctx context.Context, command *pb.Command) (*pb.Result, error) {
	r, err := c.driver.Call(ctx, command)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.name, err)
	}
	if r.GetReason() != "" || r.GetHandle().GetLost() != "" {
		return nil, fmt.Errorf("%s: %v: %v", c.name, command, r)
	}
	return r, nil
}

// worker is a logical thread that repeats one kind of round.
type worker struct {
	client
	line   string
	round  func(context.Context, *worker) error
	rounds atomic.Int64
}

// resource counts its users as the applications see them: from after a grant until before its release.
type resource struct {
	name     string
	capacity int

	mu          sync.Mutex
	inUse, peak int
	tokens      map[int64]bool
}

func (r *resource) enter(n int, token int64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inUse += n
	if r.inUse > r.capacity {
		return fmt.Errorf("%s: %d in use, but the limit is %d", r.name, r.inUse, r.capacity)
	}
	if r.tokens[token] {
		return fmt.Errorf("%s: token %d was issued twice", r.name, token)
	}
	r.peak, r.tokens[token] = max(r.peak, r.inUse), true
	return nil
}

func (r *resource) wasFull() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.peak == r.capacity
}

func (r *resource) leave(n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inUse -= n
}

// workload gives each client two users of the semaphore and two seats at the philosophers' table.
type workload struct {
	workers []*worker
	pool    *resource
	meals   atomic.Int64
	lastID  atomic.Int64
}

func newWorkload(clients []client) *workload {
	w := &workload{pool: &resource{name: "pool", capacity: permits, tokens: map[int64]bool{}}}
	forks := make([]*resource, 2*len(clients))
	for i := range forks {
		forks[i] = &resource{name: fmt.Sprint("forks/", i), capacity: 1, tokens: map[int64]bool{}}
	}
	for i, left := range forks {
		c, right := clients[i%len(clients)], forks[(i+1)%len(forks)]
		w.workers = append(w.workers,
			&worker{client: c, line: w.newID(), round: func(ctx context.Context, by *worker) error {
				return w.takePermits(ctx, by, 1+rand.Uint32N(3))
			}},
			&worker{client: c, line: w.newID(), round: func(ctx context.Context, by *worker) error {
				return w.dine(ctx, by, [2]*resource{left, right})
			}})
	}
	return w
}

func (w *workload) newID() string { return fmt.Sprint(w.lastID.Add(1)) }

func (w *workload) takePermits(ctx context.Context, by *worker, take uint32) error {
	a := &pb.Acquire{Claims: []*pb.Claim{{Name: w.pool.name, Permits: permits, Take: take}}}
	return w.hold(ctx, by, w.pool, a, func() error { return nil })
}

// dine takes the left fork and then the right one, which deadlocks unless the claims are declared.
func (w *workload) dine(ctx context.Context, by *worker, forks [2]*resource) error {
	job, claims := w.newID(), []*pb.Claim{{Name: forks[0].name, Mode: "X"}, {Name: forks[1].name, Mode: "X"}}
	return w.hold(ctx, by, forks[0], &pb.Acquire{Claims: claims[:1], Job: job, Declared: claims}, func() error {
		return w.hold(ctx, by, forks[1], &pb.Acquire{Claims: claims[1:], Job: job}, func() error {
			w.meals.Add(1)
			return nil
		})
	})
}

// hold acquires a resource, uses it for holdTime, calls then, and releases it.
func (w *workload) hold(ctx context.Context, by *worker, r *resource, a *pb.Acquire, then func() error) error {
	a.Client, a.Handle = by.name, w.newID()
	result, err := by.call(ctx, &pb.Command{Line: by.line, Action: &pb.Command_Acquire{Acquire: a}})
	if err != nil {
		return err
	}
	n := max(1, int(a.GetClaims()[0].GetTake()))
	if err := r.enter(n, result.GetHandle().GetToken()); err != nil {
		return err
	}
	time.Sleep(holdTime)
	if err := then(); err != nil {
		return err
	}
	r.leave(n)
	_, err = by.call(ctx, &pb.Command{Line: by.line, Action: &pb.Command_Release{Release: &pb.Release{Handle: a.GetHandle()}}})
	return err
}
