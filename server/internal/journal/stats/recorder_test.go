package stats

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

func granted(namespace, name string) lockcmd.Event {
	return lockcmd.Event{Kind: lockcmd.EventGranted, Namespace: namespace, Claims: claims(name)}
}

func timedOut(name string, waited lockcmd.Millis) lockcmd.Event {
	return lockcmd.Event{
		Kind: lockcmd.EventOutcome, Outcome: lockcmd.WaitLimitReached, Namespace: "default", Claims: claims(name), Waited: waited,
		Blocking: &lockcmd.Blocking{Name: name, Holder: lockcmd.GrantHolder{Claims: claims(name)}, Requests: 1, Time: waited},
	}
}

// HF-19.2: with one request per second, every count equals the length of its period.
func TestWindowsSlide(t *testing.T) {
	n := newNode()
	for i := range 5000 {
		n.emit(granted("default", "a"))
		n.elapsed += second
		if i%97 != 0 {
			continue
		}
		for w, step := range map[time.Duration]time.Duration{MinWindow: MinWindow, time.Minute: MinWindow, 15 * time.Minute: MinWindow, time.Hour: time.Minute} {
			r := n.report("a", window(w))
			if length := r.End.Sub(r.Start); length < min(w, n.elapsed) || length >= w+max(MinWindow, w/12) {
				t.Fatalf("window %s covers %s", w, length)
			}
			expect(t, "points", len(r.Series), int((r.End.Sub(r.Start)+step-1)/step))
			for _, p := range append(r.Series, Interval{r.Start, r.End, r.Total.Activity}) {
				expect(t, "requests", p.Counts[Requests], uint64(p.End.Sub(p.Start)/second))
			}
		}
	}
	n.elapsed += 2 * time.Hour // an idle cluster appends no entries
	expect(t, "idle", n.report("a", window(time.Hour)).Total.Activity, Activity{})
}

// HF-19.3.
func TestSnapshotAndClockStepTruncateThePeriod(t *testing.T) {
	n := scriptedNode()
	verify := func(what string, start time.Time, truncated bool, requests uint64) {
		t.Helper()
		r := n.report("")
		expect(t, what, []any{r.Start, r.Truncated, r.Total.Counts[Requests]}, []any{start, truncated, requests})
	}
	n.skew = -30 * second
	n.emit(granted("default", "a"))
	verify("small step", epoch, false, 12)
	n.skew = -time.Hour
	n.emit(granted("default", "a"))
	verify("large step", n.now(), true, 1)

	n.restoredAt(n.now())
	verify("snapshot", n.now(), true, 0)
	expect(t, "current holders", len(n.report("").LongestHolders), 2)
	replayed := n.now().Add(-time.Minute)
	n.Applied(&journal.Entry{Appended: replayed, Effects: lockcmd.Effects{Events: []lockcmd.Event{granted("default", "a")}}})
	verify("replay", replayed, true, 1)
	n.sleep(10 * time.Minute)
	expect(t, "truncated later", n.report("").Truncated, false)
}

// HF-19.4: whatever was turned away, merged or pruned, a figure that is marked exact is right.
func TestAccuracyIsTruthful(t *testing.T) {
	n, truth := newNode(), map[string]uint64{}
	random := rand.New(rand.NewPCG(1, 2))
	zipf := rand.NewZipf(random, 1.2, 1, 3000)
	var readers sync.WaitGroup
	for range 24 {
		for range random.IntN(5000) {
			name := fmt.Sprintf("p%d/%d/%d", random.IntN(3), zipf.Uint64(), random.IntN(2))
			e := granted("default", name)
			if random.IntN(10) == 0 {
				e.Kind = lockcmd.EventQueued
			}
			for n.emit(e); name != ""; name = lockcmd.ParentOf(name) {
				truth[name]++
			}
		}
		n.elapsed += 7 * second
		now := n.now()
		readers.Go(func() { n.period(now, time.Hour, "default") })
	}
	readers.Wait()
	for _, w := range []time.Duration{DefaultWindow, time.Hour} {
		p, seen := n.period(n.now(), w, "default"), map[Accuracy]int{}
		for name, want := range truth {
			for _, at := range []resolution{p.figures, p.series} {
				got := new(period).activity(epoch, at.buckets, "default/"+name)
				seen[got.Accuracy]++
				if got.Counts[Requests] > want || got.Accuracy == Exact && got.Counts[Requests] != want {
					t.Fatalf("%s has %+v, want %d requests", name, got, want)
				}
			}
		}
		expect(t, "kinds of accuracy", len(seen), 3)
	}
}

