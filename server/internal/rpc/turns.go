package rpc

import (
	"context"
	"errors"
	"net/http"
	"runtime"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// turns are for work that may take a thousand times the processor time and the memory of an acquire: to decode a long body, to
// show many holders, to tell all watchers of an event. Half of the processors do it, and who finds them busy waits, so that
// everything else goes on (HF-10.6).
type turns struct {
	budget *Budget
	what   string // is done, for the error
	busy   chan struct{}
}

func newTurns(budget *Budget, what string) *turns {
	return &turns{budget, what, make(chan struct{}, max(runtime.GOMAXPROCS(0)/2, 1))}
}

var errNoTurn = errors.New("no turn")

// take waits for a turn, which is to be given back, or tells why there is none. Meanwhile so many bytes are under way.
func (t *turns) take(ctx context.Context, bytes int) *v1.Error {
	select {
	case t.busy <- struct{}{}:
		return nil
	default:
	}
	ctx, cancel := context.WithTimeoutCause(ctx, patience, errNoTurn)
	defer cancel()
	waiting := &transfer{of: interruption(cancel)}
	t.budget.hold(waiting, bytes)
	select {
	case t.busy <- struct{}{}:
		refusal := t.budget.release(waiting)
		if refusal != nil {
			t.giveBack()
		}
		return refusal
	case <-ctx.Done():
		if refusal := t.budget.release(waiting); refusal != nil {
			return refusal
		}
		if !errors.Is(context.Cause(ctx), errNoTurn) {
			return fail(v1.ErrorReason_ERROR_REASON_RATE_LIMITED, "the call has ended before its turn")
		}
		return t.budget.refuse("the node has had too many " + t.what + " for " + patience.String())
	}
}

// await waits for a turn, which is to be given back, unless a tick comes first: a stream holds nothing meanwhile.
// Its error is the cause of ctx or of end.
func (t *turns) await(ctx, end context.Context, tick <-chan time.Time) (ticked bool, err error) {
	select {
	case t.busy <- struct{}{}:
		return false, nil
	case <-tick:
		return true, nil
	case <-ctx.Done():
		return false, context.Cause(ctx)
	case <-end.Done():
		return false, context.Cause(end)
	}
}

func (t *turns) giveBack() { <-t.busy }

type interruption func()

func (f interruption) interrupt() { f() }

// Bodies up to these lengths are decoded without a turn, as are the batches of SDKs, nearly always.
const (
	shortJSON   = 16 << 10
	shortBinary = 64 << 10
)

// decode has a body decoded, in a turn if it is longer than short.
func (t *turns) decode(data []byte, short int, decode func() *v1.Error) *v1.Error {
	if len(data) > short {
		if refusal := t.take(context.Background(), arrivingFactor*len(data)); refusal != nil {
			return refusal
		}
		defer t.giveBack()
	}
	return decode()
}

// readTurn is the turn of a call that shows the table. It lasts from the look at that until the answer is encoded, which connect
// does between the return of the method and its first write.
type readTurn struct {
	http.ResponseWriter
	turns *turns
	taken bool
}

type readTurnKey struct{}

// inTurns keeps a readTurn in the context of a call.
func inTurns(t *turns, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		turn := &readTurn{ResponseWriter: w, turns: t}
		defer turn.giveBack()
		next.ServeHTTP(turn, r.WithContext(context.WithValue(r.Context(), readTurnKey{}, turn)))
	})
}

// takeReadTurn waits for the turn of a call, if it is one that needs it.
func takeReadTurn(ctx context.Context) *v1.Error {
	turn, needed := ctx.Value(readTurnKey{}).(*readTurn)
	if !needed {
		return nil
	}
	refusal := turn.turns.take(ctx, 0)
	turn.taken = refusal == nil
	return refusal
}

func (t *readTurn) giveBack() {
	if t.taken {
		t.taken = false
		t.turns.giveBack()
	}
}

func (t *readTurn) Write(p []byte) (int, error) {
	t.giveBack()
	return t.ResponseWriter.Write(p)
}

// Flush implements http.Flusher.
func (t *readTurn) Flush() {
	t.giveBack()
	_ = http.NewResponseController(t.ResponseWriter).Flush() // the caller has gone
}

// Unwrap is for http.ResponseController.
func (t *readTurn) Unwrap() http.ResponseWriter { return t.ResponseWriter }
