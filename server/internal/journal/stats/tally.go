package stats

import (
	"encoding/binary"
	"math"
	"math/bits"
	"time"

	"github.com/DataDog/sketches-go/ddsketch"
	"github.com/DataDog/sketches-go/ddsketch/mapping"
	"github.com/DataDog/sketches-go/ddsketch/store"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// relativeError bounds the error of a percentile (HF-19.4).
const relativeError = 0.02

var sketchMapping = must(mapping.NewCubicallyInterpolatedMapping(relativeError))

// tally accumulates the samples of one scope. The zero value is empty.
type tally struct {
	counts     [counterCount]uint64
	maxQueue   uint64
	wait, hold distribution
}

// distribution accumulates durations in milliseconds.
type distribution struct {
	total, max uint64
	sketch     *ddsketch.DDSketch // nil while empty
}

func (t *tally) add(s *sample) {
	for rest := uint16(s.counters); rest != 0; rest &= rest - 1 {
		t.counts[bits.TrailingZeros16(rest)]++
	}
	if s.counters.has(waitsEnded) {
		t.wait.add(s.wait)
	}
	if s.counters.has(holdsEnded) {
		t.hold.add(s.hold)
	}
}

func (d *distribution) add(ms lockcmd.Millis) {
	d.total, d.max = d.total+uint64(ms), max(d.max, uint64(ms))
	check(d.ensureSketch().Add(float64(ms)))
}

func (d *distribution) ensureSketch() *ddsketch.DDSketch {
	if d.sketch == nil {
		d.sketch = ddsketch.NewDDSketchFromStoreProvider(sketchMapping, store.DenseStoreConstructor)
	}
	return d.sketch
}

// notableWeight is the weight of a notable event, relative to a request or a millisecond of waiting.
const notableWeight = 100

// weight ranks the scopes that compete for memory. A scope weighs at least as much as any below it.
func (t *tally) weight() uint64 {
	notables := t.counts[Contended] + t.counts[Expirations] + t.counts[Revocations] + t.counts[Deadlocks]
	return t.counts[Requests] + t.wait.total + t.hold.total/1000 + notableWeight*notables
}

// encode returns a form that typically takes 40 bytes instead of a kilobyte.
func (t *tally) encode() string {
	b := make([]byte, 0, 128)
	for _, n := range t.counts {
		b = binary.AppendUvarint(b, n)
	}
	b = binary.AppendUvarint(b, t.maxQueue)
	for _, d := range []*distribution{&t.wait, &t.hold} {
		var sketch []byte
		if d.sketch != nil {
			d.sketch.Encode(&sketch, true)
		}
		for _, n := range []uint64{d.total, d.max, uint64(len(sketch))} {
			b = binary.AppendUvarint(b, n)
		}
		b = append(b, sketch...)
	}
	return string(b)
}

// merge adds a result of encode.
func (t *tally) merge(encoded string) {
	b := []byte(encoded)
	next := func() uint64 {
		n, size := binary.Uvarint(b)
		b = b[size:]
		return n
	}
	for i := range t.counts {
		t.counts[i] += next()
	}
	t.maxQueue = max(t.maxQueue, next())
	for _, d := range []*distribution{&t.wait, &t.hold} {
		d.total += next()
		d.max = max(d.max, next())
		if size := next(); size > 0 {
			check(d.ensureSketch().DecodeAndMergeWith(b[:size]))
			b = b[size:]
		}
	}
}

func (t *tally) activity(accuracy Accuracy) Activity {
	return Activity{
		Accuracy: accuracy, Counts: [CachedGrants + 1]uint64(t.counts[:]), MaxQueueLength: t.maxQueue,
		Wait: t.wait.summary(t.counts[waitsEnded]), Hold: t.hold.summary(t.counts[holdsEnded]),
	}
}

func (d *distribution) summary(count uint64) Durations {
	if count == 0 {
		return Durations{}
	}
	// The library rounds the rank down, which would make the p99 of two values the smaller one. This
	// uses the nearest-rank definition instead.
	percentile := func(p uint64) time.Duration {
		rank := (p*count + 99) / 100
		if rank == count {
			return duration(d.max)
		}
		ms := must(d.sketch.GetValueAtQuantile((float64(rank) - 0.5) / float64(count-1)))
		if ms < 0.5/relativeError-1 { // only one whole number is within the error
			ms = math.Round(ms)
		}
		return min(time.Duration(ms*1000)*time.Microsecond, duration(d.max))
	}
	return Durations{
		Count: count, Total: duration(d.total), P50: percentile(50), P90: percentile(90), P99: percentile(99), Max: duration(d.max),
	}
}

// duration converts milliseconds. It saturates at 292 years, which the holds of a million locks can exceed.
func duration[N uint64 | lockcmd.Millis](ms N) time.Duration {
	return time.Duration(min(ms, math.MaxInt64/1_000_000)) * time.Millisecond
}

// check handles the errors of the sketch libraries, which occur only for invalid parameters, negative
// counts and foreign encodings.
func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
