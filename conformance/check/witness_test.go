package check

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/model"
)

const second = time.Second

// story makes a true history: each command is an entry of its own, applied at the second of its place,
// by a caller who waited for half a second before and after.
func story(commands ...model.Command) History {
	h := History{Tuning: Standard}
	table := model.New(Standard)
	for i, c := range commands {
		at := time.Duration(i+1) * second
		b := model.Batch{Index: uint64(i + 1), Stamp: at.Milliseconds(), Commands: []model.Command{c}}
		fx := table.Apply(b)
		h.Log = append(h.Log, Entry{Batch: b, Applied: at, Effects: &fx})
		if c.Kind != "Bootstrap" {
			h.Attempts = append(h.Attempts, Attempt{Client: c.Principal, Call: at - second/4, Return: at + second/4,
				Command: c, Fate: Answered, Time: fx.Time, Result: fx.Results[0]})
		}
	}
	return h
}

func acquire(session, request uint64, wait model.Millis, name string) model.Command {
	return model.Command{Kind: "Acquire", Principal: "p", Session: session, Request: request, Wait: wait,
		Claims: []model.Claim{{Name: name, Mode: model.X}}}
}

func release(session, request uint64, grant int64) model.Command {
	return model.Command{Kind: "Release", Principal: "p", Session: session, Request: request, Grant: grant}
}

// usual is a history in which two sessions share a lock and one of them expires.
func usual() History {
	return story(
		model.Command{Kind: "Bootstrap", Name: "c"},
		model.Command{Kind: "OpenSession", Principal: "p", Namespace: "default", TTL: 5000, Nonce: "1"},
		model.Command{Kind: "OpenSession", Principal: "p", Namespace: "default", TTL: 60000, Nonce: "2"},
		acquire(1, 1, 0, "a"),
		acquire(2, 1, 60000, "a"),
		release(1, 2, 1),
		acquire(2, 1, 60000, "a"), // finds its grant
		model.Command{Kind: "RenewSession", Principal: "p", Session: 2},
		model.Command{Kind: "RenewSession", Principal: "p", Session: 2},
		model.Command{Kind: "RenewSession", Principal: "p", Session: 2},
		model.Command{Kind: "RenewSession", Principal: "p", Session: 2},
		model.Command{Kind: "RenewSession", Principal: "p", Session: 2}, // at 12 s: session 1 has expired
	)
}

func TestWitnessAcceptsWhatIsTrue(t *testing.T) {
	h := usual()
	h.Reads = []Read{{Client: "r", Call: 5 * second, Return: 6 * second, Index: 5}}
	s, err := Witness(h)
	if err != nil {
		t.Fatal(err)
	}
	if s.Answered != 11 || s.Grants != 2 || s.Expired != 1 || s.Tokens != 2 || s.Reads != 1 {
		t.Errorf("%+v", s)
	}
}

// What a caller was not told is found in the log, or is not there at all: both are fine.
func TestWitnessResolvesWhatIsUnknown(t *testing.T) {
	h := usual()
	h.Attempts[4].Fate, h.Attempts[4].Result = Unknown, model.Result{}
	h.Attempts = append(h.Attempts, Attempt{Client: "p", Call: second, Return: 2 * second, Command: acquire(2, 9, 0, "b")})
	s, err := Witness(h)
	if err != nil || s.Unknown != 2 || s.Resolved != 1 {
		t.Errorf("%+v, %v", s, err)
	}
}

// overTheWire is the usual history as it looks from outside: results in outline, no replicas seen, outcomes
// of waits by events.
func overTheWire() History {
	h := usual()
	for i := range h.Attempts {
		a := &h.Attempts[i]
		a.Outline, a.Result = true, outline(a.Command.Kind, a.Result)
	}
	for i := range h.Log {
		h.Log[i].Effects = nil
	}
	told := h.Attempts[5].Result // of the retry that found the grant
	told.At, told.First, told.Session, told.SessionDeadline = model.Index{Entry: 6}, 0, 0, 0
	told.Grant.SessionAt = 65000 // session 2 was heard of last in entry 5
	h.Heard = []Heard{{Client: "p", Session: 2, Request: 1, Return: 7 * second, Result: told}}
	return h
}

// The answers of releases and renewals have no room for why a grant has ended since.
func TestRepeatedAnswersTellNoEndThatIsNotOnTheWire(t *testing.T) {
	for _, kind := range []string{"Release", "Renew"} {
		repeated := model.Result{Outcome: "DONE", First: 5, Ended: "REVOKED"}
		if o := outline(kind, repeated); o.First != 5 || o.Ended != "" {
			t.Errorf("%s: %+v", kind, o)
		}
	}
}

