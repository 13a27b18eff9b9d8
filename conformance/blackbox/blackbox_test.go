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
type story struct{ check.History }

func (h *story) attempt(from, to int, fate check.Fate, c model.Command, r model.Result) {
	c.Principal = "p"
	h.Attempts = append(h.Attempts, check.Attempt{
		Client: "c", Call: time.Duration(from) * time.Second, Return: time.Duration(to) * time.Second,
		Command: c, Fate: fate, Time: model.Millis(from) * 1000, Result: r,
	})
}

func want(session, request uint64, mode model.Mode, wait model.Millis) model.Command {
	return model.Command{Kind: "Acquire", Session: session, Request: request, Wait: wait,
		Claims: []model.Claim{{Name: "a", Mode: mode}}}
}

func granted(grant, token int64, depth uint32) model.Result {
	return model.Result{Outcome: "GRANTED", Grant: model.GrantInfo{ID: grant, Token: token, Depth: depth}}
}

func (h *story) acquire(from, to int, session, request uint64, mode model.Mode, r model.Result) {
	h.attempt(from, to, check.Answered, want(session, request, mode, 60_000), r)
}

func (h *story) release(from, to int, session, request uint64, grant int64, left uint32) {
	h.attempt(from, to, check.Answered, model.Command{Kind: "Release", Session: session, Request: request, Grant: grant},
		model.Result{Outcome: "DONE", Grant: model.GrantInfo{ID: grant, Depth: left}})
}

// renew adds a session renewal whose deadline is ttl seconds after the call.
func (h *story) renew(from, to int, session uint64, ttl int) {
	h.attempt(from, to, check.Answered, model.Command{Kind: "RenewSession", Session: session},
		model.Result{Outcome: "DONE", SessionDeadline: model.Millis(from+ttl) * 1000})
}

func (h *story) expired(from, to int, session uint64) {
	h.attempt(from, to, check.Answered, model.Command{Kind: "RenewSession", Session: session},
		model.Result{Outcome: "REFUSED", Refusal: "SESSION_EXPIRED"})
}

var (
	queued  = model.Result{Outcome: "QUEUED", Position: 1}
	held    = model.Result{Outcome: "HELD"}
	tooLate = model.Result{Outcome: "WAIT_LIMIT_REACHED"}
)

