package loadgen

import (
	"context"
	"sync/atomic"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// HoldReport is of many locks that are held.
type HoldReport struct {
	FillSeconds float64 `json:"fill_seconds"`
	PerSecond   float64 `json:"acquires_per_second"` // while they were acquired
	HeldSeconds float64 `json:"held_seconds"`        // all of them
	AtEnd       string  `json:"at_end"`
	EndSeconds  float64 `json:"end_seconds"` // until all were given back
	Lost        int64   `json:"lost"`
}

// runHold acquires many locks, keeps them for a while, and gives them back or leaves them behind.
func runHold(ctx context.Context, c Config) (*Report, error) {
	cs, err := openClients(ctx, c)
	if err != nil {
		return nil, err
	}
	bad := &violations{}
	ns := newNames(c, bad)
	f := newFilling(c, cs, ns, ns.own)
	started := cpuTime()
	took, err := f.fill(ctx)
	if err != nil && ctx.Err() == nil {
		cs.close()
		return nil, err
	}
	h := &HoldReport{FillSeconds: round3(took.Seconds()), AtEnd: c.AtEnd, PerSecond: perSecond(f.count.Load(), took.Seconds())}
	filled := time.Now()
	holding := c.Duration
	if holding == 0 {
		holding = 365 * 24 * time.Hour
	}
	held := sleepUntil(ctx, filled.Add(holding))
	h.HeldSeconds = round3(time.Since(filled).Seconds())
	h.Lost = f.lost()

	r := newReport(c)
	r.Depth, r.Hold = c.Depth, h
	if c.AtEnd == EndRelease {
		ending := time.Now()
		f.release()
		h.EndSeconds = round3(time.Since(ending).Seconds())
	}
	f.window.cut(time.Now())
	r.Generator.measure(cpuTime() - started)
	r.fill(f.rec.totals(), f.window)
	r.PerSecond, r.Interrupted = h.PerSecond, !held && c.Duration > 0
	r.Checks.Lost = h.Lost
	if c.AtEnd == EndRelease {
		ns.leftHeld(r, cs.observer)
		cs.close()
	}
	r.judged(bad)
	return r, nil
}

// filling acquires the locks, client by client.
type filling struct {
	c       Config
	cs      *clients
	ns      *names
	name    func(client, number int) string
	window  *window
	rec     *recorder
	handles [][]*holdfast.Handle // by client
	count   atomic.Int64
}

func newFilling(c Config, cs *clients, ns *names, name func(client, number int) string) *filling {
	w := &window{from: time.Now()}
	w.until = w.from.Add(24 * time.Hour)
	return &filling{c: c, cs: cs, ns: ns, name: name, window: w, rec: newRecorder(w, c.Clients), handles: make([][]*holdfast.Handle, c.Clients)}
}

// share is how many of all locks a client holds.
func (f *filling) share(client int) int {
	return (f.c.Locks + f.c.Clients - 1 - client) / f.c.Clients
}

// fill acquires all, and tells that they are held.
func (f *filling) fill(ctx context.Context) (took time.Duration, err error) {
	err = each(ctx, f.c.Clients, fillAtOnce, func(ctx context.Context, client int) error {
		own := make([]*holdfast.Handle, f.share(client))
		f.handles[client] = own
		return each(ctx, len(own), f.c.Outstanding, func(_ context.Context, i int) error {
			n := f.ns.lock(f.name(client, i))
			began := time.Now()
			h, err := f.cs.all[client].Lock(n.text).Acquire(ctx)
			if err != nil {
				if ctx.Err() == nil { // else it was given up
					f.rec.of(client).failed(err)
				}
				return err
			}
			f.rec.of(client).done(acquire, client, began, time.Now())
			n.granted(h)
			own[i] = h
			f.count.Add(1)
			return nil
		})
	})
	if took = time.Since(f.window.from); err == nil {
		f.c.tell(Ready{Event: "held", Sessions: f.c.Clients, OpenSeconds: round3(f.cs.took.Seconds()),
			Locks: int(f.count.Load()), FillSeconds: round3(took.Seconds())})
	}
	return took, err
}

// lost counts the locks that were acquired and cannot be relied on any more.
func (f *filling) lost() (n int64) {
	for _, own := range f.handles {
		for _, h := range own {
			if h != nil && h.Check() != nil {
				n++
			}
		}
	}
	return n
}

// release gives back what is held. Errors are counted, and what they leave ends with its session.
func (f *filling) release() {
	_ = each(context.Background(), f.c.Clients, fillAtOnce, func(ctx context.Context, client int) error {
		own := f.handles[client]
		return each(ctx, len(own), f.c.Outstanding, func(_ context.Context, i int) error {
			if own[i] == nil {
				return nil
			}
			began := time.Now()
			if err := own[i].Release(ctx); err != nil {
				f.rec.of(client).failed(err)
				return nil
			}
			f.rec.of(client).done(release, client, began, time.Now())
			return nil
		})
	})
}