func TestHeavyHitterIsFoundAmongContendedNames(t *testing.T) {
	n := newNode()
	for round := range 3 {
		for i := range 5000 {
			n.emit(timedOut(fmt.Sprint("a/", round, "-", i), 5))
		}
		n.emit(timedOut("a/hot", 60_000))
		n.elapsed += MinWindow
	}
	r := n.report("")
	hot := r.MostContended[0]
	expect(t, "top lock", []any{hot.Name, hot.Wait.Total, hot.Accuracy, r.MostContendedExact}, []any{"a/hot", 3 * time.Minute, LowerBound, false})
	expect(t, "top blocker", r.WorstBlockers[0].BlockedTime, 180_000)
	expect(t, "accuracy once it is known", n.report("a/hot", window(2*MinWindow)).Total.Accuracy, Exact)
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// fill runs use over enough time to fill every bucket, and checks the memory that remains in use.
func fill(t *testing.T, total int, use func(n *node, i int)) *node {
	const early, late = 48, 96 // minutes, and then intervals of 10 seconds
	n, before := newNode(), liveHeap()
	for step := range early + late {
		n.elapsed = time.Duration(min(step, early))*time.Minute + time.Duration(max(0, step-early))*MinWindow
		for i := step; i < total; i += early + late {
			use(n, i)
		}
	}
	n.report("") // waits for the archive
	used := float64(liveHeap()-before) / (1 << 20)
	t.Logf("%.1f MiB", used)
	if used > 14 {
		t.Errorf("the statistics take %.1f MiB, want at most 14", used)
	}
	return n
}

// HF-19.4.
func TestMemoryIsBoundedWithAMillionNames(t *testing.T) {
	n := fill(t, 1_000_000, func(n *node, i int) {
		e := granted("default", "users/"+strconv.Itoa(i))
		n.emit(e, lockcmd.Event{Kind: lockcmd.EventGrantEnded, Namespace: "default", Claims: e.Claims, Held: int64(i)})
		if i > 999_900 {
			n.emit(granted("small", "jobs/nightly"))
		}
	})
	r := n.report("users", window(time.Hour))
	expect(t, "prefix", []any{r.Total.Counts[Acquisitions], r.Total.Accuracy, r.ChildrenExact}, []any{uint64(1_000_000), Exact, false})
	expect(t, "longest holder", r.LongestHolders[0].Name, "users/999999")
	expect(t, "one of the names", n.report("users/500000", window(time.Hour)).Total.Accuracy, Untracked)
	expect(t, "unused prefix", n.report("orders/1", window(time.Hour)).Total.Accuracy, Exact)
	small := n.report("jobs/nightly", in("small"), window(time.Hour)).Total
	expect(t, "small namespace", []any{small.Counts[Requests], small.Accuracy}, []any{uint64(99), Exact})
}

func TestMemoryIsBoundedWithHostileInput(t *testing.T) {
	long := strings.Repeat("é", 2040)
	fill(t, 250_000, func(n *node, i int) {
		if i > 15_000 && n.elapsed < 64*time.Minute-MinWindow { // only the open bucket has room for more
			return
		}
		id := strconv.Itoa(i)
		e := timedOut(id+long[:440]+strings.Repeat("/x", i%31/30*31), int64(i))
		e.Namespace, e.Owner, e.Metadata, e.SessionMetadata = "n"+id, id+long[:120], id+long, id+long
		e.Blocking.Holder.Metadata, e.Blocking.Holder.SessionMetadata = e.Metadata, e.SessionMetadata
		n.emit(e)
		e.Kind, e.Held = lockcmd.EventGrantEnded, int64(i)
		n.emit(e)
	})
}

// uncontended returns an entry that acquires and releases 4,096 locks.
func uncontended() *lockcmd.Effects {
	effects := &lockcmd.Effects{}
	for i := range 4096 {
		e := granted("default", fmt.Sprintf("bench/%d/%d", i%4, i))
		effects.Events = append(effects.Events, e,
			lockcmd.Event{Kind: lockcmd.EventGrantEnded, Namespace: "default", Claims: e.Claims, Held: int64(i % 50)})
	}
	return effects
}

func TestAppliedDoesNotAllocate(t *testing.T) {
	r, effects := NewRecorder(), uncontended()
	entry := &journal.Entry{Appended: epoch, Effects: *effects}
	expect(t, "allocations", testing.AllocsPerRun(10, func() { r.Applied(entry) }), 0)
}

// BenchmarkApplied includes the archiving, at 160,000 events per second.
func BenchmarkApplied(b *testing.B) {
	n, effects := newNode(), uncontended()
	for b.Loop() {
		n.elapsed += 50 * time.Millisecond
		entry := journal.Entry{ProposedLocally: true, Appended: n.now(), Effects: *effects}
		n.Applied(&entry)
		n.metrics.Applied(&entry)
	}
	b.ReportMetric(float64(b.Elapsed())/float64(b.N*len(effects.Events)), "ns/event")
}
