package router

import (
	"context"
	"crypto/rand"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

// cachedLock is a table in which session 1 has a cached grant of the lock "a" in S. Session 2 holds nothing.
type cachedLock struct {
	t        *testing.T
	table    locktable.Table
	grant    lockcmd.GrantID
	attempts int
	// response is applied after the third attempt. It is nil if the holder is dead.
	response lockcmd.Command
}

func newCachedLock(t *testing.T) *cachedLock {
	l := &cachedLock{t: t, table: locktable.New()}
	l.apply(0, &lockcmd.SetSemantics{Version: lockcmd.Version5})
	for range 2 {
		l.apply(0, &lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: 60_000})
	}
	l.grant = l.share(1, lockcmd.Hints{Cached: true})
	return l
}

func (l *cachedLock) apply(elapsed lockcmd.Millis, commands ...lockcmd.Command) lockcmd.Effects {
	return l.table.Apply(lockcmd.Batch{Index: l.table.Index() + 1, Stamp: l.table.Time() + elapsed, Version: lockcmd.Version5, Commands: commands})
}

func (l *cachedLock) share(session lockcmd.SessionID, hints lockcmd.Hints) lockcmd.GrantID {
	acquire := &lockcmd.Acquire{Caller: lockcmd.Caller{Session: session}, Claims: []lockcmd.Claim{{Name: "a", Mode: lockcmd.S}}, Hints: hints}
	return l.apply(0, acquire).Results[0].Grant.ID
}

func (l *cachedLock) idle() {
	l.response = &lockcmd.Release{Caller: lockcmd.Caller{Session: 1}, Grant: l.grant}
}
func (l *cachedLock) busy() {
	l.response = &lockcmd.Renew{Caller: lockcmd.Caller{Session: 1}, Grant: l.grant}
}
func (l *cachedLock) dead() { l.response = nil }

// send stands in for routeOnce. A wait lasts until its limit.
func (l *cachedLock) send(op *v1.Operation, provisional bool) (*v1.OperationResult, *v1.Error) {
	if isSessionless(op) && op.GetAcquire().GetNonce() == "" {
		op.GetAcquire().Nonce = rand.Text()
	}
	commands, err := protoconv.Commands(&peerv1.Call{Call: &peerv1.Call_Operation{Operation: op}, Provisional: provisional}, protoconv.Sender{})
	if err != nil {
		l.t.Fatal(err)
	}
	result := l.apply(0, commands...).Results[0]
	if wait := op.GetAcquire().GetWait().AsDuration(); result.Outcome == lockcmd.Queued {
		time.Sleep(wait)
		outcome := l.apply(wait.Milliseconds()).Events[0]
		result = lockcmd.Result{Outcome: outcome.Outcome, Cause: outcome.Cause}
	}
	l.attempts++
	if l.attempts == 3 && l.response != nil {
		l.apply(0, l.response)
	}
	return protoconv.OperationResult(protoconv.Applied{Command: commands[0], Result: &result}, nil), nil
}

func (l *cachedLock) call(ctx context.Context, stopping <-chan struct{}, op *v1.Operation) (*v1.OperationResult, time.Duration) {
	start := time.Now()
	result, _ := repeatAfterRecall(ctx, stopping, proto.CloneOf(op), l.send)
	return result, time.Since(start)
}

func acquireA(req *v1.AcquireRequest, wait time.Duration) *v1.Operation {
	req.Name, req.Wait = "a", durationpb.New(wait)
	return &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: req}}
}

const (
	threeDelays = (5 + 10 + 20) * time.Millisecond
	allDelays   = (5 + 10 + 20 + 40 + 24*80) * time.Millisecond
)

