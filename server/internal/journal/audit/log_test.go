package audit

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
)

// HF-17.3: a crash can cut the last batch anywhere, and a power loss can also leave holes in it.
func TestReplayAfterTornWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := twoBatches(t, "n1")
		path := n.files()[0]
		lines := readLines(t, path)
		synced, last := strings.Join(lines[:6], ""), strings.Join(lines[6:11], "")
		forged := rechain(append(slices.Clone(lines[:6]), lines[1]), nil)[6]
		tails := []string{last, last[:len(last)-1], lines[6], lines[6] + lines[7], forged}
		for cut := 0; cut < len(last); cut += 149 {
			tails = append(tails, last[:cut], strings.Repeat("\x00", cut)+last[cut:])
		}
		for _, tail := range tails {
			writeLines(t, path, synced, tail)
			n.run(func(l *Log) {
				appendEntries(l, 1, 5)
				wantEntries(t, l, 5)
				reported := len(list(t, l, Query{Category: activity.Locks, Action: "audit.recover"})) == 1
				if torn := tail != "" && tail != last; reported != torn {
					t.Errorf("tail %q: reported as torn = %v", tail, reported)
				}
			})
			wantIntact(t, verify(t, nil, n))
		}
	})
}

// HF-17.4
func TestOpenRefusesForeignOrModifiedFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for want, change := range map[string]func(*node, []string){
			":10: hash mismatch":     func(_ *node, l []string) { l[9] = strings.Replace(l[9], "done", "held", 1) },
			"log of node n1":         func(n *node, _ []string) { n.NodeID = "n2" },
			"not signed with this n": func(_ *node, l []string) { rechain(l, resign(newNode(t, "other").Key)) },
		} {
			n, _ := twoBatches(t, "n1")
			lines := readLines(t, n.files()[0])
			change(n, lines)
			writeLines(t, n.files()[0], lines...)
			var damaged *DamagedError
			if _, err := Open(n.Config); !errors.As(err, &damaged) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want a DamagedError with %q", err, want)
			}
			if !slices.Equal(readLines(t, n.files()[0]), lines) {
				t.Errorf("%s: Open changed the file", want)
			}
		}
	})
}

// HF-17.3
func TestRecordsAreSyncedWithinASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "n1")
		n.run(func(l *Log) {
			appendEntries(l, 1, 1)
			time.Sleep(time.Second)
			synctest.Wait()
			if lines := readLines(t, n.files()[0]); len(lines) != 4 || n.unsynced.Load() {
				t.Errorf("got %d lines (unsynced: %v), want 4 synced lines", len(lines), n.unsynced.Load())
			}
		})
	})
}

// HF-17.6
func TestWritingResumesAfterDiskError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "n1")
		n.bufferBytes = 8 << 10
		n.run(func(l *Log) {
			for i, fault := range []*atomic.Bool{&n.full, &n.syncFails} {
				fault.Store(true)
				for j := range 10 {
					appendEntries(l, 1, uint64(10*i+j+1))
					if l.Sync() == nil {
						t.Fatal("Sync succeeded on a failing disk")
					}
					for k := range 100 { // these must not fill the buffer
						l.Deny(Denial{Reason: fmt.Sprint(k)})
					}
				}
				fault.Store(false)
				check(t, l.Sync())
			}
			wantEntries(t, l, 20)
			if got := totalCount(list(t, l, Query{Category: activity.Denials})); got != 2000 {
				t.Errorf("got %d denials, want 2000", got)
			}
		})
		wantIntact(t, verify(t, nil, n))
	})
}

// HF-17.6
func TestFullBufferStopsTheNodeWithoutLoss(t *testing.T) {
	for cause, fault := range map[error]func(*node){
		syscall.ENOSPC: func(n *node) { n.full.Store(true) },
		errStalled:     func(n *node) { n.stall.Store(int64(time.Minute)) },
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, "n1")
			n.bufferBytes = 4 << 10
			var fatal []error
			n.OnFatal = func(err error) { fatal = append(fatal, err) }
			l, err := Open(n.Config)
			check(t, err)
			fault(n)
			appendEntries(l, 1, 50)
			n.full.Store(false)
			n.stall.Store(0)
			time.Sleep(2 * time.Minute)
			appendEntries(l, 51, 60) // accepting these would leave a hole
			if l.Sync() == nil || l.Close() == nil {
				t.Error("the log reported success after dropping entries")
			}
			n.stall.Store(int64(time.Second)) // a slow disk only applies backpressure
			n.run(func(l *Log) {
				appendEntries(l, 1, 60)
				wantEntries(t, l, 60)
			})
			if len(fatal) != 1 || !errors.Is(fatal[0], cause) {
				t.Errorf("got fatal errors %v, want one caused by %v", fatal, cause)
			}
			wantIntact(t, verify(t, nil, n))
		})
	}
}

