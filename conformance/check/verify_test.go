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
func newHistory(commands ...model.Command) History {
	h := History{Tuning: DefaultTuning}
	table := model.New(DefaultTuning)
	for i, c := range commands {
		at := time.Duration(i+1) * second
		b := model.Batch{Index: uint64(i + 1), Stamp: at.Milliseconds(), Commands: []model.Command{c}}
		effects := table.Apply(b)
		h.Log = append(h.Log, Entry{Batch: b, Applied: at, Effects: &effects})
		if c.Kind != "Bootstrap" {
			h.Attempts = append(h.Attempts, Attempt{Client: "p", Call: at - second/4, Return: at + second/4,
				Command: c, Status: Completed, Time: effects.Time, Result: effects.Results[0]})
		}
	}
	return h
}

func acquire(session, request uint64, wait model.Millis, name string) model.Command {
	return model.Command{Kind: "Acquire", Session: session, Request: request, Wait: wait,
		Claims: []model.Claim{{Name: name, Mode: model.X}}}
}

func release(session, request uint64, grant int64) model.Command {
	return model.Command{Kind: "Release", Session: session, Request: request, Grant: grant}
}

// validHistory returns a history in which two sessions contend for a lock and one then expires.
func validHistory() History {
	return newHistory(
		model.Command{Kind: "Bootstrap", Name: "c"},
		model.Command{Kind: "OpenSession", Namespace: "default", TTL: 5000, Nonce: "1"},
		model.Command{Kind: "OpenSession", Namespace: "default", TTL: 60000, Nonce: "2"},
		acquire(1, 1, 0, "a"),
		acquire(2, 1, 60000, "a"),
		release(1, 2, 1),
		acquire(2, 1, 60000, "a"), // a retry, which returns the grant
		model.Command{Kind: "RenewSession", Session: 2},
		model.Command{Kind: "RenewSession", Session: 2},
		model.Command{Kind: "RenewSession", Session: 2},
		model.Command{Kind: "RenewSession", Session: 2},
		model.Command{Kind: "RenewSession", Session: 2}, // at 12 s: session 1 has expired
	)
}

// HF-6.2
func TestVerifyAfterRecovery(t *testing.T) {
	const firstToken = 1767225601_000_001
	h := newHistory(
		model.Command{Kind: "Bootstrap", Name: "c"},
		model.Command{Kind: "Recover", Number: 1},
		model.Command{Kind: "OpenSession", Namespace: "default", TTL: 5000, Nonce: "1"},
		acquire(1, 1, 0, "a"),
	)
	h.Base, h.Log, h.Attempts = []model.Batch{h.Log[0].Batch, h.Log[1].Batch}, h.Log[2:], h.Attempts[1:]
	h.TokenFloor = firstToken - 1
	if s, err := Verify(h); err != nil || s.MaxToken != firstToken {
		t.Fatalf("got token %d and %v, want token %d", s.MaxToken, err, firstToken)
	}
	h.TokenFloor = firstToken
	if _, err := Verify(h); err == nil || !strings.Contains(err.Error(), "was issued after token") {
		t.Errorf("got %v, want a report of the reused token", err)
	}
	h.TokenFloor, h.Base[1].Commands[0].Wait = 0, 30_000
	if _, err := Verify(h); err == nil || !strings.Contains(err.Error(), "grace period") {
		t.Errorf("got %v, want a report of the grant during the grace period", err)
	}
}

func TestVerifyAcceptsValidHistory(t *testing.T) {
	h := validHistory()
	h.Reads = []Read{{Client: "r", Call: 5 * second, Return: 6 * second, Index: 5}}
	s, err := Verify(h)
	if err != nil {
		t.Fatal(err)
	}
	if s.Completed != 11 || s.Grants != 2 || s.Expired != 1 || s.MaxToken != 2 || s.Reads != 1 {
		t.Errorf("unexpected summary: %+v", s)
	}
}

// An attempt with an unknown outcome may or may not appear in the log.
func TestVerifyResolvesUnknownAttempts(t *testing.T) {
	h := validHistory()
	h.Attempts[4].Status, h.Attempts[4].Result = Unknown, model.Result{}
	h.Attempts = append(h.Attempts, Attempt{Client: "p", Call: second, Return: 2 * second, Command: acquire(2, 9, 0, "b")})
	s, err := Verify(h)
	if err != nil || s.Unknown != 2 || s.Resolved != 1 {
		t.Errorf("Verify() = %+v, %v; want 2 unknown attempts, 1 resolved", s, err)
	}
}

