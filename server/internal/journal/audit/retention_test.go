package audit

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
)

const testMaxBytes = 1 << 20

// traffic appends entries of one record to a small log.
type traffic struct {
	*node
	category activity.Category
	index    uint64
	// namespace is set in every record.
	namespace string
	// syncEvery, unless 0, ends a batch after that many records, so that the files do not depend on scheduling.
	syncEvery uint64
}

func runTraffic(t *testing.T, category activity.Category, test func(t *testing.T, s *traffic)) {
	synctest.Test(t, func(t *testing.T) {
		s := &traffic{node: newNode(t, "n1"), category: category}
		s.MaxBytes = testMaxBytes
		test(t, s)
		wantIntact(t, verify(t, nil, s.node))
	})
}

// send appends records with about size bytes each. A # in the principal is replaced by the Raft index.
func (s *traffic) send(l *Log, principal, action string, count, size int) {
	for range count {
		s.index++
		l.Append(s.index, []activity.Record{{
			Category: s.category, Time: now(), Index: s.index, Ordinal: 1, Action: action, Namespace: s.namespace,
			Principal: strings.ReplaceAll(principal, "#", fmt.Sprint(s.index)), Reason: strings.Repeat("x", max(size-200, 0)),
		}})
		if s.syncEvery > 0 && s.index%s.syncEvery == 0 {
			check(s.t, l.Sync())
		}
	}
	check(s.t, l.Sync())
	synctest.Wait() // an earlier wake-up can make the writer delete files after Sync has returned
}

// indexes returns the Raft indexes of a principal's records, oldest first.
func (s *traffic) indexes(l *Log, principal, action string) (indexes []uint64) {
	for _, r := range list(s.t, l, Query{Category: s.category, Principal: principal, Action: action}) {
		indexes = append(indexes, r.Index)
	}
	return indexes
}

func (s *traffic) wantBounded() {
	s.t.Helper()
	files, err := listFiles(s.Dir, s.category)
	check(s.t, err)
	var size int64
	for _, seq := range files {
		info, err := os.Stat(filePath(s.Dir, s.category, seq))
		check(s.t, err)
		size += info.Size()
	}
	if size > testMaxBytes*5/4 {
		s.t.Errorf("got %d bytes, want about %d", size, testMaxBytes)
	}
}

// HF-17.5
func TestFloodDoesNotDisplaceOtherPrincipals(t *testing.T) {
	for i, flood := range []struct {
		name, principal, action string
		size                    int
	}{
		{"small records", "token:web", "lock.acquire", 400},
		{"large records", "token:web", "lock.acquire", 100 << 10},
		{"unauthenticated", "", "request", 1000},
		{"many small principals", "oidc:corp:#", "lock.acquire", 1000},
		{"many large principals", "oidc:corp:#", "lock.acquire", 5000},
		{"release requests to the victim", "token:billing", actionNotify, 1000},
	} {
		t.Run(flood.name, func(t *testing.T) {
			runTraffic(t, activity.Categories[i%len(activity.Categories)], func(t *testing.T, s *traffic) {
				s.run(func(l *Log) {
					s.send(l, "token:billing", "lock.release", 100, 1000)
					s.send(l, "token:rare", "lock.release", 1, 200)
					s.send(l, "", "cluster.membership", 1, 200)
				})
				for range 6 { // the accounts survive restarts
					s.run(func(l *Log) { s.send(l, flood.principal, flood.action, testMaxBytes/2/flood.size, flood.size) })
					s.wantBounded()
				}
				s.run(func(l *Log) {
					got := append(s.indexes(l, "", "lock.release"), s.indexes(l, "", "cluster.membership")...)
					slices.Sort(got)
					if len(got) != 102 || len(slices.Compact(got)) != 102 {
						t.Errorf("got the entries %v, want each of the first 102 once", got)
					}
					if got := s.indexes(l, "", flood.action); slices.Max(got) != s.index {
						t.Errorf("got records of the flood up to entry %d, want %d", slices.Max(got), s.index)
					}
				})
			})
		})
	}
}

// HF-17.5: records that no principal caused are not one account for all tenants.
func TestFloodDoesNotDisplaceNoticesOrDeadlocksOfOthers(t *testing.T) {
	for _, c := range []struct{ name, action, victim, flooder string }{
		{"notices to one holder", actionNotify, "token:billing", "token:web"},
		{"notices to many holders", actionNotify, "oidc:staff:ann", "oidc:corp:#"},
		{"deadlocks", actionDeadlock, "", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			runTraffic(t, activity.Locks, func(t *testing.T, s *traffic) {
				s.run(func(l *Log) {
					s.namespace = "billing"
					s.send(l, c.victim, c.action, 50, 1000)
					s.namespace = "web"
					s.send(l, c.flooder, c.action, 2500, 1000)
					s.wantBounded()
					if got := slices.DeleteFunc(s.indexes(l, "", c.action), func(i uint64) bool { return i > 50 }); len(got) != 50 {
						t.Errorf("got the victim's entries %v, want all 50", got)
					}
				})
			})
		})
	}
}