func totalCount(records []activity.Record) (n uint64) {
	for _, r := range records {
		n += r.Count
	}
	return n
}

// HF-17.2
func TestDenialFloodIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		newNode(t, "n1").run(func(l *Log) {
			for i := range 5000 {
				l.Deny(Denial{Unauthenticated: true, Remote: fmt.Sprintf("192.0.2.1:%d", i), Reason: "no credential"})
				l.Deny(Denial{Unauthenticated: true, Remote: fmt.Sprintf("[2001:db8::%x]:1", i)})
			}
			for i := range 5000 {
				l.Deny(Denial{Principal: fmt.Sprint("token:", i)})
			}
			records := list(t, l, Query{Category: activity.Denials})
			if len(records) > 152 || totalCount(records) != 15000 {
				t.Errorf("got %d records for %d denials, want at most 152 for 15000", len(records), totalCount(records))
			}
			if r := records[0]; r.Remote != "192.0.2.1" || r.Count != 5000 || r.Result != "unauthenticated" {
				t.Errorf("first record = %+v, want 5000 unauthenticated requests from 192.0.2.1", r)
			}
			if len(list(t, l, Query{Category: activity.Denials, Principal: "token:0"})) != 1 {
				t.Error("the anonymous flood hid an authenticated principal")
			}
		})
	})
}

// HF-17.2
func TestDenialFloodLeavesDetailToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		newNode(t, "n1").run(func(l *Log) {
			for i := range 1000 {
				l.Deny(Denial{Principal: "token:web", Name: fmt.Sprint(i), Remote: fmt.Sprintf("[2001:db8::%x]:1", i)})
				l.Deny(Denial{Unauthenticated: true, Remote: fmt.Sprintf("[2001:db8::%x]:1", i)})
			}
			l.Deny(Denial{Principal: "token:billing", Name: "payroll"})
			if got := list(t, l, Query{Category: activity.Denials, Principal: "token:billing", Prefix: "payroll"}); len(got) != 1 {
				t.Errorf("got %v, want the denial with its name", got)
			}
		})
	})
}

// HF-17.7
func TestListFiltersWithBoundedWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "n1")
		n.MaxBytes = 4 << 20
		n.run(func(l *Log) {
			appendEntries(l, 1, 2200)
			wantEntries(t, l, 2200)
			for q, want := range map[Query]int{
				{Prefix: "jobs/1"}:                                               2,
				{Prefix: "jobs/1", Action: "lock.release"}:                       1,
				{Prefix: "jobs/1", Result: "granted"}:                            1,
				{Principal: "token:bill"}:                                        0,
				{Namespace: "other"}:                                             0,
				{Prefix: "jobs", Since: time.Unix(5, 0), Until: time.Unix(8, 0)}: 6,
			} {
				q.Category = activity.Locks
				if got := len(list(t, l, q)); got != want {
					t.Errorf("%+v: got %d records, want %d", q, got, want)
				}
			}
			page, err := l.List(Query{Category: activity.Locks, Prefix: "jobs/1", Limit: 1})
			if err != nil || len(page.Lines) > 0 || page.NextToken == "" {
				t.Errorf("got %v, %v; want an empty page with a token", page, err)
			}
			if _, err := l.List(Query{Limit: 1, PageToken: page.NextToken}); !errors.Is(err, ErrPageToken) {
				t.Errorf("token of another category: got %v, want ErrPageToken", err)
			}
		})
	})
}

// BenchmarkAppend measures one record, including hashing, writing and syncing it.
func BenchmarkAppend(b *testing.B) {
	n := newNode(b, "n1")
	n.openFile = nil
	records := slices.Repeat(entry(1), 50)
	n.run(func(l *Log) {
		b.ReportAllocs()
		b.ResetTimer()
		for i := 0; i < b.N; i += len(records) {
			l.Append(uint64(i+1), records)
		}
	})
}
