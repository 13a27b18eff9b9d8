package baseline

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/generator"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// These settings match the Go SDK.
const (
	maxBatchesInFlight = 2       // per client
	batchBufferBytes   = 8 << 10 // per connection and direction
)

// caller issues one operation at a time.
type caller struct {
	operation, other *v1.Operation // sent alternately, unless other is nil
	done             chan error    // nil if the response is ignored
}

func (c *caller) next() *v1.Operation {
	op := c.operation
	if c.other != nil {
		c.operation, c.other = c.other, op
	}
	return op
}

// batchClient combines the operations of concurrent callers into Execute calls, as an SDK does.
type batchClient struct {
	transport *http.Transport
	locks     holdfastv1connect.LockServiceClient

	mu         sync.Mutex
	queue      []*caller
	senders    int  // running sendLoop goroutines, at most maxBatchesInFlight
	collecting bool // a sender is about to drain the queue, so submit need not start one
}

// submit queues the caller's next operation without blocking.
func (b *batchClient) submit(ctx context.Context, c *caller) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.queue = append(b.queue, c)
	if b.senders < maxBatchesInFlight && !b.collecting {
		b.senders++
		b.collecting = true
		go b.sendLoop(ctx)
	}
}

// sendLoop sends batches until the queue is empty.
func (b *batchClient) sendLoop(ctx context.Context) {
	var batch []*caller
	request := &v1.ExecuteRequest{SessionId: 1}
	for {
		runtime.Gosched() // Let runnable callers join this batch.
		b.mu.Lock()
		batch, b.queue, b.collecting = b.queue, batch[:0], false
		if len(batch) == 0 {
			b.senders--
			b.mu.Unlock()
			return
		}
		b.mu.Unlock()
		request.Operations = request.Operations[:0]
		for _, c := range batch {
			request.Operations = append(request.Operations, c.next())
		}
		_, err := b.locks.Execute(ctx, request)
		b.mu.Lock()
		b.collecting = true
		b.mu.Unlock()
		for _, c := range batch {
			if c.done != nil {
				c.done <- err
			}
		}
	}
}

// clientPool holds the clients and callers of one measurement.
type clientPool struct {
	url     string // the leader's base URL
	clients []batchClient
	callers [][]caller // indexed by client
}

func (r *Raft) connect(ctx context.Context, clients, callers int) (*clientPool, error) {
	leader, err := r.leader(ctx)
	if err != nil {
		return nil, err
	}
	return newClientPool(leader.url, clients, callers), nil
}

func newClientPool(url string, clients, callers int) *clientPool {
	p := &clientPool{url: url, clients: make([]batchClient, clients), callers: make([][]caller, clients)}
	for i := range p.clients {
		transport := Connect.transport(maxBatchesInFlight)
		transport.DisableCompression = true
		transport.ReadBufferSize, transport.WriteBufferSize = batchBufferBytes, batchBufferBytes
		p.clients[i].transport = transport
		p.clients[i].locks = Connect.client(&http.Client{Transport: transport}, url)
		for j := range callers {
			id := i*callers + j + 1
			acquire := &v1.AcquireRequest{RequestId: uint64(id), Owner: "a1", Name: fmt.Sprintf("bench/path/%d", id)}
			release := &v1.ReleaseRequest{RequestId: uint64(id), GrantId: int64(id)}
			p.callers[i] = append(p.callers[i], caller{
				operation: &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: acquire}},
				other:     &v1.Operation{Operation: &v1.Operation_Release{Release: release}},
				done:      make(chan error, 1),
			})
		}
	}
	return p
}

// call sends a caller's next operation and waits for the response.
func (p *clientPool) call(ctx context.Context, client, index int) error {
	c := &p.callers[client][index]
	p.clients[client].submit(ctx, c)
	return <-c.done
}

func (p *clientPool) close() {
	for i := range p.clients {
		p.clients[i].transport.CloseIdleConnections()
	}
}

// ClosedLoop measures throughput when each caller waits for a response before its next operation.
// callers is per client. The result counts single operations, not acquire/release pairs.
func (r *Raft) ClosedLoop(ctx context.Context, clients, callers int, warmUp, duration time.Duration) (load.Result, error) {
	p, err := r.connect(ctx, clients, callers)
	if err != nil {
		return load.Result{}, err
	}
	defer p.close()
	result := load.Run(ctx, clients*callers, warmUp, duration, func(_ context.Context, i int) (time.Duration, error) {
		start := time.Now()
		err := p.call(ctx, i%clients, i/clients)
		return time.Since(start), err
	})
	if result.Completed == 0 {
		return result, errors.Join(errors.New("no operation completed"), result.Err)
	}
	return result, nil
}

// OpenLoop measures latency at a fixed arrival rate.
func (r *Raft) OpenLoop(ctx context.Context, o load.OpenLoop) (*generator.Report, error) {
	p, err := r.connect(ctx, o.Clients, o.Callers)
	if err != nil {
		return nil, err
	}
	defer p.close()
	return o.Run(ctx, func(client, caller int) error { return p.call(ctx, client, caller) })
}
