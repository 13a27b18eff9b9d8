package tenants

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
)

var (
	noisyRate = flag.Int("rate", 500, "the noisy tenant's limit in acquires per second in BenchmarkNoisyNeighbor; it sends ten times as many")
	batchSize = flag.Int("batch", 10, "acquires in each request of the noisy tenant")
	roundTime = flag.Duration("round", 5*time.Second, "duration of one measurement")
)

const (
	floodFactor  = 10
	floodClients = 30
	quietCallers = 4
	quietPause   = 10 * time.Millisecond
)

func noisyBurst(rate int) int { return max(rate/10, 1) }

func startNeighbors(tb testing.TB, rate int) *cluster {
	c := startCluster(tb, devcluster.Config{Nodes: 3, Secure: true})
	c.setQuotas(
		&v1.Quota{Namespace: noisy, Rate: uint32(rate), Burst: uint32(noisyBurst(rate))},
		&v1.Quota{Namespace: quiet, Rate: 10_000})
	return c
}

// flooder is one client of the noisy tenant. It ignores retry_after.
type flooder struct {
	rawClient
	session, request uint64
	held             []int64
}

// flood is the noisy tenant, with clients on all nodes.
type flood struct {
	tb               testing.TB
	rate             int // the limit in acquires per second
	clients          []*flooder
	offered, granted atomic.Int64
}

func (c *cluster) newFlood(rate int) *flood {
	f := &flood{tb: c.tb, rate: rate}
	for i := range floodClients {
		<-time.After(time.Second / time.Duration(rate)) // Opening a session counts as well.
		client := c.noisyClient(c.Nodes[i%len(c.Nodes)])
		session, err := client.openSession(c.tb.Context())
		check(c.tb, err)
		f.clients = append(f.clients, &flooder{rawClient: client, session: session})
	}
	return f
}

// during floods on a fixed schedule while work runs.
func (f *flood) during(work func()) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(f.tb.Context())
	defer cancel()
	gap := time.Second * time.Duration(*batchSize) / time.Duration(floodFactor*f.rate)
	for i, client := range f.clients {
		wg.Go(func() {
			for next := time.Now().Add(time.Duration(i) * gap); ctx.Err() == nil && !f.tb.Failed(); next = next.Add(floodClients * gap) {
				<-time.After(time.Until(next))
				f.send(client)
			}
		})
	}
	work()
}

// send executes new acquires, followed by the releases of the previous batch's grants.
func (f *flood) send(c *flooder) {
	batch := &v1.ExecuteRequest{SessionId: c.session, Acked: c.request}
	for range *batchSize {
		c.request++
		acquire := &v1.AcquireRequest{RequestId: c.request, Name: fmt.Sprint(c.session, "-", c.request)}
		batch.Operations = append(batch.Operations, &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: acquire}})
	}
	for _, grant := range c.held {
		c.request++
		release := &v1.ReleaseRequest{RequestId: c.request, GrantId: grant}
		batch.Operations = append(batch.Operations, &v1.Operation{Operation: &v1.Operation_Release{Release: release}})
	}
	resp, err := c.Execute(f.tb.Context(), batch)
	if len(resp.GetResults()) != len(batch.GetOperations()) {
		f.tb.Errorf("got %d results for %d operations: %v", len(resp.GetResults()), len(batch.GetOperations()), err)
	}
	c.held = nil
	for i, result := range resp.GetResults() {
		switch isAcquire := i < *batchSize; {
		case isAcquire && result.GetAcquire().GetGrant() != nil:
			c.held = append(c.held, result.GetAcquire().GetGrant().GetId())
		case isAcquire && result.GetError().GetRetryAfter().AsDuration() > 0:
		case isAcquire || result.GetRelease() == nil:
			f.tb.Errorf("%v: got %v", batch.GetOperations()[i], result)
		}
	}
	f.offered.Add(int64(*batchSize))
	f.granted.Add(int64(len(c.held)))
}

// measure acquires and releases locks for one round, and returns the P95 latency of the acquires.
func measure(tb testing.TB, client *holdfast.Client) time.Duration {
	var wg sync.WaitGroup
	latencies, end := make([][]time.Duration, quietCallers), time.Now().Add(*roundTime)
	for i := range quietCallers {
		wg.Go(func() {
			for start := time.Now(); start.Before(end); start = time.Now() {
				err := client.Lock(fmt.Sprint("invoice-", i)).Do(tb.Context(), func(context.Context, *holdfast.Handle) error {
					latencies[i] = append(latencies[i], time.Since(start))
					return nil
				})
				if err != nil {
					tb.Error(err)
					return
				}
				<-time.After(quietPause)
			}
		})
	}
	wg.Wait()
	if tb.Failed() {
		tb.FailNow()
	}
	return percentile(slices.Concat(latencies...), 95)
}

func percentile(values []time.Duration, percent int) time.Duration {
	slices.Sort(values)
	return values[len(values)*percent/100]
}

// HF-16.3, HF-16.4: a tenant that floods all nodes gets one cluster-wide rate and can still release its
// locks. Another tenant sees no error and loses no lock.
func TestNoisyNeighbor(t *testing.T) {
	const rate = 100 // low enough that a slow machine can exceed it
	c := startNeighbors(t, rate)
	verifyLock, client, f := c.holdLock(), c.sdkClient(quiet, c.Endpoints()...), c.newFlood(rate)
	start := time.Now()
	f.during(func() { measure(t, client) })
	allowed := int64(time.Since(start).Seconds()*rate) + int64(noisyBurst(rate))
	verifyLock()
	offered, granted := f.offered.Load(), f.granted.Load()
	t.Logf("the noisy tenant sent %d acquires and was granted %d; its limit allows %d", offered, granted, allowed)
	if granted > allowed || granted <= int64(noisyBurst(rate)) || offered <= allowed {
		t.Error("want more acquires than the limit allows, and grants between the burst and the limit")
	}
}

// BenchmarkNoisyNeighbor alternates rounds without and with a flood, and reports the medians of the
// quiet tenant's P95. The target is a ratio of at most 2. Set the number of pairs with -benchtime 5x.
func BenchmarkNoisyNeighbor(b *testing.B) {
	c := startNeighbors(b, *noisyRate)
	verifyLock, client, f := c.holdLock(), c.sdkClient(quiet, c.Endpoints()...), c.newFlood(*noisyRate)
	measure(b, client) // warm-up
	var alone, flooded []time.Duration
	var seconds float64 // of flooding
	for b.Loop() {
		alone = append(alone, measure(b, client))
		start := time.Now()
		f.during(func() { flooded = append(flooded, measure(b, client)) })
		seconds += time.Since(start).Seconds()
		b.Logf("P95 alone %v, with flood %v", alone[len(alone)-1], flooded[len(flooded)-1])
	}
	verifyLock()
	without, with := percentile(alone, 50).Seconds(), percentile(flooded, 50).Seconds()
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(1000*without, "p95-alone-ms")
	b.ReportMetric(1000*with, "p95-flooded-ms")
	b.ReportMetric(with/without, "p95-ratio")
	b.ReportMetric(float64(f.offered.Load())/seconds, "flood-sent/s")
	b.ReportMetric(float64(f.granted.Load())/seconds, "flood-granted/s")
}