// HF-7.4
func TestVerifyAcceptsRetryOfExpiredOpenSession(t *testing.T) {
	open := model.Command{Kind: "OpenSession", Namespace: "default", TTL: 1000, Nonce: "1"}
	other := model.Command{Kind: "OpenSession", Namespace: "default", TTL: 60000, Nonce: "2"}
	h := newHistory(model.Command{Kind: "Bootstrap", Name: "c"}, open, other, open)
	retry := &h.Attempts[2]
	retry.WireOnly = true
	retry.Result = model.Result{At: retry.Result.At, Outcome: "REJECTED", Rejection: "SESSION_EXPIRED", Ended: "SESSION_EXPIRED"}
	if _, err := Verify(h); err != nil {
		t.Error(err)
	}
}

// wireHistory returns validHistory as an API client records it: with wire fields only, with outcome
// events, and without the effects on replicas.
func wireHistory() History {
	h := validHistory()
	for i := range h.Attempts {
		a := &h.Attempts[i]
		a.WireOnly, a.Result = true, wireFields(a.Command.Kind, a.Result)
	}
	for i := range h.Log {
		h.Log[i].Effects = nil
	}
	outcome := h.Attempts[5].Result // the retry that returned the grant
	outcome.At, outcome.First, outcome.Session, outcome.SessionDeadline = model.Index{Entry: 6}, 0, 0, 0
	outcome.Grant.SessionDeadline = 65000 // session 2 was last renewed in entry 5
	h.OutcomeEvents = []OutcomeEvent{{Client: "p", Session: 2, Request: 1, Return: 7 * second, Result: outcome}}
	return h
}

// Release and Renew responses have no field for the end reason of the grant.
func TestWireFieldsOmitEndReason(t *testing.T) {
	for _, kind := range []string{"Release", "Renew"} {
		replayed := model.Result{Outcome: "DONE", First: 5, Ended: "REVOKED"}
		if o := wireFields(kind, replayed); o.First != 5 || o.Ended != "" {
			t.Errorf("%s: %+v", kind, o)
		}
	}
}

func TestWireFieldsOmitReplayIndexOfRejection(t *testing.T) {
	if o := wireFields("Convert", model.Result{Outcome: "REJECTED", Rejection: "NOT_HOLDER", First: 5}); o.First != 0 {
		t.Errorf("wireFields() = %+v, want First = 0", o)
	}
}

func TestVerifyWireOnlyHistory(t *testing.T) {
	s, err := Verify(wireHistory())
	if err != nil || s.OutcomeEvents != 1 {
		t.Fatalf("Verify() = %+v, %v; want 1 outcome event", s, err)
	}
	h := wireHistory()
	h.Attempts[2].Result.Grant.Depth++
	if _, err := Verify(h); err == nil || !strings.Contains(err.Error(), "Grant") {
		t.Errorf("wrong depth: got %v", err)
	}
	h = wireHistory()
	h.OutcomeEvents[0].Result.Grant.Token++
	if _, err := Verify(h); err == nil || !strings.Contains(err.Error(), "outcome event differs") {
		t.Errorf("event with a wrong token: got %v", err)
	}
	h = wireHistory()
	h.OutcomeEvents[0].Request = 99
	if _, err := Verify(h); err == nil || !strings.Contains(err.Error(), "outcome event differs") {
		t.Errorf("event for an unknown request: got %v", err)
	}
}

// ServerRetries permits duplicates in the log, but not commands that were reported as not done.
func TestVerifyAllowsServerRetries(t *testing.T) {
	withDuplicate := func() History {
		h := validHistory()
		h.Log[11].Commands = append(h.Log[11].Commands, h.Log[5].Commands[0])
		h.Log[11].Effects = nil
		h.ServerRetries = true
		return h
	}
	if _, err := Verify(withDuplicate()); err != nil {
		t.Error(err)
	}
	h := withDuplicate()
	h.Attempts[4].Status = NotDone
	if _, err := Verify(h); err == nil || !strings.Contains(err.Error(), "reported as not done") {
		t.Errorf("logged NotDone attempt: got %v", err)
	}
}

// If two attempts have unknown outcomes, the logged command must not be attributed to the later
// one.
func TestVerifyAllowsAmbiguousUnknownAttempts(t *testing.T) {
	h := validHistory()
	h.Attempts[4].Status, h.Attempts[4].Result = Unknown, model.Result{}
	retry := h.Attempts[4]
	retry.Call, retry.Return = 10*second, 11*second
	h.Attempts = append(h.Attempts, retry)
	if _, err := Verify(h); err != nil {
		t.Error(err)
	}
}

