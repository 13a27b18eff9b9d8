package holdfast

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// BenchmarkPairs measures the client's cost of an uncontended acquire and release, against a stub
// server with a commit latency of 1ms. Compare cpu-ns/operation; ns/op is dominated by that
// latency.
func BenchmarkPairs(b *testing.B) { benchPairs(b, acquireRelease) }

// BenchmarkDo is BenchmarkPairs with Do, which also creates a context.
func BenchmarkDo(b *testing.B) {
	benchPairs(b, func(ctx context.Context, l *Lock) error {
		return l.Do(ctx, func(context.Context, *Handle) error { return nil })
	})
}

// BenchmarkHit measures an acquire and release of one cached lock, which all callers share. The stub server
// is asked for a new grant once a second.
func BenchmarkHit(b *testing.B) {
	do := func(ctx context.Context, l *Lock) error {
		return l.Do(ctx, func(context.Context, *Handle) error { return nil })
	}
	reenter := func(ctx context.Context, l *Lock) error {
		return l.Do(ctx, func(ctx context.Context, _ *Handle) error { return do(ctx, l) })
	}
	for _, bench := range []struct {
		name    string
		callers int
		pair    func(context.Context, *Lock) error
	}{{"Acquire", 1, acquireRelease}, {"Acquire", 64, acquireRelease}, {"Do", 1, do}, {"Do", 64, do}, {"Reenter", 1, reenter}} {
		b.Run(fmt.Sprintf("%s/callers=%d", bench.name, bench.callers), func(b *testing.B) {
			w := &benchService{cached: true}
			l := w.client(b).ReentrantLock("orders/42", WithCached())
			if err := bench.pair(b.Context(), l); err != nil {
				b.Fatal(err)
			}
			b.ReportAllocs()
			before := cpuTime()
			b.ResetTimer()
			runPairs(b, slices.Repeat([]*Lock{l}, bench.callers), bench.pair)
			b.ReportMetric(float64(cpuTime()-before)/float64(b.N), "cpu-ns/op")
			b.ReportMetric(float64(b.N)/float64(w.grants.Load()), "uses/grant")
		})
	}
}

// runPairs makes b.N pairs, with one caller for each lock.
func runPairs(b *testing.B, locks []*Lock, pair func(context.Context, *Lock) error) {
	var left atomic.Int64
	left.Store(int64(b.N))
	var wg sync.WaitGroup
	for _, l := range locks {
		wg.Go(func() {
			for left.Add(-1) >= 0 {
				if err := pair(b.Context(), l); err != nil {
					b.Error(err)
				}
			}
		})
	}
	wg.Wait()
	b.StopTimer()
}

func benchPairs(b *testing.B, pair func(context.Context, *Lock) error) {
	for _, callers := range []int{1, 16, 128, 512} {
		b.Run(fmt.Sprintf("callers=%d", callers), func(b *testing.B) {
			w := &benchService{commit: time.Millisecond}
			c := w.client(b)
			locks := make([]*Lock, callers)
			for i := range locks {
				locks[i] = c.Lock(fmt.Sprintf("orders/%04d", i))
			}
			if err := pair(b.Context(), locks[0]); err != nil {
				b.Fatal(err)
			}
			b.ReportAllocs()
			before, batches := cpuTime(), w.batches.Load()
			b.ResetTimer()
			runPairs(b, locks, pair)
			operations := 2 * float64(b.N)
			b.ReportMetric(float64(cpuTime()-before)/operations, "cpu-ns/operation")
			b.ReportMetric(operations/float64(w.batches.Load()-batches), "operations/batch")
		})
	}
}

// BenchmarkOneOwner measures an acquire and release inside a Run that already holds many locks.
func BenchmarkOneOwner(b *testing.B) {
	for _, held := range []int{1, 100, 30_000} {
		b.Run(fmt.Sprintf("held=%d", held), func(b *testing.B) {
			w := &benchService{}
			c := w.client(b)
			err := c.Run(b.Context(), func(ctx context.Context) error {
				for i := range held {
					if _, err := c.Lock(itemName(i)).Acquire(ctx); err != nil {
						return err
					}
				}
				for b.Loop() {
					if err := acquireRelease(ctx, c.Lock("item/other")); err != nil {
						return err
					}
				}
				return nil
			})
			if err != nil {
				b.Fatal(err)
			}
		})
	}
}

func acquireRelease(ctx context.Context, l *Lock) error {
	h, err := l.Acquire(ctx)
	if err != nil {
		return err
	}
	return h.Release(ctx)
}

