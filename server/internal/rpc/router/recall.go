package router

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// Repetitions after a recall (HF-32.5).
//
// A repetition must be executed although the table has seen the request, and a client's retry must still find the
// final result (HF-7.1). How depends on the request:
//
//	it has                           a repetition
//	no request ID or nonce           is simply a new request
//	a nonce                          has a nonce derived from it, so a retry replays the same sequence
//	a request ID and no wait limit   keeps the ID; all attempts but the last are provisional, and are not stored
//	a request ID and a wait limit    is impossible, because the end of the wait is stored

const (
	// recallTimeout bounds the wait limit plus the delays of all repetitions.
	recallTimeout = 2 * time.Second
	// The longest delay is shorter than the 100 ms for which an SDK stops caching after a recall (HF-32.15).
	initialRecallDelay = 5 * time.Millisecond
	maxRecallDelay     = 80 * time.Millisecond
	// recallMargin is the time that the last attempt is given before the client's deadline.
	recallMargin = 100 * time.Millisecond
)

// sendFunc executes an operation until it has an outcome. See lockcmd.Hints for provisional.
type sendFunc func(op *v1.Operation, provisional bool) (*v1.OperationResult, *v1.Error)

// repeatAfterRecall sends op, and repeats it without a wait limit while the result is `recalling`. Once stopping is
// closed, it makes one last attempt.
func repeatAfterRecall(ctx context.Context, stopping <-chan struct{}, op *v1.Operation, send sendFunc) (*v1.OperationResult, *v1.Error) {
	acquire, convert := op.GetAcquire(), op.GetConvert()
	wait := cmp.Or(acquire.GetWait(), convert.GetWait()).AsDuration()
	hasID := acquire.GetRequestId() != 0 || convert.GetRequestId() != 0
	if acquire == nil && convert == nil || hasID && wait > 0 {
		return send(op, false)
	}
	nonce := acquire.GetNonce() // send sets a missing one
	left, delay := recallTimeout-wait, initialRecallDelay
	for attempt := 1; ; attempt++ {
		last := delay > left || endsWithin(ctx, delay+recallMargin)
		result, err := send(op, hasID && !last)
		if !result.GetAcquire().GetRecalling() && !result.GetConvert().GetRecalling() || last {
			if wait > 0 && attempt > 1 {
				reportAsTimeout(result)
			}
			return result, err
		}
		isReplay := result.GetAcquire().GetFirstIndex() != 0 || result.GetConvert().GetFirstIndex() != 0
		switch {
		case isReplay && hasID: // it is final
			return result, nil
		case !isReplay:
			select {
			case <-time.After(delay):
			case <-stopping:
				left = 0
			case <-ctx.Done():
				return result, nil
			}
		}
		op = repetition(op, nonce, attempt)
		left, delay = left-delay, min(2*delay, maxRecallDelay)
	}
}

// endsWithin reports whether ctx has a deadline that is less than d away.
func endsWithin(ctx context.Context, d time.Duration) bool {
	deadline, ok := ctx.Deadline()
	return ok && time.Until(deadline) < d
}

// repetition returns the nth repetition of an acquire or conversion. nonce is that of the client, if it sent one.
func repetition(op *v1.Operation, nonce string, n int) *v1.Operation {
	op = proto.CloneOf(op)
	if convert := op.GetConvert(); convert != nil {
		convert.Wait = nil
		return op
	}
	acquire := op.GetAcquire()
	acquire.Wait, acquire.Nonce = nil, ""
	if nonce != "" {
		acquire.Nonce = fmt.Sprintf("%x-%d", sha256.Sum256([]byte(nonce)), n)
	}
	return op
}

// reportAsTimeout turns the HELD of a repetition into the outcome that a request with a wait limit has in its place.
func reportAsTimeout(result *v1.OperationResult) {
	if acquire := result.GetAcquire(); acquire.GetOutcome() == v1.Outcome_OUTCOME_HELD {
		acquire.Outcome = v1.Outcome_OUTCOME_WAIT_LIMIT_REACHED
	}
	if convert := result.GetConvert(); convert.GetOutcome() == v1.Outcome_OUTCOME_HELD {
		convert.Outcome = v1.Outcome_OUTCOME_WAIT_LIMIT_REACHED
	}
}
