package bare

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/generator"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// batchesAtOnce is how many batches of a client are on their way at a time, as in the SDKs.
const batchesAtOnce = 2

// caller asks for one operation at a time.
type caller struct {
	operation, other *v1.Operation // they take turns, if there are two
	answered         chan error    // nil: nobody waits for that
}

func (c *caller) next() *v1.Operation {
	o := c.operation
	if c.other != nil {
		c.operation, c.other = c.other, o
	}
	return o
}

// crowd is a client with callers: what they have asked for by the time that a batch may go is in it.
type crowd struct {
	mu        sync.Mutex
	asking    []*caller
	idle      []*line
	gathering bool // a sender is about to take what is asked
}

func (c *crowd) ask(ctx context.Context, who *caller) error {
	c.submit(ctx, who)
	return <-who.answered
}

func (c *crowd) submit(ctx context.Context, who *caller) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.asking = append(c.asking, who)
	if last := len(c.idle) - 1; last >= 0 && !c.gathering {
		go c.send(ctx, c.idle[last])
		c.idle, c.gathering = c.idle[:last], true
	}
}

// send sends batches until nobody asks.
func (c *crowd) send(ctx context.Context, on *line) {
	var batch []*caller
	request := &v1.ExecuteRequest{SessionId: 1}
	for {
		runtime.Gosched() // to those who are about to ask
		c.mu.Lock()
		batch, c.asking, c.gathering = c.asking, batch[:0], false
		if len(batch) == 0 {
			c.idle = append(c.idle, on)
			c.mu.Unlock()
			return
		}
		c.mu.Unlock()
		request.Operations = request.Operations[:0]
		for _, who := range batch {
			request.Operations = append(request.Operations, who.next())
		}
		err := on.execute(ctx, request)
		c.mu.Lock()
		c.gathering = true
		c.mu.Unlock()
		for _, who := range batch {
			if who.answered != nil {
				who.answered <- err
			}
		}
	}
}

// crowds are clients with callers.
type crowds struct {
	url     string // of the leader
	all     []crowd
	callers [][]caller // of each
}

func (r *Raft) crowds(ctx context.Context, clients, callers int) (*crowds, error) {
	leader, err := r.leader(ctx)
	if err != nil {
		return nil, err
	}
	return newCrowds(leader.url, clients, callers), nil
}

func newCrowds(url string, clients, callers int) *crowds {
	c := &crowds{url: url, all: make([]crowd, clients), callers: make([][]caller, clients)}
	for i := range c.all {
		for range batchesAtOnce {
			c.all[i].idle = append(c.all[i].idle, &line{address: strings.TrimPrefix(url, "http://")})
		}
		for number := range callers {
			id := i*callers + number + 1
			acquire := &v1.AcquireRequest{RequestId: uint64(id), Owner: "a1", Name: fmt.Sprintf("bench/path/%d", id)}
			c.callers[i] = append(c.callers[i], caller{answered: make(chan error, 1),
				operation: &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: acquire}},
				other:     &v1.Operation{Operation: &v1.Operation_Release{Release: &v1.ReleaseRequest{RequestId: uint64(id), GrantId: int64(id)}}},
			})
		}
	}
	return c
}

func (c *crowds) ask(ctx context.Context, client, number int) error {
	return c.all[client].ask(ctx, &c.callers[client][number])
}

// Callers has so many clients with so many callers each, all of whom wait for an answer before they ask again. Rounds
// of the result are operations.
func (r *Raft) Callers(ctx context.Context, clients, callers int, warmUp, duration time.Duration) (load.Result, error) {
	c, err := r.crowds(ctx, clients, callers)
	if err != nil {
		return load.Result{}, err
	}
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	result := load.Run(ctx, clients*callers, warmUp, duration, func(_ context.Context, i int) (time.Duration, error) {
		began := time.Now()
		err := c.ask(ctx, i%clients, i/clients)
		return time.Since(began), err
	})
	if result.Rounds == 0 {
		return result, errors.Join(errors.New("no operation came back"), result.Err)
	}
	return result, nil
}

// Open has callers ask at a rate, whatever the answers take.
func (r *Raft) Open(ctx context.Context, o load.Open) (*generator.Report, error) {
	c, err := r.crowds(ctx, o.Clients, o.Callers)
	if err != nil {
		return nil, err
	}
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	return o.Run(ctx, func(client, caller int) error { return c.ask(ctx, client, caller) })
}