func TestVerifyDetectsViolations(t *testing.T) {
	for name, test := range map[string]struct {
		mutate func(h *History)
		want   string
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
			retry := h.Attempts[4]
			retry.Call, retry.Return, retry.Status = 10*second, 11*second, Unknown
			h.Attempts[4].Status = NotDone
			h.Attempts, h.ServerRetries = append(h.Attempts, retry), true
		}, "reported as not done"},
		"response before apply": {func(h *History) {
			h.Attempts[3].Return = h.Log[4].Applied - 1
		}, "before any replica applied it"},
		"log order contradicts real time": {func(h *History) {
			first := h.Attempts[1] // a later retry claims this attempt's position
			first.Status, first.Result = Unknown, model.Result{}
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
			h.Attempts[4].Status = NotDone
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
			effects := *h.Log[3].Effects
			effects.Results = slices.Clone(effects.Results)
			effects.Results[0].Outcome = "HELD"
			h.Log[3].Effects = &effects
		}, "-replica +model"},
		"log out of order": {func(h *History) { h.Log[3].Index = 2 }, "comes after entry"},
		"early session expiry": {func(h *History) {
			h.Log[10].Applied = 10*second - 1
			h.Attempts[4].Call += second / 2 // the release at 6 s renews the session for 5 s
			h.Attempts[4].Call = 6 * second
		}, "guaranteed validity"},
	} {
		t.Run(name, func(t *testing.T) {
			h := validHistory()
			test.mutate(&h)
			_, err := Verify(h)
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want an error containing %q", err, test.want)
			}
		})
	}
}

// A clock jump may shorten a lease by 200 ms (HF-2.8). Unbounded drift voids the guarantee.
func TestVerifyToleratesClockFaults(t *testing.T) {
	early := func(by time.Duration) History {
		h := validHistory()
		// The release sent at 5.75 s is the last renewal of session 1, which expires in entry 11.
		h.Log[10].Applied = 5750*time.Millisecond + 4950*time.Millisecond - by
		return h
	}
	if _, err := Verify(early(0)); err != nil {
		t.Error(err)
	}
	h := early(150 * time.Millisecond)
	if _, err := Verify(h); err == nil {
		t.Error("accepted an expiry that was 150 ms early")
	}
	h.ClockJumps = []time.Duration{7 * second}
	if _, err := Verify(h); err != nil {
		t.Error(err)
	}
	h = early(3 * second)
	h.UnboundedDrift = true
	if _, err := Verify(h); err != nil {
		t.Error(err)
	}
}

func TestTokenCheckerRequiresIncreasingTokens(t *testing.T) {
	event := func(kind string, token int64, depth uint32, converts int64) model.Event {
		return model.Event{Kind: kind, Converts: converts,
			Result: model.Result{Outcome: "GRANTED", Grant: model.GrantInfo{ID: token, Token: token, Depth: depth}}}
	}
	var seen tokenChecker
	for _, e := range []model.Event{event("granted", 3, 1, 0), event("outcome", 7, 1, 0), event("granted", 3, 2, 0),
		event("converted", 7, 1, 0), event("grant ended", 3, 1, 0), event("converted", 8, 1, 0)} {
		if err := seen.observe(e); err != nil {
			t.Fatal(err)
		}
	}
	for name, e := range map[string]model.Event{
		"lower new token":                      event("converted", 5, 1, 0),
		"reused token for a new grant":         event("granted", 3, 1, 0),
		"reused latest token for a waiter":     event("outcome", 8, 1, 0),
		"reused token for a queued conversion": event("outcome", 3, 2, 3),
	} {
		if err := seen.observe(e); err == nil {
			t.Error(name, "was accepted")
		}
	}
}

// A waiter receives its lease in an event and anchors it to an earlier response (HF-2.9).
func TestVerifyDetectsEarlyExpiryOfWaiterLease(t *testing.T) {
	leased := acquire(2, 1, 60000, "a")
	leased.Lease = 1500
	h := newHistory(
		model.Command{Kind: "Bootstrap", Name: "c"},
		model.Command{Kind: "OpenSession", Namespace: "default", TTL: 60000, Nonce: "1"},
		model.Command{Kind: "OpenSession", Namespace: "default", TTL: 60000, Nonce: "2"},
		acquire(1, 1, 0, "a"),
		leased,
		release(1, 2, 1),
		model.Command{Kind: "RenewSession", Session: 1},
		model.Command{Kind: "RenewSession", Session: 1}, // at 8 s: the lease has ended
	)
	if s, err := Verify(h); err != nil || s.Expired != 1 {
		t.Fatalf("Verify() = %+v, %v; want 1 expiry", s, err)
	}
	h.Log[7].Applied = 7*second + 1
	if _, err := Verify(h); err == nil || !strings.Contains(err.Error(), "guaranteed validity") {
		t.Errorf("got %v, want an early expiry error", err)
	}
}
