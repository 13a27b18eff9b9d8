package history

import (
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

const eventsPerEntry = 128

// newLoad returns a function that records an entry, in which 64 sessions each acquire or release two of a
// million locks. One hold in each pair of entries is of the lock "hot".
func newLoad(b *testing.B) (n *node, appendEntry func()) {
	n = newNode(b, func(c *Config) { c.blockBytes, c.MaxBytes, c.spareSpace = 0, 512<<20, nil })
	claims := make([]lockcmd.Claim, 1<<20)
	for i, id := range rand.New(rand.NewPCG(1, 1)).Perm(len(claims)) {
		claims[i] = (lockcmd.Claim{Name: fmt.Sprint("orders/", id), Mode: lockcmd.X})
		if i%eventsPerEntry == 0 {
			claims[i].Name = "hot"
		}
	}
	effects := lockcmd.Effects{Index: 1, Time: 1000}
	for i := range eventsPerEntry {
		effects.Events = append(effects.Events, lockcmd.Event{
			Namespace: namespace, Principal: "token:billing", Session: lockcmd.SessionID(1<<60 + i/2), Owner: fmt.Sprint("o", i),
			SessionMetadata: fmt.Sprintf("host=worker-%d pid=%d program=billing", i/2, 1000+i/2),
		})
	}
	return n, func() {
		effects.Index++
		effects.Time++
		for i := range effects.Events {
			e, id := &effects.Events[i], int(effects.Index/2)*eventsPerEntry+i
			e.Grant.ID, e.Grant.Token, e.Grant.Claims = lockcmd.GrantID(id), lockcmd.Token(id), claims[id%len(claims):][:1]
			e.Kind = lockcmd.EventGranted
			if effects.Index%2 == 1 {
				e.Kind, e.Ended, e.Held = lockcmd.EventGrantEnded, lockcmd.Released, 1
			}
		}
		n.Applied(&journal.Entry{Appended: n.epoch.Add(time.Duration(effects.Time) * time.Millisecond), Effects: effects})
		if effects.Index%64 == 0 {
			n.writeQueue() // nothing may be dropped
		}
	}
}

func cpuTime(b *testing.B) float64 {
	var usage syscall.Rusage
	check(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Utime.Nano() + usage.Stime.Nano())
}

// BenchmarkAppend includes compression and writing.
func BenchmarkAppend(b *testing.B) {
	n, appendEntry := newLoad(b)
	b.ReportAllocs()
	start := cpuTime(b)
	for b.Loop() {
		appendEntry()
	}
	n.flush()
	b.ReportMetric((cpuTime(b)-start)/float64(b.N*eventsPerEntry), "cpu-ns/event")
	b.ReportMetric(float64(n.files.bytes)/float64(b.N*eventsPerEntry), "disk-B/event")
	if gaps := n.logView().gaps; len(gaps) > 0 {
		b.Fatalf("records were lost: %v", gaps)
	}
}

// BenchmarkSearch queries a history that has reached the default size limit.
func BenchmarkSearch(b *testing.B) {
	n, appendEntry := newLoad(b)
	for len(n.logView().gaps) == 0 {
		for range 10_000 {
			appendEntry()
		}
	}
	n.table.Apply(lockcmd.Batch{Index: uint64(n.at.Pos >> ordinalBits)})
	b.Logf("%d blocks", len(n.blocks))
	for name, q := range map[string]Query{
		"instant": n.instant("hot", 100), "latest": {Name: "hot"}, "subtree": {Name: "orders", Subtree: true}, "rare": {Name: "orders/7"},
	} {
		b.Run(name, func(b *testing.B) {
			start := cpuTime(b)
			for q.Limit = 100; b.Loop(); {
				if len(n.page(q).Intervals) == 0 {
					b.Fatal("found nothing")
				}
			}
			b.ReportMetric((cpuTime(b)-start)/1e6/float64(b.N), "cpu-ms/page")
		})
	}
}
