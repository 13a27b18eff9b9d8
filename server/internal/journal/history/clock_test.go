package history

import (
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

const longStep = 400 * 24 * time.Hour

// HF-20.3: a start after a long downtime is the same as one with a fast clock.
func TestRetentionCountsRunningTime(t *testing.T) {
	for _, skew := range []time.Duration{0, longStep, -longStep} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, func(c *Config) { c.MaxAge = time.Hour })
			n.skew = skew
			n.cycle(n.session("a"), "x", 1)
			time.Sleep(40 * time.Minute)
			n.shutDown()
			time.Sleep(24 * time.Hour)
			n.restart(len(n.entries))
			for _, want := range []int{1, 0} {
				time.Sleep(15 * time.Minute)
				if got := len(n.all(Query{Name: "x"}).Intervals); got != want {
					t.Errorf("skew %v: got %d intervals, want %d", skew, got, want)
				}
			}
		})
	}
}

// HF-20.3
func TestFilesWithoutLedgerAreDatedFromLastRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.cycle(n.session("a"), "old", 1)
		n.flush()
		time.Sleep(47 * time.Hour)
		n.skew = 47 * time.Hour
		n.cycle(n.session("a"), "new", 1)
		n.shutDown()
		check(t, os.Remove(n.config.AgesFile))
		time.Sleep(longStep)
		n.restart(len(n.entries))
		for _, want := range []int{1, 0} {
			time.Sleep(40 * time.Minute)
			if old, recent := n.all(Query{Name: "old"}), n.all(Query{Name: "new"}); len(old.Intervals) != want || len(recent.Intervals) != 1 {
				t.Errorf("got %v and %v, want %d and 1 intervals", n.describe(old), n.describe(recent), want)
			}
		}
	})
}

// HF-20.4
func TestQueryByTimeIsRightOrReportsWrongClock(t *testing.T) {
	for seed := range uint64(40) {
		rng := rand.New(rand.NewPCG(seed, 0))
		skew := []time.Duration{longStep, -longStep, 10 * time.Minute, -10 * time.Minute}[seed%4]
		n := newNode(t)
		caller := n.session("a")
		type hold struct{ from, to int }
		holds, open := map[lockcmd.GrantID]hold{}, []lockcmd.GrantID(nil)
		start := 20 + rng.IntN(20)
		end := start + 1 + rng.IntN(20)
		const last = 90
		for second := len(n.entries) + 1; second <= last; second++ {
			n.skew = 0
			if second >= start && second < end {
				n.skew = skew
			}
			if len(open) > 0 && rng.IntN(2) == 0 {
				i := rng.IntN(len(open))
				n.release(caller, open[i])
				holds[open[i]] = hold{holds[open[i]].from, second}
				open = slices.Delete(open, i, i+1)
			} else {
				grant := n.acquire(caller, lockcmd.X, "x/"+time.Duration(second).String())
				holds[grant], open = hold{second, last + 1}, append(open, grant)
			}
		}
		for second := 3; second < last; second++ {
			q := n.instant("x", float64(second)+0.5)
			q.Subtree = true
			page := n.all(q)
			var got, want []lockcmd.GrantID
			misdated := second >= start-1 && second < end
			for _, in := range page.Intervals {
				got = append(got, in.Grant)
			}
			for grant, h := range holds {
				if h.from <= second && second < h.to {
					want = append(want, grant)
					misdated = misdated || h.from >= start && h.from < end || h.to >= start && h.to < end
				}
			}
			slices.Sort(got)
			slices.Sort(want)
			if len(page.Gaps) == 0 && (misdated || !slices.Equal(got, want)) {
				t.Fatalf("seed %d, second %d: got the complete answer %v, want %v or a gap", seed, second, n.describe(page), want)
			}
			if (second < start-1 || second >= end) && slices.ContainsFunc(want, func(g lockcmd.GrantID) bool { return !slices.Contains(got, g) }) {
				t.Fatalf("seed %d, second %d: got the grants %v, want at least %v", seed, second, got, want)
			}
		}
	}
}

// HF-20.4
func TestWrongClockAffectsOnlyItsOwnPeriod(t *testing.T) {
	for _, skew := range []time.Duration{longStep, -longStep} {
		n := newNode(t)
		a := n.session("a")
		for _, n.skew = range []time.Duration{0, skew, 0} {
			n.cycle(a, "x", 2)
		}
		n.want(n.instant("x", 3.5), "3-4 a holds [x:X] released")
		n.want(n.instant("x", 13.5), "13-14 a holds [x:X] released")
		if got := n.describe(n.all(n.instant("x", 7.5))); !slices.Contains(got, "6-11 clock") {
			t.Errorf("skew %v: got %v, want a gap from 6 to 11", skew, got)
		}
	}
}