// Nor does an error say that it was told before.
func TestRepeatedRefusalsLookLikeNewOnes(t *testing.T) {
	if o := outline("Convert", model.Result{Outcome: "REFUSED", Refusal: "NOT_HOLDER", First: 5}); o.First != 0 {
		t.Errorf("%+v", o)
	}
}

func TestWitnessJudgesWhatIsSeenFromOutside(t *testing.T) {
	s, err := Witness(overTheWire())
	if err != nil || s.Heard != 1 {
		t.Fatalf("%+v, %v", s, err)
	}
	h := overTheWire()
	h.Attempts[2].Result.Grant.Depth++
	if _, err := Witness(h); err == nil || !strings.Contains(err.Error(), "Grant") {
		t.Errorf("another depth: %v", err)
	}
	h = overTheWire()
	h.Heard[0].Result.Grant.Token++
	if _, err := Witness(h); err == nil || !strings.Contains(err.Error(), "heard something else") {
		t.Errorf("an event with another token: %v", err)
	}
	h = overTheWire()
	h.Heard[0].Request = 99
	if _, err := Witness(h); err == nil || !strings.Contains(err.Error(), "heard something else") {
		t.Errorf("an event of what never was: %v", err)
	}
}

// A node may repeat what may have been lost. What surely was not done must not stand in the log even so.
func TestWitnessLetsNodesRepeat(t *testing.T) {
	twice := func() History {
		h := usual()
		h.Log[11].Commands = append(h.Log[11].Commands, h.Log[5].Commands[0])
		h.Log[11].Effects = nil
		h.Repeats = true
		return h
	}
	if _, err := Witness(twice()); err != nil {
		t.Error(err)
	}
	h := twice()
	h.Attempts[4].Fate = NotDone
	if _, err := Witness(h); err == nil || !strings.Contains(err.Error(), "surely was not done") {
		t.Errorf("what was not done: %v", err)
	}
}

// Which of two unanswered attempts stands in the log is not known: the later one need not.
func TestWitnessDoesNotPlaceOneOfTwoUnansweredAttempts(t *testing.T) {
	h := usual()
	h.Attempts[4].Fate, h.Attempts[4].Result = Unknown, model.Result{}
	again := h.Attempts[4]
	again.Call, again.Return = 10*second, 11*second
	h.Attempts = append(h.Attempts, again)
	if _, err := Witness(h); err != nil {
		t.Error(err)
	}
}

func TestWitnessRefuses(t *testing.T) {
	for name, test := range map[string]struct {
		spoil func(h *History)
		want  string
	}{
		"an answer that is not the model's": {func(h *History) { h.Attempts[2].Result.Grant.Token++ }, "Grant"},
		"an answer at another T":            {func(h *History) { h.Attempts[2].Time++ }, "was told T"},
		"an answer to another command": {func(h *History) {
			h.Attempts[2].Command = acquire(1, 1, 0, "b")
		}, "belongs to another command"},
		"two answers from one place": {func(h *History) {
			h.Attempts = append(h.Attempts, h.Attempts[3])
		}, "two answers come from"},
		"an answer from nowhere": {func(h *History) {
			h.Attempts[3].Result.At.Entry = 99
		}, "the log has not got"},
		"an answer from an entry that was lost, in whose place a shorter one stands": {func(h *History) {
			lost := h.Attempts[10]
			lost.Command, lost.Result.At.Offset = acquire(2, 2, 0, "b"), 1
			h.Attempts = append(h.Attempts, lost)
		}, "the log has not got"},
		"something done of which was said that it was not, before it was asked for again": {func(h *History) {
			again := h.Attempts[4]
			again.Call, again.Return, again.Fate = 10*second, 11*second, Unknown
			h.Attempts[4].Fate = NotDone
			h.Attempts, h.Repeats = append(h.Attempts, again), true
		}, "surely was not done"},
		"an answer that came before its entry was applied": {func(h *History) {
			h.Attempts[3].Return = h.Log[4].Applied - 1
		}, "before any replica applied it"},
		"an order that contradicts real time": {func(h *History) {
			first := h.Attempts[1] // the answer to a later retry comes from the place of this one
			first.Fate, first.Result = Unknown, model.Result{}
			h.Attempts = append(h.Attempts, first)
			h.Attempts[1].Call, h.Attempts[1].Return = 10*second, 11*second
		}, "this had returned"},
		"a stale read": {func(h *History) {
			h.Reads = []Read{{Client: "r", Call: 6 * second, Return: 7 * second, Index: 4}}
		}, "this had returned"},
		"reads that go back": {func(h *History) {
			h.Reads = []Read{{Client: "r", Call: second, Return: 4 * second, Index: 12},
				{Client: "r", Call: 5 * second, Return: 6 * second, Index: 11}}
		}, "this had returned"},
		"something done of which was said that it was not": {func(h *History) {
			h.Attempts[4].Fate = NotDone
		}, "surely was not done"},
		"something that nobody has asked for": {func(h *History) {
			h.Attempts = slices.Delete(h.Attempts, 4, 5)
		}, "nobody has asked"},
		"something that stands there twice": {func(h *History) {
			h.Log[11].Commands = append(h.Log[11].Commands, h.Log[5].Commands[0])
			h.Log[11].Effects = nil
		}, "stands in the log 2 times"},
		"something that was applied before it was asked for": {func(h *History) {
			h.Attempts[4].Call = h.Log[5].Applied + 1
		}, "before anybody had asked"},
		"a replica that did something else": {func(h *History) {
			fx := *h.Log[3].Effects
			fx.Results = slices.Clone(fx.Results)
			fx.Results[0].Outcome = "HELD"
			h.Log[3].Effects = &fx
		}, "in a replica"},
		"a log out of order": {func(h *History) { h.Log[3].Index = 2 }, "comes after entry"},
		"a session that ended early": {func(h *History) {
			h.Log[10].Applied = 10*second - 1
			h.Attempts[4].Call += second / 2 // the release at 6 s promises 5 s more
			h.Attempts[4].Call = 6 * second
		}, "was to be relied on"},
	} {
		t.Run(name, func(t *testing.T) {
			h := usual()
			test.spoil(&h)
			_, err := Witness(h)
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v", err)
			}
		})
	}
}

