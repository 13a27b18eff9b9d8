package check

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/model"
)

const second = time.Second

// newHistory returns a valid history. The n-th command is applied in its own entry at n seconds;
// its call starts 250 ms earlier and returns 250 ms later.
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

// validHistory returns a history in which two sessions contend for a lock and one then expires.
func usual() History {
	return story(
		model.Command{Kind: "Bootstrap", Name: "c"},
		model.Command{Kind: "OpenSession", Principal: "p", Namespace: "default", TTL: 5000, Nonce: "1"},
		model.Command{Kind: "OpenSession", Principal: "p", Namespace: "default", TTL: 60000, Nonce: "2"},
		acquire(1, 1, 0, "a"),
		acquire(2, 1, 60000, "a"),
		release(1, 2, 1),
		acquire(2, 1, 60000, "a"), // a retry, which returns the grant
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
		t.Errorf("unexpected summary: %+v", s)
	}
}

// An attempt with an unknown outcome may or may not appear in the log.
func TestWitnessResolvesWhatIsUnknown(t *testing.T) {
	h := usual()
	h.Attempts[4].Fate, h.Attempts[4].Result = Unknown, model.Result{}
	h.Attempts = append(h.Attempts, Attempt{Client: "p", Call: second, Return: 2 * second, Command: acquire(2, 9, 0, "b")})
	s, err := Witness(h)
	if err != nil || s.Unknown != 2 || s.Resolved != 1 {
		t.Errorf("Verify() = %+v, %v; want 2 unknown attempts, 1 resolved", s, err)
	}
}

// wireHistory returns validHistory as an API client records it: with wire fields only, with outcome
// events, and without the effects on replicas.
func overTheWire() History {
	h := usual()
	for i := range h.Attempts {
		a := &h.Attempts[i]
		a.Outline, a.Result = true, outline(a.Command.Kind, a.Result)
	}
	for i := range h.Log {
		h.Log[i].Effects = nil
	}
	told := h.Attempts[5].Result // the retry that returned the grant
	told.At, told.First, told.Session, told.SessionDeadline = model.Index{Entry: 6}, 0, 0, 0
	told.Grant.SessionAt = 65000 // session 2 was last renewed in entry 5
	h.Heard = []Heard{{Client: "p", Session: 2, Request: 1, Return: 7 * second, Result: told}}
	return h
}

// Release and Renew responses have no field for the end reason of the grant.
func TestRepeatedAnswersTellNoEndThatIsNotOnTheWire(t *testing.T) {
	for _, kind := range []string{"Release", "Renew"} {
		repeated := model.Result{Outcome: "DONE", First: 5, Ended: "REVOKED"}
		if o := outline(kind, repeated); o.First != 5 || o.Ended != "" {
			t.Errorf("%s: %+v", kind, o)
		}
	}
}

func TestRepeatedRefusalsLookLikeNewOnes(t *testing.T) {
	if o := outline("Convert", model.Result{Outcome: "REFUSED", Refusal: "NOT_HOLDER", First: 5}); o.First != 0 {
		t.Errorf("wireFields() = %+v, want First = 0", o)
	}
}

func TestWitnessJudgesWhatIsSeenFromOutside(t *testing.T) {
	s, err := Witness(overTheWire())
	if err != nil || s.Heard != 1 {
		t.Fatalf("Verify() = %+v, %v; want 1 outcome event", s, err)
	}
	h := overTheWire()
	h.Attempts[2].Result.Grant.Depth++
	if _, err := Witness(h); err == nil || !strings.Contains(err.Error(), "Grant") {
		t.Errorf("wrong depth: got %v", err)
	}
	h = overTheWire()
	h.Heard[0].Result.Grant.Token++
	if _, err := Witness(h); err == nil || !strings.Contains(err.Error(), "outcome event differs") {
		t.Errorf("event with a wrong token: got %v", err)
	}
	h = overTheWire()
	h.Heard[0].Request = 99
	if _, err := Witness(h); err == nil || !strings.Contains(err.Error(), "outcome event differs") {
		t.Errorf("event for an unknown request: got %v", err)
	}
}

// ServerRetries permits duplicates in the log, but not commands that were reported as not done.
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
	if _, err := Witness(h); err == nil || !strings.Contains(err.Error(), "reported as not done") {
		t.Errorf("logged NotDone attempt: got %v", err)
	}
}