// HF-17.5: a principal that has filled the log keeps its newest records, and can still add new ones,
// wherever the files end.
func TestBusyPrincipalKeepsItsShare(t *testing.T) {
	for _, syncEvery := range []uint64{0, 6, 25} {
		t.Run(fmt.Sprint("sync every ", syncEvery), func(t *testing.T) {
			runTraffic(t, activity.Locks, func(t *testing.T, s *traffic) {
				s.syncEvery = syncEvery
				s.run(func(l *Log) {
					s.send(l, "token:billing", "lock.acquire", 1500, 1000)
					var recent []uint64
					for range 40 {
						s.send(l, "token:billing", "lock.acquire", 3, 1000)
						recent = append(recent, s.index-2, s.index-1, s.index)
						s.send(l, "token:web", "lock.acquire", 130, 1000)
						s.wantBounded()
					}
					got := s.indexes(l, "token:billing", "")
					missing := slices.DeleteFunc(recent, func(i uint64) bool { return slices.Contains(got, i) })
					if len(got) < testMaxBytes/4/1000*95/100 || len(missing) > 0 {
						t.Errorf("got %d records without the recent entries %v, want a quarter of the log with all of them", len(got), missing)
					}
				})
			})
		})
	}
}

// HF-17.5: a file can have a new record of a principal before or after copies of its oldest ones.
func TestOldestRecordsOfAnAccountExpireFirst(t *testing.T) {
	runTraffic(t, activity.Locks, func(t *testing.T, s *traffic) {
		s.syncEvery = 10
		s.run(func(l *Log) {
			var sent []uint64
			for round := range 60 {
				for range 10 {
					s.send(l, "token:billing", "lock.acquire", 1, 1000)
					sent = append(sent, s.index)
					s.send(l, "token:web", "lock.acquire", 2, 5000)
				}
				s.wantBounded()
				if round%5 != 4 {
					continue
				}
				got := s.indexes(l, "token:billing", "")
				for _, index := range sent[max(len(sent)-200, 0):] { // its share is about 250 records
					if !slices.Contains(got, index) {
						t.Fatalf("round %d: entry %d is missing, but entry %d remains", round, index, slices.Min(got))
					}
				}
			}
		})
	})
}

// HF-17.5, HF-17.7
func TestCopiesAreListedLastAndExpire(t *testing.T) {
	runTraffic(t, activity.Locks, func(t *testing.T, s *traffic) {
		s.MaxAge = time.Hour
		s.run(func(l *Log) {
			s.send(l, "token:billing", "lock.acquire", 1, 200)
			time.Sleep(50 * time.Minute)
			s.send(l, "token:web", "lock.acquire", 1200, 1000)
			if got := s.indexes(l, "", "lock"); got[0] != 1 || got[1] == 2 || !slices.IsSorted(got) {
				t.Errorf("got the entries %v, want the first and then the newest, in order", got)
			}
			time.Sleep(11 * time.Minute)
			s.send(l, "token:web", "lock.acquire", 1200, 1000)
			if got := s.indexes(l, "token:billing", ""); len(got) > 0 {
				t.Errorf("got the entries %v, want none after max_age", got)
			}
		})
	})
}

// HF-17.4, HF-17.5: nodes make their copies at different times, and never sign a modified record.
func TestCopiesAreAuthentic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var nodes []*node
		for i := range int64(3) {
			s := &traffic{node: newNode(t, fmt.Sprint("n", i)), category: activity.Locks}
			s.MaxBytes = testMaxBytes >> i
			nodes = append(nodes, s.node)
			s.run(func(l *Log) {
				s.send(l, "token:billing", "lock.acquire", 2, 200)
				if i == 2 {
					lines := readLines(t, s.files()[0])
					writeLines(t, s.files()[0], rechain(editLine3(lines), nil)...)
				}
				s.send(l, "token:web", "lock.acquire", 1200, 1000)
				if forged, kept := s.indexes(l, "token:reports", ""), s.indexes(l, "token:billing", ""); len(forged) > 0 || i < 2 && len(kept) != 2 {
					t.Errorf("node %d: got the forged entries %v and the genuine ones %v", i, forged, kept)
				}
				if damage := s.indexes(l, "", actionDamage); (len(damage) == 1) != (i == 2) {
					t.Errorf("node %d: got %d records of damage", i, len(damage))
				}
			})
		}
		wantIntact(t, verify(t, nil, nodes...))
	})
}
