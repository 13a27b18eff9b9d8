package audit

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

const longStep = 400 * 24 * time.Hour

// HF-17.5: a start after a long downtime is the same as one with a fast clock.
func TestRetentionCountsRunningTime(t *testing.T) {
	for _, hasLedger := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, "n1")
			n.MaxAge = time.Hour
			n.run(func(l *Log) {
				appendEntries(l, 1, 1)
				time.Sleep(40 * time.Minute)
			})
			if !hasLedger {
				check(t, os.RemoveAll(n.AgesDir))
			}
			time.Sleep(longStep)
			n.run(func(l *Log) {
				time.Sleep(19 * time.Minute)
				wantEntries(t, l, 1)
				time.Sleep(21 * time.Minute)
				wantEntries(t, l, 0)
			})
			wantIntact(t, verify(t, nil, n))
		})
	}
}

// HF-17.5: every bubble starts at the same date, so the second one has a clock that was set back.
func TestRecordsFromTheFutureExpire(t *testing.T) {
	n := newNode(t, "n1")
	n.MaxAge = time.Hour
	synctest.Test(t, func(*testing.T) {
		time.Sleep(longStep)
		n.run(func(l *Log) { appendEntries(l, 1, 1) })
	})
	synctest.Test(t, func(t *testing.T) {
		n.run(func(l *Log) {
			time.Sleep(59 * time.Minute)
			wantEntries(t, l, 1)
			time.Sleep(21 * time.Minute)
			wantEntries(t, l, 0)
		})
	})
}

// HF-17.7
func TestSlowClockHidesNoEarlierRecords(t *testing.T) {
	n := newNode(t, "n1")
	var written time.Time
	for i, date := range []time.Duration{longStep, 0, longStep + time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(date)
			n.run(func(l *Log) {
				if i == 0 {
					written = now()
					l.Append(1, []activity.Record{{Category: activity.Locks, Time: written, Index: 1, Ordinal: 1, Action: "lock.acquire"}})
				}
				if got := list(t, l, Query{Category: activity.Locks, Since: written}); len(got) != 1 {
					t.Errorf("start %d: got %v, want the record", i, got)
				}
			})
		})
	}
}

// HF-17.7
func TestSearchByTimeReportsClockSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for skew, want := range map[time.Duration]int{time.Second: 0, longStep: 1, -longStep: 2} {
			n, start := newNode(t, "n1"), now()
			for range 2 { // a replay adds nothing
				n.run(func(l *Log) {
					c := NewConsumer(l)
					for i, offset := range []time.Duration{0, skew, skew, 0, 0} {
						c.Applied(&journal.Entry{Appended: start.Add(offset), Effects: lockcmd.Effects{Index: uint64(i + 1)}})
					}
					check(t, l.Sync())
					q := Query{Category: activity.Locks, Principal: "token:billing"}
					if got := list(t, l, q); len(got) > 0 {
						t.Errorf("skew %v: got %v without a period, want nothing", skew, got)
					}
					q.Until = start
					if got := list(t, l, q); len(got) != want || want > 0 && got[0].Action != actionClock {
						t.Errorf("skew %v: got %v, want %d records of a clock step", skew, got, want)
					}
				})
			}
			wantIntact(t, verify(t, nil, n))
		}
	})
}