func TestWhatALockMayDo(t *testing.T) {
	for name, tell := range map[string]func(h *story){
		"handoff": func(h *story) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(2, 3, 2, 1, model.X, queued)
			h.release(4, 5, 1, 2, 1, 0)
			h.acquire(5, 6, 2, 1, model.X, granted(2, 2, 1))
		},
		"concurrent readers": func(h *story) {
			h.acquire(1, 2, 1, 1, model.S, granted(1, 1, 1))
			h.acquire(2, 3, 2, 1, model.S, granted(2, 2, 1))
			h.attempt(3, 4, check.Answered, want(3, 1, model.X, 0), held)
		},
		"re-entry": func(h *story) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(2, 3, 1, 2, model.X, granted(1, 1, 2))
			h.release(3, 4, 1, 3, 1, 1)
			h.release(4, 5, 1, 4, 1, 0)
			h.acquire(5, 6, 2, 1, model.X, granted(2, 2, 1))
		},
		"lost response": func(h *story) {
			h.attempt(1, 2, check.Unknown, want(1, 1, model.X, 60_000), model.Result{})
			h.attempt(3, 4, check.NotDone, want(1, 1, model.X, 60_000), model.Result{})
			h.acquire(5, 6, 1, 1, model.X, granted(1, 1, 1))
		},
		"request retried by a node": func(h *story) {
			h.renew(1, 2, 1, 60)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			replay := granted(2, 2, 1)
			replay.First = 7
			h.acquire(3, 9, 2, 1, model.S, replay) // queued and granted before the node's retry
			h.acquire(4, 5, 3, 1, model.S, queued)
			h.release(6, 7, 1, 2, 1, 0)
			h.acquire(8, 9, 3, 1, model.S, granted(3, 3, 1))
		},
		"session expiry": func(h *story) {
			h.renew(1, 2, 1, 3)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(2, 3, 2, 1, model.X, queued)
			h.acquire(8, 9, 2, 1, model.X, granted(2, 2, 1))
			h.expired(9, 10, 1)
		},
		"release retried after session expiry": func(h *story) {
			h.renew(1, 2, 1, 60)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			release := model.Command{Kind: "Release", Session: 1, Request: 2, Grant: 1}
			h.attempt(3, 4, check.Unknown, release, model.Result{})
			h.acquire(5, 6, 2, 1, model.X, granted(2, 2, 1))
			h.attempt(70, 71, check.Answered, release, model.Result{Outcome: "REFUSED", Refusal: "SESSION_EXPIRED"})
		},
		"wait limit not observed before session expiry": func(h *story) {
			h.renew(1, 2, 1, 60)
			h.renew(1, 2, 2, 60)
			h.renew(1, 2, 3, 60)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			limited := want(2, 1, model.X, 5_000)
			h.attempt(3, 4, check.Answered, limited, queued)
			h.release(10, 11, 1, 2, 1, 0)
			h.acquire(12, 13, 3, 1, model.X, granted(2, 2, 1))
			h.attempt(70, 71, check.Answered, limited, model.Result{Outcome: "REFUSED", Refusal: "SESSION_EXPIRED"})
		},
		"acquire and release with unknown outcomes": func(h *story) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.attempt(3, 4, check.Unknown, model.Command{Kind: "Release", Session: 1, Request: 2, Grant: 1}, model.Result{})
			h.attempt(3, 4, check.Unknown, want(3, 1, model.X, 60_000), model.Result{})
			h.acquire(5, 6, 2, 1, model.X, granted(3, 3, 1))
			h.release(7, 8, 2, 2, 3, 0)
		},
		"wait limit": func(h *story) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(3, 4, 2, 1, model.X, queued)
			h.acquire(62, 63, 2, 1, model.X, tooLate)
		},
		"request after session expiry": func(h *story) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.expired(3, 4, 1)
			h.attempt(5, 6, check.Unknown, want(1, 2, model.X, 0), model.Result{})
			h.acquire(7, 8, 2, 1, model.X, granted(2, 2, 1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			var h story
			tell(&h)
			if n, err := Check(h.History, t.TempDir()); err != nil || n < 3 {
				t.Errorf("%d operations: %v", n, err)
			}
		})
	}
}