// benchService is a stub server on which every operation succeeds. It works on raw protobuf bytes
// so that its own CPU time barely affects the measurement.
type benchService struct {
	commit  time.Duration
	cached  bool // it marks every grant
	batches atomic.Int64
	grants  atomic.Int64
	index   atomic.Uint64
}

// client returns a client that is closed when the benchmark ends.
func (w *benchService) client(b *testing.B) *Client {
	c, err := New(Endpoints("http://bench"), WithTransport(func() http.RoundTripper { return w }))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := c.Close(context.Background()); err != nil {
			b.Error(err)
		}
	})
	return c
}

func (w *benchService) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	method := r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:]
	stamp := &v1.Stamp{Index: w.index.Add(1), TimeMs: 1_000_000}
	deadlines := &v1.Deadlines{SessionMs: 1_000_000 + 86_400_000}
	cluster := &v1.ClusterRef{ClusterId: "bench", Epoch: 1}
	switch method {
	case "Execute":
		time.Sleep(w.commit)
		w.batches.Add(1)
		resp := w.execute(body, stamp, deadlines)
		resp, err = proto.MarshalOptions{}.MarshalAppend(resp,
			&v1.ExecuteResponse{Deadlines: deadlines, Cluster: cluster})
		return binaryResponse(r, "application/proto", resp), err
	case "OpenSession":
		return protoResponse(r, &v1.OpenSessionResponse{SessionId: 1, Stamp: stamp, Deadlines: deadlines,
			Cluster: cluster})
	case "CloseSession":
		return protoResponse(r, &v1.CloseSessionResponse{Stamp: stamp, Cluster: cluster})
	}
	<-r.Context().Done() // the event stream stays idle
	return nil, r.Context().Err()
}

// execute returns the encoded results for an encoded ExecuteRequest.
func (w *benchService) execute(batch []byte, stamp *v1.Stamp, deadlines *v1.Deadlines) []byte {
	at, _ := proto.Marshal(stamp)
	until, _ := proto.Marshal(deadlines)
	resp := make([]byte, 0, 128*len(batch)/16)
	for len(batch) > 0 {
		number, kind, n := protowire.ConsumeTag(batch)
		batch = batch[n:]
		if number != 3 {
			batch = batch[protowire.ConsumeFieldValue(number, kind, batch):]
			continue
		}
		operation, n := protowire.ConsumeBytes(batch)
		batch = batch[n:]
		if acquire, _, _ := protowire.ConsumeTag(operation); acquire == 1 {
			resp = w.granted(resp, operation, at, until)
		} else {
			resp = append(resp, 0x0a, byte(2+2+len(at)), 0x1a, byte(2+len(at)), 0x12, byte(len(at)))
			resp = append(resp, at...)
		}
	}
	return resp
}

// granted appends the encoded GRANTED result for an acquire of a single name.
func (w *benchService) granted(resp, operation, at, until []byte) []byte {
	_, _, n := protowire.ConsumeTag(operation)
	request, _ := protowire.ConsumeBytes(operation[n:])
	claim := request // name and mode come first, with the same field numbers as in Claim
	for rest := request; len(rest) > 0; {
		number, _, n := protowire.ConsumeField(rest)
		if number > 2 {
			claim = request[:len(request)-len(rest)]
			break
		}
		rest = rest[n:]
	}
	id := 1<<48 + uint64(w.grants.Add(1))
	var mark []byte
	if w.cached {
		mark = []byte{0x40, 1}
	}
	grant := 2*(1+protowire.SizeVarint(id)) + 2 + len(claim) + 2 + 2 + len(until) + len(mark)
	body := 2 + 2 + grant + 2 + len(at)
	resp = append(resp, 0x0a, byte(2+body), 0x12, byte(body),
		0x08, byte(v1.Outcome_OUTCOME_GRANTED), 0x1a, byte(grant), 0x08)
	resp = append(protowire.AppendVarint(resp, id), 0x10)
	resp = append(protowire.AppendVarint(resp, id), 0x1a, byte(len(claim)))
	resp = append(append(resp, claim...), 0x20, 1, 0x2a, byte(len(until)))
	resp = append(append(append(resp, until...), mark...), 0x52, byte(len(at)))
	return append(resp, at...)
}

func protoResponse(r *http.Request, m proto.Message) (*http.Response, error) {
	data, err := proto.Marshal(m)
	return binaryResponse(r, "application/proto", data), err
}

func binaryResponse(r *http.Request, contentType string, data []byte) *http.Response {
	return &http.Response{StatusCode: http.StatusOK, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: http.Header{"Content-Type": {contentType}}, ContentLength: int64(len(data)),
		Body: io.NopCloser(bytes.NewReader(data)), Request: r}
}
