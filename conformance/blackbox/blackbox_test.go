package blackbox

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/check"
	"github.com/holdfast-dev/holdfast/conformance/model"
)

// story makes histories: what a session asked for from one second to another, and what it was told.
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

// renew is answered with a deadline so many seconds after its call.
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
		"one after the other": func(h *story) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(2, 3, 2, 1, model.X, queued)
			h.release(4, 5, 1, 2, 1, 0)
			h.acquire(5, 6, 2, 1, model.X, granted(2, 2, 1))
		},
		"readers together": func(h *story) {
			h.acquire(1, 2, 1, 1, model.S, granted(1, 1, 1))
			h.acquire(2, 3, 2, 1, model.S, granted(2, 2, 1))
			h.attempt(3, 4, check.Answered, want(3, 1, model.X, 0), held)
		},
		"again, deeper": func(h *story) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(2, 3, 1, 2, model.X, granted(1, 1, 2))
			h.release(3, 4, 1, 3, 1, 1)
			h.release(4, 5, 1, 4, 1, 0)
			h.acquire(5, 6, 2, 1, model.X, granted(2, 2, 1))
		},
		"a lost answer": func(h *story) {
			h.attempt(1, 2, check.Unknown, want(1, 1, model.X, 60_000), model.Result{})
			h.attempt(3, 4, check.NotDone, want(1, 1, model.X, 60_000), model.Result{})
			h.acquire(5, 6, 1, 1, model.X, granted(1, 1, 1))
		},
		"a request that a node has repeated": func(h *story) {
			h.renew(1, 2, 1, 60)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			replay := granted(2, 2, 1)
			replay.First = 7
			h.acquire(3, 9, 2, 1, model.S, replay) // it was queued, and granted with the next, before the node asked again
			h.acquire(4, 5, 3, 1, model.S, queued)
			h.release(6, 7, 1, 2, 1, 0)
			h.acquire(8, 9, 3, 1, model.S, granted(3, 3, 1))
		},
		"a session that ends": func(h *story) {
			h.renew(1, 2, 1, 3)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(2, 3, 2, 1, model.X, queued)
			h.acquire(8, 9, 2, 1, model.X, granted(2, 2, 1))
			h.expired(9, 10, 1)
		},
		"a release that only the end of the session answers": func(h *story) {
			h.renew(1, 2, 1, 60)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			release := model.Command{Kind: "Release", Session: 1, Request: 2, Grant: 1}
			h.attempt(3, 4, check.Unknown, release, model.Result{})
			h.acquire(5, 6, 2, 1, model.X, granted(2, 2, 1))
			h.attempt(70, 71, check.Answered, release, model.Result{Outcome: "REFUSED", Refusal: "SESSION_EXPIRED"})
		},
		"a wait limit of which only the end of the session tells": func(h *story) {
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
		"a request and a release of which nobody ever heard": func(h *story) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.attempt(3, 4, check.Unknown, model.Command{Kind: "Release", Session: 1, Request: 2, Grant: 1}, model.Result{})
			h.attempt(3, 4, check.Unknown, want(3, 1, model.X, 60_000), model.Result{})
			h.acquire(5, 6, 2, 1, model.X, granted(3, 3, 1))
			h.release(7, 8, 2, 2, 3, 0)
		},
		"a wait limit": func(h *story) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(3, 4, 2, 1, model.X, queued)
			h.acquire(62, 63, 2, 1, model.X, tooLate)
		},
		"a request that comes after the end of its session": func(h *story) {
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

// Each of the five that the lock is at the same time has a history that breaks it.
func TestWhatALockMustNotDo(t *testing.T) {
	for name, tell := range map[string]func(h *story){
		"mutex: two holders": func(h *story) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(3, 4, 2, 1, model.X, granted(2, 2, 1))
			h.renew(5, 6, 1, 60)
			h.release(7, 8, 1, 2, 1, 0)
		},
		"fair: granted as it came, and before one who waited": func(h *story) {
			h.renew(1, 2, 1, 60)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(3, 9, 2, 1, model.S, granted(2, 2, 1))
			h.acquire(4, 5, 3, 1, model.S, queued)
			h.release(6, 7, 1, 2, 1, 0)
			h.acquire(8, 9, 3, 1, model.S, granted(3, 3, 1))
		},
		"mutex: held, and nobody holds it": func(h *story) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.release(3, 4, 1, 2, 1, 0)
			h.attempt(5, 6, check.Answered, want(2, 1, model.X, 0), held)
		},
		"mutex: a session that ends early": func(h *story) {
			h.renew(1, 2, 1, 60)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(8, 9, 2, 1, model.X, granted(2, 2, 1))
			h.expired(70, 71, 1)
		},
		"mutex: a retry is told that it is held, and nobody holds it": func(h *story) {
			h.attempt(1, 2, check.Unknown, want(1, 1, model.X, 0), model.Result{})
			h.attempt(3, 4, check.Answered, want(1, 1, model.X, 0), held)
		},
		"reentrant: free too soon": func(h *story) {
			h.renew(1, 2, 1, 60)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(2, 3, 1, 2, model.X, granted(1, 1, 2))
			h.release(3, 4, 1, 3, 1, 1)
			h.acquire(5, 6, 2, 1, model.X, granted(2, 2, 1))
		},
		"reentrant: another token": func(h *story) {
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(3, 4, 1, 2, model.X, granted(1, 2, 2))
		},
		"fenced: a token that falls": func(h *story) {
			h.acquire(1, 2, 1, 1, model.X, granted(7, 7, 1))
			h.release(3, 4, 1, 2, 7, 0)
			h.acquire(5, 6, 2, 1, model.X, granted(5, 5, 1))
		},
		"shared: a reader beside a writer": func(h *story) {
			h.renew(1, 2, 1, 60)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(3, 4, 2, 1, model.S, granted(2, 2, 1))
		},
		"fifo: a reader that passes a waiting writer": func(h *story) {
			h.renew(1, 2, 1, 60)
			h.renew(1, 2, 2, 60)
			h.acquire(1, 2, 1, 1, model.S, granted(1, 1, 1))
			h.acquire(3, 4, 2, 1, model.X, queued)
			h.acquire(5, 6, 3, 1, model.S, granted(2, 2, 1))
		},
		"fifo: the second before the first": func(h *story) {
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
		"fifo: a wait limit before its time": func(h *story) {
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
		"fifo: a wait limit before its time, which is told in time": func(h *story) {
			h.renew(1, 2, 2, 600)
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			h.acquire(3, 4, 2, 1, model.X, queued)
			h.release(10, 11, 1, 2, 1, 0)
			h.acquire(12, 13, 3, 1, model.X, granted(2, 2, 1))
			h.acquire(70, 71, 2, 1, model.X, tooLate)
		},
		"fifo: a grant that is lost": func(h *story) {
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
			if err == nil || !strings.Contains(err.Error(), "fits no order") {
				t.Fatalf("got %v", err)
			}
			if picture, err := os.ReadFile(dir + "/lock-a.html"); err != nil || len(picture) == 0 {
				t.Errorf("no picture: %v", err)
			}
		})
	}
}

