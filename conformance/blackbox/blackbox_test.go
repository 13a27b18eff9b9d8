package blackbox

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/check"
	"github.com/holdfast-dev/holdfast/conformance/model"
)

// testHistory builds a history. The from and to arguments are call and return times in seconds.
type testHistory struct{ check.History }

func (h *testHistory) attempt(from, to int, status check.Status, c model.Command, r model.Result) {
	h.Attempts = append(h.Attempts, check.Attempt{
		Client: "c", Call: time.Duration(from) * time.Second, Return: time.Duration(to) * time.Second,
		Command: c, Status: status, Time: model.Millis(from) * 1000, Result: r,
	})
}

func acquireCommand(session, request uint64, mode model.Mode, wait model.Millis) model.Command {
	return model.Command{Kind: "Acquire", Session: session, Request: request, Wait: wait,
		Claims: []model.Claim{{Name: "a", Mode: mode}}}
}

func granted(grant, token int64, depth uint32) model.Result {
	return model.Result{Outcome: "GRANTED", Grant: model.GrantInfo{ID: grant, Token: token, Depth: depth}}
}

func (h *testHistory) acquire(from, to int, session, request uint64, mode model.Mode, r model.Result) {
	h.attempt(from, to, check.Completed, acquireCommand(session, request, mode, 60_000), r)
}

func (h *testHistory) release(from, to int, session, request uint64, grant int64, depth uint32) {
	h.attempt(from, to, check.Completed, model.Command{Kind: "Release", Session: session, Request: request, Grant: grant},
		model.Result{Outcome: "DONE", Grant: model.GrantInfo{ID: grant, Depth: depth}})
}

// renew adds a session renewal whose deadline is ttl seconds after the call.
func (h *testHistory) renew(from, to int, session uint64, ttl int) {
	h.attempt(from, to, check.Completed, model.Command{Kind: "RenewSession", Session: session},
		model.Result{Outcome: "DONE", SessionDeadline: model.Millis(from+ttl) * 1000})
}

func (h *testHistory) expired(from, to int, session uint64) {
	h.attempt(from, to, check.Completed, model.Command{Kind: "RenewSession", Session: session},
		model.Result{Outcome: "REJECTED", Rejection: "SESSION_EXPIRED"})
}

var (
	queued   = model.Result{Outcome: "QUEUED", Position: 1}
	held     = model.Result{Outcome: "HELD"}
	timedOut = model.Result{Outcome: "WAIT_LIMIT_REACHED"}
)