// HF-32.5
func TestRecallIsRepeatedUntilTheHolderResponds(t *testing.T) {
	for name, op := range map[string]*v1.Operation{
		"sessionless":     acquireA(&v1.AcquireRequest{}, 0),
		"nonce":           acquireA(&v1.AcquireRequest{Nonce: "n"}, 0),
		"session":         acquireA(&v1.AcquireRequest{SessionId: 2}, 0),
		"request ID":      acquireA(&v1.AcquireRequest{SessionId: 2, RequestId: 1}, 0),
		"nonce with wait": acquireA(&v1.AcquireRequest{Nonce: "n"}, time.Millisecond),
	} {
		req := op.GetAcquire()
		wait, taken := req.GetWait().AsDuration(), v1.Outcome_OUTCOME_HELD
		if wait > 0 {
			taken = v1.Outcome_OUTCOME_WAIT_LIMIT_REACHED
		}
		for _, c := range []struct {
			holder func(*cachedLock)
			want   v1.Outcome
			delay  time.Duration
		}{
			{(*cachedLock).idle, v1.Outcome_OUTCOME_GRANTED, threeDelays},
			{(*cachedLock).busy, taken, threeDelays},
			{(*cachedLock).dead, v1.Outcome_OUTCOME_SUSPENDED, allDelays},
		} {
			synctest.Test(t, func(t *testing.T) {
				l := newCachedLock(t)
				c.holder(l)
				result, elapsed := l.call(t.Context(), nil, op)
				first := result.GetAcquire()
				if first.GetOutcome() != c.want || first.GetRecalling() != (c.want == v1.Outcome_OUTCOME_SUSPENDED) || elapsed != wait+c.delay {
					t.Fatalf("%s: got %v after %v, want %v after %v", name, result, elapsed, c.want, wait+c.delay)
				}
				if req.GetNonce() == "" && req.GetRequestId() == 0 {
					return
				}
				l.idle()
				l.apply(0, l.response)
				result, elapsed = l.call(t.Context(), nil, op)
				if retry := result.GetAcquire(); retry.GetOutcome() != c.want || retry.GetGrant().GetId() != first.GetGrant().GetId() || elapsed != 0 {
					t.Errorf("%s: a retry got %v after %v, want a replay of %v at once", name, result, elapsed, first)
				}
			})
		}
	}
}

// HF-32.5
func TestRecallIsRepeatedForUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newCachedLock(t)
		l.idle()
		upgrade := &v1.ConvertRequest{SessionId: 2, RequestId: 1, GrantId: int64(l.share(2, lockcmd.Hints{})), Mode: v1.Mode_MODE_EXCLUSIVE}
		result, elapsed := l.call(t.Context(), nil, &v1.Operation{Operation: &v1.Operation_Convert{Convert: upgrade}})
		if result.GetConvert().GetOutcome() != v1.Outcome_OUTCOME_GRANTED || elapsed != threeDelays {
			t.Errorf("got %v after %v, want GRANTED after %v", result, elapsed, threeDelays)
		}
	})
}

// HF-32.5
func TestRecallIsNotRepeatedAfterLongOrStoredWait(t *testing.T) {
	for _, op := range []*v1.Operation{
		acquireA(&v1.AcquireRequest{}, recallTimeout),
		acquireA(&v1.AcquireRequest{SessionId: 2, RequestId: 1}, time.Millisecond),
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newCachedLock(t)
			if result, _ := l.call(t.Context(), nil, op); !result.GetAcquire().GetRecalling() || l.attempts != 1 {
				t.Errorf("%v: got %v after %d attempts, want recalling after 1", op, result, l.attempts)
			}
		})
	}
}

// HF-32.5: a result that the client receives is final, even if the repetitions end early.
func TestRecallEndsBeforeDeadlineAndShutdown(t *testing.T) {
	for _, c := range []struct {
		timeout, want time.Duration
		stopping      bool
	}{{timeout: 150 * time.Millisecond, want: threeDelays}, {timeout: time.Hour, stopping: true}} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			stopping := make(chan struct{})
			if c.stopping {
				close(stopping)
			}
			l, op := newCachedLock(t), acquireA(&v1.AcquireRequest{SessionId: 2, RequestId: 1}, 0)
			if result, elapsed := l.call(ctx, stopping, op); !result.GetAcquire().GetRecalling() || elapsed != c.want {
				t.Errorf("%+v: got %v after %v, want recalling", c, result, elapsed)
			}
			if result, _ := l.send(op, false); result.GetAcquire().GetFirstIndex() == 0 {
				t.Errorf("%+v: a retry got %v, want a replay", c, result)
			}
		})
	}
}
