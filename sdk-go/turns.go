package holdfast

import "context"

// turnsAtOnce is how many attempts of a lane are under way at most (HF-11.12).
const turnsAtOnce = 100

// lane is the calls that take turns with each other.
type lane int

const (
	noLane lane = iota // waits for nobody
	readLane
	detachedLane // renewals and releases of grants without a session
	lanes
)

// turns has a semaphore for each lane. Thousands of attempts that begin together would run out of time together, and
// net/http would dial for each while it has no connection (ADR 35).
type turns [lanes]chan struct{}

func newTurns() turns {
	return turns{readLane: make(chan struct{}, turnsAtOnce), detachedLane: make(chan struct{}, turnsAtOnce)}
}

// onceInTurn is once, after the wait for a turn in the lane of the call.
func onceInTurn[T any](ctx context.Context, t *transport, k callKind,
	f func(context.Context, *clients) (T, error)) (answer T, at timing, err error) {
	if k.lane != noLane && ctx.Err() == nil { // who has gone sends nothing
		select {
		case t.turns[k.lane] <- struct{}{}:
			defer func() { <-t.turns[k.lane] }()
		case <-ctx.Done():
			return answer, at, &Error{Reason: ReasonUnavailable, Message: "it was not sent: other calls of this client had all the turns"}
		}
	}
	return once(ctx, t, k, f)
}