// A clock that jumps ahead costs a lease up to 200 ms (HF-2.8), and nothing is promised of wild ones.
func TestWitnessKnowsWhatClocksMayDo(t *testing.T) {
	early := func(by time.Duration) History {
		h := usual()
		// Session 1 was renewed last by the release, called at 5.75 s, and ends in the entry after 11 s.
		h.Log[10].Applied = 5750*time.Millisecond + 4950*time.Millisecond - by
		return h
	}
	if _, err := Witness(early(0)); err != nil {
		t.Error(err)
	}
	h := early(150 * time.Millisecond)
	if _, err := Witness(h); err == nil {
		t.Error("150 ms early, and accepted")
	}
	h.Jumps = []time.Duration{7 * second}
	if _, err := Witness(h); err != nil {
		t.Error(err)
	}
	h = early(3 * second)
	h.WildClocks = true
	if _, err := Witness(h); err != nil {
		t.Error(err)
	}
}

// The rule for tokens does not lean on the model.
func TestTokensRise(t *testing.T) {
	event := func(kind string, token int64, depth uint32, converts int64) model.Event {
		return model.Event{Kind: kind, Converts: converts,
			Result: model.Result{Outcome: "GRANTED", Grant: model.GrantInfo{ID: token, Token: token, Depth: depth}}}
	}
	var seen tokens
	for _, e := range []model.Event{event("granted", 3, 1, 0), event("outcome", 7, 1, 0), event("granted", 3, 2, 0),
		event("converted", 7, 1, 0), event("grant ended", 3, 1, 0), event("converted", 8, 1, 0)} {
		if err := seen.saw(e); err != nil {
			t.Fatal(err)
		}
	}
	for what, e := range map[string]model.Event{
		"a new one that is less":                   event("converted", 5, 1, 0),
		"an old one for a new grant":               event("granted", 3, 1, 0),
		"the last one for a waiter":                event("outcome", 8, 1, 0),
		"an old one for a conversion after a wait": event("outcome", 3, 2, 3),
	} {
		if err := seen.saw(e); err == nil {
			t.Error(what, "is accepted")
		}
	}
}

// A waiter hears of its lease by an event, and counts it from an earlier answer (HF-2.9).
func TestLeaseOfAWaiterDoesNotEndEarly(t *testing.T) {
	leased := acquire(2, 1, 60000, "a")
	leased.Lease = 1500
	h := story(
		model.Command{Kind: "Bootstrap", Name: "c"},
		model.Command{Kind: "OpenSession", Principal: "p", Namespace: "default", TTL: 60000, Nonce: "1"},
		model.Command{Kind: "OpenSession", Principal: "p", Namespace: "default", TTL: 60000, Nonce: "2"},
		acquire(1, 1, 0, "a"),
		leased,
		release(1, 2, 1),
		model.Command{Kind: "RenewSession", Principal: "p", Session: 1},
		model.Command{Kind: "RenewSession", Principal: "p", Session: 1}, // at 8 s: the lease has ended
	)
	if s, err := Witness(h); err != nil || s.Expired != 1 {
		t.Fatalf("%+v, %v", s, err)
	}
	h.Log[7].Applied = 7*second + 1
	if _, err := Witness(h); err == nil || !strings.Contains(err.Error(), "was to be relied on") {
		t.Errorf("got %v", err)
	}
}