func TestCheckAcceptsLinearizableHistories(t *testing.T) {
	for name, build := range map[string]func(h *testHistory){
		"handoff": func(h *testHistory) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(2, 3, 2, 1, model.X, queued)
			h.release(4, 5, 1, 2, 1, 0)
			h.acquire(5, 6, 2, 1, model.X, granted(2, 2, 1))
		},
		"concurrent readers": func(h *testHistory) {
			h.acquire(1, 2, 1, 1, model.S, granted(1, 1, 1))
			h.acquire(2, 3, 2, 1, model.S, granted(2, 2, 1))
			h.attempt(3, 4, check.Completed, acquireCommand(3, 1, model.X, 0), held)
		},
		"re-entry": func(h *testHistory) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(2, 3, 1, 2, model.X, granted(1, 1, 2))
			h.release(3, 4, 1, 3, 1, 1)
			h.release(4, 5, 1, 4, 1, 0)
			h.acquire(5, 6, 2, 1, model.X, granted(2, 2, 1))
		},
		"lost response": func(h *testHistory) {
			h.attempt(1, 2, check.Unknown, acquireCommand(1, 1, model.X, 60_000), model.Result{})
			h.attempt(3, 4, check.NotDone, acquireCommand(1, 1, model.X, 60_000), model.Result{})
			h.acquire(5, 6, 1, 1, model.X, granted(1, 1, 1))
		},
		"request retried by a node": func(h *testHistory) {
			h.renew(1, 2, 1, 60)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			replay := granted(2, 2, 1)
			replay.First = 7
			h.acquire(3, 9, 2, 1, model.S, replay) // queued and granted before the node's retry
			h.acquire(4, 5, 3, 1, model.S, queued)
			h.release(6, 7, 1, 2, 1, 0)
			h.acquire(8, 9, 3, 1, model.S, granted(3, 3, 1))
		},
		"session expiry": func(h *testHistory) {
			h.renew(1, 2, 1, 3)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(2, 3, 2, 1, model.X, queued)
			h.acquire(8, 9, 2, 1, model.X, granted(2, 2, 1))
			h.expired(9, 10, 1)
		},
		"release retried after session expiry": func(h *testHistory) {
			h.renew(1, 2, 1, 60)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			release := model.Command{Kind: "Release", Session: 1, Request: 2, Grant: 1}
			h.attempt(3, 4, check.Unknown, release, model.Result{})
			h.acquire(5, 6, 2, 1, model.X, granted(2, 2, 1))
			h.attempt(70, 71, check.Completed, release, model.Result{Outcome: "REJECTED", Rejection: "SESSION_EXPIRED"})
		},
		"wait limit not observed before session expiry": func(h *testHistory) {
			h.renew(1, 2, 1, 60)
			h.renew(1, 2, 2, 60)
			h.renew(1, 2, 3, 60)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			limited := acquireCommand(2, 1, model.X, 5_000)
			h.attempt(3, 4, check.Completed, limited, queued)
			h.release(10, 11, 1, 2, 1, 0)
			h.acquire(12, 13, 3, 1, model.X, granted(2, 2, 1))
			h.attempt(70, 71, check.Completed, limited, model.Result{Outcome: "REJECTED", Rejection: "SESSION_EXPIRED"})
		},
		"acquire and release with unknown outcomes": func(h *testHistory) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.attempt(3, 4, check.Unknown, model.Command{Kind: "Release", Session: 1, Request: 2, Grant: 1}, model.Result{})
			h.attempt(3, 4, check.Unknown, acquireCommand(3, 1, model.X, 60_000), model.Result{})
			h.acquire(5, 6, 2, 1, model.X, granted(3, 3, 1))
			h.release(7, 8, 2, 2, 3, 0)
		},
		"wait limit": func(h *testHistory) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(3, 4, 2, 1, model.X, queued)
			h.acquire(62, 63, 2, 1, model.X, timedOut)
		},
		"request after session expiry": func(h *testHistory) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.expired(3, 4, 1)
			h.attempt(5, 6, check.Unknown, acquireCommand(1, 2, model.X, 0), model.Result{})
			h.acquire(7, 8, 2, 1, model.X, granted(2, 2, 1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			var h testHistory
			build(&h)
			if n, err := Check(h.History, t.TempDir()); err != nil || n < 3 {
				t.Errorf("%d operations: %v", n, err)
			}
		})
	}
}