// If two attempts have unknown outcomes, the logged command must not be attributed to the later
// one.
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
		"wrong token":        {func(h *History) { h.Attempts[2].Result.Grant.Token++ }, "Grant"},
		"wrong cluster time": {func(h *History) { h.Attempts[2].Time++ }, "has cluster time"},
		"response to another command": {func(h *History) {
			h.Attempts[2].Command = acquire(1, 1, 0, "b")
		}, "belongs to another command"},
		"duplicate log position": {func(h *History) {
			h.Attempts = append(h.Attempts, h.Attempts[3])
		}, "two responses have"},
		"position beyond the log": {func(h *History) {
			h.Attempts[3].Result.At.Entry = 99
		}, "is not in the log"},
		"response from an entry overwritten by a shorter one": {func(h *History) {
			lost := h.Attempts[10]
			lost.Command, lost.Result.At.Offset = acquire(2, 2, 0, "b"), 1
			h.Attempts = append(h.Attempts, lost)
		}, "is not in the log"},
		"not-done command logged before its retry": {func(h *History) {
			again := h.Attempts[4]
			again.Call, again.Return, again.Fate = 10*second, 11*second, Unknown
			h.Attempts[4].Fate = NotDone
			h.Attempts, h.Repeats = append(h.Attempts, again), true
		}, "reported as not done"},
		"response before apply": {func(h *History) {
			h.Attempts[3].Return = h.Log[4].Applied - 1
		}, "before any replica applied it"},
		"log order contradicts real time": {func(h *History) {
			first := h.Attempts[1] // a later retry claims this attempt's position
			first.Fate, first.Result = Unknown, model.Result{}
			h.Attempts = append(h.Attempts, first)
			h.Attempts[1].Call, h.Attempts[1].Return = 10*second, 11*second
		}, "not linearizable"},
		"stale read": {func(h *History) {
			h.Reads = []Read{{Client: "r", Call: 6 * second, Return: 7 * second, Index: 4}}
		}, "not linearizable"},
		"non-monotonic reads": {func(h *History) {
			h.Reads = []Read{{Client: "r", Call: second, Return: 4 * second, Index: 12},
				{Client: "r", Call: 5 * second, Return: 6 * second, Index: 11}}
		}, "not linearizable"},
		"not-done command logged": {func(h *History) {
			h.Attempts[4].Fate = NotDone
		}, "reported as not done"},
		"command never sent": {func(h *History) {
			h.Attempts = slices.Delete(h.Attempts, 4, 5)
		}, "no client sent"},
		"command logged twice": {func(h *History) {
			h.Log[11].Commands = append(h.Log[11].Commands, h.Log[5].Commands[0])
			h.Log[11].Effects = nil
		}, "logged 2 times"},
		"command applied before its call": {func(h *History) {
			h.Attempts[4].Call = h.Log[5].Applied + 1
		}, "before it was sent"},
		"diverged replica": {func(h *History) {
			fx := *h.Log[3].Effects
			fx.Results = slices.Clone(fx.Results)
			fx.Results[0].Outcome = "HELD"
			h.Log[3].Effects = &fx
		}, "-replica +model"},
		"log out of order": {func(h *History) { h.Log[3].Index = 2 }, "comes after entry"},
		"early session expiry": {func(h *History) {
			h.Log[10].Applied = 10*second - 1
			h.Attempts[4].Call += second / 2 // the release at 6 s renews the session for 5 s
			h.Attempts[4].Call = 6 * second
		}, "guaranteed validity"},
	} {
		t.Run(name, func(t *testing.T) {
			h := usual()
			test.spoil(&h)
			_, err := Witness(h)
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want an error containing %q", err, test.want)
			}
		})
	}
}

// A clock jump may shorten a lease by 200 ms (HF-2.8). Unbounded drift voids the guarantee.
func TestWitnessKnowsWhatClocksMayDo(t *testing.T) {
	early := func(by time.Duration) History {
		h := usual()
		// The release sent at 5.75 s is the last renewal of session 1, which expires in entry 11.
		h.Log[10].Applied = 5750*time.Millisecond + 4950*time.Millisecond - by
		return h
	}
	if _, err := Witness(early(0)); err != nil {
		t.Error(err)
	}
	h := early(150 * time.Millisecond)
	if _, err := Witness(h); err == nil {
		t.Error("accepted an expiry that was 150 ms early")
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
		"lower new token":                      event("converted", 5, 1, 0),
		"reused token for a new grant":         event("granted", 3, 1, 0),
		"reused latest token for a waiter":     event("outcome", 8, 1, 0),
		"reused token for a queued conversion": event("outcome", 3, 2, 3),
	} {
		if err := seen.saw(e); err == nil {
			t.Error(what, "was accepted")
		}
	}
}

// A waiter receives its lease in an event and anchors it to an earlier response (HF-2.9).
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
		t.Fatalf("Verify() = %+v, %v; want 1 expiry", s, err)
	}
	h.Log[7].Applied = 7*second + 1
	if _, err := Witness(h); err == nil || !strings.Contains(err.Error(), "guaranteed validity") {
		t.Errorf("got %v, want an early expiry error", err)
	}
}