// Some answers are wrong in whatever order.
func TestWhatNoOrderExcuses(t *testing.T) {
	for name, test := range map[string]struct {
		tell func(h *story)
		want string
	}{
		"a session that ends early": {func(h *story) {
			h.renew(1, 2, 1, 60)
			h.expired(7, 8, 1)
			h.acquire(9, 10, 2, 1, model.X, granted(2, 2, 1))
		}, "was to be relied on"},
		"a wait limit before its time": {func(h *story) {
			h.acquire(3, 4, 2, 1, model.X, queued)
			h.acquire(11, 12, 2, 1, model.X, tooLate)
		}, "was to wait"},
		"a retry with another token": {func(h *story) {
			h.acquire(3, 4, 1, 1, model.X, granted(1, 2, 1))
		}, "two outcomes"},
		"a retry with another outcome": {func(h *story) {
			h.acquire(70, 71, 1, 1, model.X, tooLate)
		}, "two outcomes"},
	} {
		t.Run(name, func(t *testing.T) {
			var h story
			h.acquire(1, 2, 1, 1, model.X, granted(1, 1, 1))
			test.tell(&h)
			if _, err := Check(h.History, ""); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestWhatCannotBeJudgedIsRefused(t *testing.T) {
	var h story
	c := want(1, 1, model.IX, 0)
	h.attempt(1, 2, check.Answered, c, granted(1, 1, 1))
	if _, err := Check(h.History, ""); err == nil || !strings.Contains(err.Error(), "is not one") {
		t.Errorf("a mode that it does not know: %v", err)
	}
	h = story{}
	h.release(1, 2, 1, 1, 9, 0)
	if _, err := Check(h.History, ""); err == nil || !strings.Contains(err.Error(), "nobody was told") {
		t.Errorf("a grant from nowhere: %v", err)
	}
}