// Each name starts with the property of the lock that the history violates.
func TestCheckRejectsNonLinearizableHistories(t *testing.T) {
	for name, build := range map[string]func(h *testHistory){
		"mutex: two holders": func(h *testHistory) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(3, 4, 2, 1, model.X, granted(2, 2, 1))
			h.renew(5, 6, 1, 60)
			h.release(7, 8, 1, 2, 1, 0)
		},
		"fifo: granted on arrival ahead of a waiter": func(h *testHistory) {
			h.renew(1, 2, 1, 60)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(3, 9, 2, 1, model.S, granted(2, 2, 1))
			h.acquire(4, 5, 3, 1, model.S, queued)
			h.release(6, 7, 1, 2, 1, 0)
			h.acquire(8, 9, 3, 1, model.S, granted(3, 3, 1))
		},
		"mutex: HELD for a free lock": func(h *testHistory) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.release(3, 4, 1, 2, 1, 0)
			h.attempt(5, 6, check.Completed, acquireCommand(2, 1, model.X, 0), held)
		},
		"mutex: early session expiry": func(h *testHistory) {
			h.renew(1, 2, 1, 60)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(8, 9, 2, 1, model.X, granted(2, 2, 1))
			h.expired(70, 71, 1)
		},
		"mutex: retry gets HELD for a free lock": func(h *testHistory) {
			h.attempt(1, 2, check.Unknown, acquireCommand(1, 1, model.X, 0), model.Result{})
			h.attempt(3, 4, check.Completed, acquireCommand(1, 1, model.X, 0), held)
		},
		"reentrant: freed before the last release": func(h *testHistory) {
			h.renew(1, 2, 1, 60)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(2, 3, 1, 2, model.X, granted(1, 1, 2))
			h.release(3, 4, 1, 3, 1, 1)
			h.acquire(5, 6, 2, 1, model.X, granted(2, 2, 1))
		},
		"reentrant: token changes": func(h *testHistory) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(3, 4, 1, 2, model.X, granted(1, 2, 2))
		},
		"fenced: token decreases": func(h *testHistory) {
			h.acquire(1, 2, 1, 1, model.X, granted(7, 7, 1))
			h.release(3, 4, 1, 2, 7, 0)
			h.acquire(5, 6, 2, 1, model.X, granted(5, 5, 1))
		},
		"shared: reader overlaps a writer": func(h *testHistory) {
			h.renew(1, 2, 1, 60)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(3, 4, 2, 1, model.S, granted(2, 2, 1))
		},
		"fifo: reader passes a waiting writer": func(h *testHistory) {
			h.renew(1, 2, 1, 60)
			h.renew(1, 2, 2, 60)
			h.acquire(1, 2, 1, 1, model.S, granted(1, 1, 1))
			h.acquire(3, 4, 2, 1, model.X, queued)
			h.acquire(5, 6, 3, 1, model.S, granted(2, 2, 1))
		},
		"fifo: waiters granted out of order": func(h *testHistory) {
			for session := range uint64(3) {
				h.renew(1, 2, session+1, 60)
			}
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(3, 4, 2, 1, model.X, queued)
			h.acquire(5, 6, 3, 1, model.X, queued)
			h.release(7, 8, 1, 2, 1, 0)
			h.acquire(9, 10, 3, 1, model.X, granted(2, 2, 1))
			h.release(11, 12, 3, 2, 2, 0)
			h.acquire(13, 14, 2, 1, model.X, granted(3, 3, 1))
		},
		"fifo: waiter dropped early": func(h *testHistory) {
			h.renew(1, 2, 1, 60)
			h.renew(1, 2, 2, 60)
			h.renew(1, 2, 3, 60)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(3, 4, 2, 1, model.X, queued)
			h.release(10, 11, 1, 2, 1, 0)
			h.acquire(12, 13, 3, 1, model.X, granted(2, 2, 1))
			h.release(14, 15, 3, 2, 2, 0)
			h.expired(70, 71, 2)
		},
		"fifo: waiter dropped early but notified on time": func(h *testHistory) {
			h.renew(1, 2, 2, 600)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(3, 4, 2, 1, model.X, queued)
			h.release(10, 11, 1, 2, 1, 0)
			h.acquire(12, 13, 3, 1, model.X, granted(2, 2, 1))
			h.acquire(70, 71, 2, 1, model.X, timedOut)
		},
		"fifo: waiter skipped": func(h *testHistory) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(3, 4, 2, 1, model.X, queued)
			h.release(5, 6, 1, 2, 1, 0)
			h.renew(7, 8, 2, 60)
			h.acquire(9, 10, 3, 1, model.X, granted(2, 2, 1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			var h testHistory
			build(&h)
			dir := t.TempDir()
			_, err := Check(h.History, dir)
			if err == nil || !strings.Contains(err.Error(), "not linearizable") {
				t.Fatalf("got %v, want a linearizability error", err)
			}
			if html, err := os.ReadFile(dir + "/lock-a.html"); err != nil || len(html) == 0 {
				t.Errorf("missing visualization: %v", err)
			}
		})
	}
}

// These violations do not depend on ordering and are detected before the search.
func TestCheckRejectsInvalidResponses(t *testing.T) {
	for name, test := range map[string]struct {
		build func(h *testHistory)
		want  string
	}{
		"early session expiry": {func(h *testHistory) {
			h.renew(1, 2, 1, 60)
			h.expired(7, 8, 1)
			h.acquire(9, 10, 2, 1, model.X, granted(2, 2, 1))
		}, "was guaranteed until"},
		"early wait limit": {func(h *testHistory) {
			h.acquire(3, 4, 2, 1, model.X, queued)
			h.acquire(11, 12, 2, 1, model.X, timedOut)
		}, "should have waited"},
		"retry with a different token": {func(h *testHistory) {
			h.acquire(3, 4, 1, 1, model.X, granted(1, 2, 1))
		}, "two outcomes"},
		"retry with a different outcome": {func(h *testHistory) {
			h.acquire(70, 71, 1, 1, model.X, timedOut)
		}, "two outcomes"},
	} {
		t.Run(name, func(t *testing.T) {
			var h testHistory
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			test.build(&h)
			if _, err := Check(h.History, ""); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want an error containing %q", err, test.want)
			}
		})
	}
}

func TestCheckRejectsUnsupportedHistories(t *testing.T) {
	var h testHistory
	c := acquireCommand(1, 1, model.IX, 0)
	h.attempt(1, 2, check.Completed, c, granted(1, 1, 1))
	if _, err := Check(h.History, ""); err == nil || !strings.Contains(err.Error(), "unsupported") {
		t.Errorf("mode IX: got %v", err)
	}
	h = testHistory{}
	h.release(1, 2, 1, 1, 9, 0)
	if _, err := Check(h.History, ""); err == nil || !strings.Contains(err.Error(), "unknown grant") {
		t.Errorf("release of an unknown grant: got %v", err)
	}
}