// Each name starts with the property of the lock that the history violates.
func TestWhatALockMustNotDo(t *testing.T) {
	for name, tell := range map[string]func(h *story){
		"mutex: two holders": func(h *story) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(3, 4, 2, 1, model.X, granted(2, 2, 1))
			h.renew(5, 6, 1, 60)
			h.release(7, 8, 1, 2, 1, 0)
		},
		"fifo: granted on arrival ahead of a waiter": func(h *story) {
			h.renew(1, 2, 1, 60)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(3, 9, 2, 1, model.S, granted(2, 2, 1))
			h.acquire(4, 5, 3, 1, model.S, queued)
			h.release(6, 7, 1, 2, 1, 0)
			h.acquire(8, 9, 3, 1, model.S, granted(3, 3, 1))
		},
		"mutex: HELD for a free lock": func(h *story) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.release(3, 4, 1, 2, 1, 0)
			h.attempt(5, 6, check.Answered, want(2, 1, model.X, 0), held)
		},
		"mutex: early session expiry": func(h *story) {
			h.renew(1, 2, 1, 60)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(8, 9, 2, 1, model.X, granted(2, 2, 1))
			h.expired(70, 71, 1)
		},
		"mutex: retry gets HELD for a free lock": func(h *story) {
			h.attempt(1, 2, check.Unknown, want(1, 1, model.X, 0), model.Result{})
			h.attempt(3, 4, check.Answered, want(1, 1, model.X, 0), held)
		},
		"reentrant: freed before the last release": func(h *story) {
			h.renew(1, 2, 1, 60)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(2, 3, 1, 2, model.X, granted(1, 1, 2))
			h.release(3, 4, 1, 3, 1, 1)
			h.acquire(5, 6, 2, 1, model.X, granted(2, 2, 1))
		},
		"reentrant: token changes": func(h *story) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(3, 4, 1, 2, model.X, granted(1, 2, 2))
		},
		"fenced: token decreases": func(h *story) {
			h.acquire(1, 2, 1, 1, model.X, granted(7, 7, 1))
			h.release(3, 4, 1, 2, 7, 0)
			h.acquire(5, 6, 2, 1, model.X, granted(5, 5, 1))
		},
		"shared: reader overlaps a writer": func(h *story) {
			h.renew(1, 2, 1, 60)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(3, 4, 2, 1, model.S, granted(2, 2, 1))
		},
		"fifo: reader passes a waiting writer": func(h *story) {
			h.renew(1, 2, 1, 60)
			h.renew(1, 2, 2, 60)
			h.acquire(1, 2, 1, 1, model.S, granted(1, 1, 1))
			h.acquire(3, 4, 2, 1, model.X, queued)
			h.acquire(5, 6, 3, 1, model.S, granted(2, 2, 1))
		},
		"fifo: waiters granted out of order": func(h *story) {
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
		"fifo: waiter dropped early": func(h *story) {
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
		"fifo: waiter dropped early but notified on time": func(h *story) {
			h.renew(1, 2, 2, 600)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(3, 4, 2, 1, model.X, queued)
			h.release(10, 11, 1, 2, 1, 0)
			h.acquire(12, 13, 3, 1, model.X, granted(2, 2, 1))
			h.acquire(70, 71, 2, 1, model.X, tooLate)
		},
		"fifo: waiter skipped": func(h *story) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(3, 4, 2, 1, model.X, queued)
			h.release(5, 6, 1, 2, 1, 0)
			h.renew(7, 8, 2, 60)
			h.acquire(9, 10, 3, 1, model.X, granted(2, 2, 1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			var h story
			tell(&h)
			dir := t.TempDir()
			_, err := Check(h.History, dir)
			if err == nil || !strings.Contains(err.Error(), "not linearizable") {
				t.Fatalf("got %v, want a linearizability error", err)
			}
			if picture, err := os.ReadFile(dir + "/lock-a.html"); err != nil || len(picture) == 0 {
				t.Errorf("missing visualization: %v", err)
			}
		})
	}
}

// These violations do not depend on ordering and are detected before the search.
func TestWhatNoOrderExcuses(t *testing.T) {
	for name, test := range map[string]struct {
		tell func(h *story)
		want string
	}{
		"early session expiry": {func(h *story) {
			h.renew(1, 2, 1, 60)
			h.expired(7, 8, 1)
			h.acquire(9, 10, 2, 1, model.X, granted(2, 2, 1))
		}, "was guaranteed until"},
		"early wait limit": {func(h *story) {
			h.acquire(3, 4, 2, 1, model.X, queued)
			h.acquire(11, 12, 2, 1, model.X, tooLate)
		}, "should have waited"},
		"retry with a different token": {func(h *story) {
			h.acquire(3, 4, 1, 1, model.X, granted(1, 2, 1))
		}, "two outcomes"},
		"retry with a different outcome": {func(h *story) {
			h.acquire(70, 71, 1, 1, model.X, tooLate)
		}, "two outcomes"},
	} {
		t.Run(name, func(t *testing.T) {
			var h story
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			test.tell(&h)
			if _, err := Check(h.History, ""); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want an error containing %q", err, test.want)
			}
		})
	}
}

func TestWhatCannotBeJudgedIsRefused(t *testing.T) {
	var h story
	c := want(1, 1, model.IX, 0)
	h.attempt(1, 2, check.Answered, c, granted(1, 1, 1))
	if _, err := Check(h.History, ""); err == nil || !strings.Contains(err.Error(), "unsupported") {
		t.Errorf("mode IX: got %v", err)
	}
	h = story{}
	h.release(1, 2, 1, 1, 9, 0)
	if _, err := Check(h.History, ""); err == nil || !strings.Contains(err.Error(), "unknown grant") {
		t.Errorf("release of an unknown grant: got %v", err)
	}
}
