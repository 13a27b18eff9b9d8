package loadgen

import (
	"context"
	"errors"
	"strings"
	"testing"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// lockStub is a handle with a fixed token.
type lockStub struct {
	token int64
	lost  error
}

func (l *lockStub) Token() int64                  { return l.token }
func (l *lockStub) Check() error                  { return l.lost }
func (l *lockStub) Release(context.Context) error { return nil }

// wantViolations checks that there is exactly one violation for each substring in want, in order.
func wantViolations(t *testing.T, v *violationLog, want ...string) {
	t.Helper()
	if v.count != int64(len(want)) {
		t.Fatalf("%d violations: %q, want %q", v.count, v.examples, want)
	}
	for i, part := range want {
		if !strings.Contains(v.examples[i], part) {
			t.Errorf("violation %q does not contain %q", v.examples[i], part)
		}
	}
}

func TestLockCheckerAcceptsSequentialHolders(t *testing.T) {
	v := &violationLog{}
	checker := &lockChecker{name: "a", violations: v}
	for token := range int64(5) {
		l := &lockStub{token: token + 1}
		checker.granted(l)
		checker.releasing(l)
	}
	wantViolations(t, v)
	if checker.grants != 5 {
		t.Errorf("%d grants, want 5", checker.grants)
	}
}

func TestLockCheckerDetectsNonIncreasingToken(t *testing.T) {
	v := &violationLog{}
	checker := &lockChecker{name: "a", violations: v}
	for _, token := range []int64{7, 7, 6} {
		l := &lockStub{token: token}
		checker.granted(l)
		checker.releasing(l)
	}
	wantViolations(t, v, "a was granted with token 7 after token 7", "token 6 after token 7")
}

func TestLockCheckerDetectsSecondHolder(t *testing.T) {
	v := &violationLog{}
	checker := &lockChecker{name: "a", violations: v}
	first, second := &lockStub{token: 1}, &lockStub{token: 2}
	checker.granted(first)
	checker.granted(second)
	checker.releasing(first)
	checker.releasing(second)
	wantViolations(t, v, "a was granted with token 2 while token 1 is still held",
		"token 1 is about to be released while token 2 holds it")
}

func TestLockCheckerAcceptsGrantAfterLoss(t *testing.T) {
	v := &violationLog{}
	checker := &lockChecker{name: "a", violations: v}
	first, second := &lockStub{token: 1}, &lockStub{token: 2}
	checker.granted(first)
	first.lost = errors.New("lost")
	checker.granted(second)
	checker.releasing(first)
	checker.releasing(second)
	wantViolations(t, v)
}

func TestViolationLogLimitsExamples(t *testing.T) {
	v := &violationLog{}
	for range 100 {
		v.add("bad")
	}
	if v.count != 100 || len(v.examples) != maxExamples {
		t.Errorf("got %d violations and %d examples, want 100 and 10", v.count, len(v.examples))
	}
}

// feedEvents sends space-separated events to o. Each is a letter and a request number: q (queued),
// g (granted), r (released), c (cancelled) or e (expired).
func feedEvents(o *fifoChecker, events string) {
	for _, e := range strings.Fields(events) {
		event := holdfast.LockEvent{SessionID: 9, RequestID: uint64(e[1] - '0'), GrantID: int64(e[1]-'0') + 100}
		switch e[0] {
		case 'q':
			event.Kind, event.GrantID = holdfast.EventQueued, 0
		case 'c':
			event.Kind, event.GrantID = holdfast.EventCancelled, 0
		case 'g':
			event.Kind, event.Token = holdfast.EventGranted, o.token+1
		case 'r':
			event.Kind = holdfast.EventReleased
		case 'e':
			event.Kind = holdfast.EventExpired
		}
		o.observe(event)
	}
}

func TestFIFOChecker(t *testing.T) {
	for _, c := range []struct {
		name, events string
		want         []string
	}{
		{"FIFO order", "g1 q2 q3 r1 g2 q4 e2 g3 r3 g4 r4 g5", nil},
		{"cancelled waiter", "g1 q2 q3 q4 c3 r1 g2 r2 g4", nil},
		{"second waiter granted first", "g1 q2 q3 r1 g3 r3 g2",
			[]string{"request 3 of session 9 ahead of 1 earlier waiters"}},
		{"last waiter granted first", "g1 q2 q3 q4 r1 g4 r4 g2 r2 g3", []string{"request 4 of session 9 ahead of 2"}},
		{"queue bypassed", "g1 q2 r1 g3 r3 g2", []string{"request 3 of session 9, bypassing a queue of 1"}},
		{"two holders", "g1 q2 g2 r2", []string{"grant 102 was issued while grant 101 holds it"}},
		{"duplicate release", "g1 r1 q2 r1", []string{"grant 101 ended while grant 0 holds it"}},
		{"release of the wrong grant", "g1 r2", []string{"grant 102 ended while grant 101 holds it"}},
	} {
		v := &violationLog{}
		o := &fifoChecker{name: "a", violations: v, complete: true}
		feedEvents(o, c.events)
		t.Run(c.name, func(t *testing.T) { wantViolations(t, v, c.want...) })
	}
}

func TestFIFOCheckerDetectsNonIncreasingToken(t *testing.T) {
	v := &violationLog{}
	o := &fifoChecker{name: "a", violations: v, complete: true}
	o.observe(holdfast.LockEvent{Kind: holdfast.EventGranted, RequestID: 1, GrantID: 1, Token: 5})
	o.observe(holdfast.LockEvent{Kind: holdfast.EventReleased, GrantID: 1})
	o.observe(holdfast.LockEvent{Kind: holdfast.EventGranted, RequestID: 2, GrantID: 2, Token: 5})
	wantViolations(t, v, "token 5 was issued after token 5")
}

func TestFIFOCheckerResumesAfterGap(t *testing.T) {
	v := &violationLog{}
	o := &fifoChecker{name: "a", violations: v, complete: true}
	feedEvents(o, "g1 q2 q3")
	o.handleGap() // the missed events include r1 and q4
	feedEvents(o, "q5 r2 g4 r4 q6 g3 r3")
	wantViolations(t, v)
	feedEvents(o, "g6")
	wantViolations(t, v, "request 6 of session 9 ahead of 1")
}
