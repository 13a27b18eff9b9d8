package spread

import (
	"log/slog"
	"maps"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// leader is a Spreader whose environment a test controls. It must run in a synctest bubble.
type leader struct {
	*Spreader
	delay     atomic.Int64
	followers []string
	batch     Batch             // a template
	at        map[uint64]string // the last assignment of each session
	moves     int
}

func withLeader(t *testing.T, test func(*testing.T, *leader)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := &leader{followers: []string{"a", "b"}, at: map[uint64]string{}}
		l.Spreader = New(Config{
			Delay:     func() time.Duration { return time.Duration(l.delay.Load()) },
			Followers: func() []string { return l.followers },
			Logger:    slog.New(slog.DiscardHandler),
		})
		test(t, l)
	})
}

// run sends ten batches a second from each session, while requests wait for delay.
func (l *leader) run(d time.Duration, sessions uint64, delay time.Duration) {
	l.delay.Store(int64(delay))
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(min(100*time.Millisecond, time.Until(end))) {
		for session := range sessions {
			l.batch.Session = session
			url := l.Assign(l.batch)
			if url != l.at[session] {
				l.moves++
			}
			l.at[session] = url
		}
	}
}

func (l *leader) count(url string) (n int) {
	for _, at := range l.at {
		if at == url {
			n++
		}
	}
	return n
}

// HF-10.14
func TestBusyLeaderMovesEachClientOnce(t *testing.T) {
	withLeader(t, func(t *testing.T, l *leader) {
		l.run(time.Minute, 256, busyDelay)
		if a, b := l.count("a"), l.count("b"); a+b != 256 || min(a, b) < 80 || l.moves != 256 {
			t.Errorf("followers have %d and %d clients after %d moves, want about 128 each after 256", a, b, l.moves)
		}
	})
}

// HF-10.14
func TestClientsStayUnlessSpreadingHelps(t *testing.T) {
	for name, load := range map[string]func(*leader){
		"short waits":   func(l *leader) { l.run(time.Minute, 256, busyDelay-1) },
		"few clients":   func(l *leader) { l.run(time.Minute, minSessions-1, time.Second) },
		"large batches": func(l *leader) { l.batch.Large = true; l.run(time.Minute, 256, time.Second) },
		"no followers":  func(l *leader) { l.followers = nil; l.run(time.Minute, 256, time.Second) },
		"overloaded followers": func(l *leader) {
			l.batch.FromOverloaded = true
			l.run(time.Minute, 256, time.Second)
		},
		"bursts": func(l *leader) {
			for range 30 {
				l.run(50*time.Millisecond, 256, time.Second)
				l.run(time.Second, 256, 0)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, func(t *testing.T, l *leader) {
				load(l)
				if l.moves > 0 {
					t.Errorf("%d clients have moved, want none", l.moves)
				}
			})
		})
	}
}

// HF-10.14: the relief that spreading brings does not undo it.
func TestShareSettles(t *testing.T) {
	withLeader(t, func(t *testing.T, l *leader) {
		run := func(seconds int) {
			for range seconds {
				l.run(time.Second, 256, time.Duration(max(l.count("")-64, 0))*100*time.Microsecond)
			}
		}
		run(60)
		settled := l.moves
		run(120)
		if left := l.count(""); left > 114 || l.moves != settled {
			t.Errorf("the leader has %d clients after %d further moves, want at most 114 and none", left, l.moves-settled)
		}
	})
}

// HF-10.14
func TestCrowdMovesGradually(t *testing.T) {
	withLeader(t, func(t *testing.T, l *leader) {
		l.run(4*window, 4000, time.Second)
		if l.moves < 2*maxMoves || l.moves > 4*maxMoves {
			t.Errorf("%d clients have moved in three steps, want about %d", l.moves, 3*maxMoves)
		}
	})
}

// HF-10.14
func TestClientsReturnGraduallyToCalmLeader(t *testing.T) {
	withLeader(t, func(t *testing.T, l *leader) {
		l.run(5*time.Second, 256, busyDelay)
		for _, step := range []struct {
			after    time.Duration
			min, max int
		}{{calmPeriod - window, 0, 0}, {25 * time.Second, 80, 176}, {30 * time.Second, 256, 256}} {
			l.run(step.after, 256, 0)
			if n := l.count(""); n < step.min || n > step.max {
				t.Errorf("after another %v, the leader has %d clients, want %d to %d", step.after, n, step.min, step.max)
			}
		}
	})
}

// HF-10.14
func TestClientsReturnSoonToQuietLeader(t *testing.T) {
	for name, sessions := range map[string]uint64{"idle": 0, "one client": 1} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, func(t *testing.T, l *leader) {
				l.run(5*time.Second, 256, busyDelay)
				l.run(quietPeriod, sessions, busyDelay)
				if url := l.Assign(Batch{}); url != "" {
					t.Errorf("the client is still sent to %q", url)
				}
			})
		})
	}
}

// HF-10.14
func TestOnlyClientsOfUnavailableFollowerMove(t *testing.T) {
	withLeader(t, func(t *testing.T, l *leader) {
		l.run(5*time.Second, 256, busyDelay)
		before := maps.Clone(l.at)
		l.followers = []string{"", "b"}
		l.run(window, 256, busyDelay)
		for session, was := range before {
			if now, want := l.at[session], map[string]string{"a": "", "b": "b"}[was]; now != want {
				t.Fatalf("session %d has moved from %q to %q, want %q", session, was, now, want)
			}
		}
	})
}

// HF-10.14: a client whose batches vary in size must not move back and forth.
func TestLargeBatchKeepsSessionAtLeader(t *testing.T) {
	withLeader(t, func(t *testing.T, l *leader) {
		l.run(5*time.Second, 256, busyDelay)
		l.Assign(Batch{Session: 7, Large: true})
		l.run(largePeriod, 256, busyDelay)
		if l.at[7] != "" || l.count("") != 1 {
			t.Errorf("the session is at %q and the leader has %d, want only that one there", l.at[7], l.count(""))
		}
		l.run(window, 256, busyDelay)
		if l.at[7] == "" {
			t.Error("the session is still at the leader")
		}
	})
}
