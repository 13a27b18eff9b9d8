package loadgen

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// scatteredParents is how many names there are between the root and the scattered ones.
const scatteredParents = 100

// scattered is a name that has nothing to do with the one before, like that of a row with a random id.
func (n *names) scattered() string {
	id := rand.Uint64() //nolint:gosec // no secret
	return fmt.Sprintf("%s/%d/%x", n.root, id%scatteredParents, id)
}

// runTurnover is a steady load on many locks that are held: for each one that a worker acquires, it releases any of its client's.
func runTurnover(ctx context.Context, c Config) (*Report, error) {
	cs, err := openClients(ctx, c)
	if err != nil {
		return nil, err
	}
	defer cs.close()
	ns := newNames(c, &violations{})
	f := newFilling(c, cs, ns, func(int, int) string { return ns.scattered() })
	r, started := newReport(c), cpuTime()
	switch _, err := f.fill(ctx); {
	case err == nil:
		r = turnOver(ctx, f)
	case ctx.Err() != nil:
		f.window.cut(time.Now())
		r.Generator.measure(cpuTime() - started)
		r.fill(f.rec.totals(), f.window)
	default:
		return nil, err
	}
	r.Checks.Lost += f.lost()
	f.release()
	if err := f.rec.totals().first; err != nil {
		r.failed(err)
	}
	ns.leftHeld(r, cs.observer)
	r.judged(ns.bad)
	return r, nil
}

// turnOver is the load, once all locks are held.
func turnOver(ctx context.Context, f *filling) *Report {
	stocks := make([]stock, f.c.Clients)
	for client := range stocks {
		stocks[client].handles = f.handles[client]
	}
	return f.cs.newLoad(ctx, f.c, f.ns.bad, func(client, number int) *worker {
		its := f.ns.lock(fmt.Sprintf("a lock of worker %d of client %d", number, client)) // tokens rise over all names
		return &worker{client: client, name: its, acquire: func(ctx context.Context) (held, error) {
			h, err := f.cs.all[client].Lock(f.ns.scattered()).Acquire(ctx)
			if err != nil {
				return nil, err
			}
			return stocks[client].exchange(h), nil
		}}
	}).run(ctx)
}

// stock is the locks that a client holds.
type stock struct {
	mu      sync.Mutex
	handles []*holdfast.Handle
}

// exchange puts a lock in the place of any other.
func (s *stock) exchange(h *holdfast.Handle) exchanged {
	place := &s.handles[rand.IntN(len(s.handles))] //nolint:gosec // no secret
	s.mu.Lock()
	old := *place
	*place = h
	s.mu.Unlock()
	return exchanged{old, h.Token()}
}

// exchanged is the lock that is to be released, with the token of the one that was granted.
type exchanged struct {
	*holdfast.Handle
	granted int64
}

func (e exchanged) Token() int64 { return e.granted }
