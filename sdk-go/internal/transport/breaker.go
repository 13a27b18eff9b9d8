package transport

import (
	"errors"
	"time"

	"github.com/sony/gobreaker/v2"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
)

const (
	breakerThreshold   = 5               // consecutive failures that open the breaker
	breakerOpenTimeout = 2 * time.Second // after this, an open breaker admits one trial request
)

// Verdict is how an attempt counts toward the circuit breaker of its endpoint (HF-11.8).
type Verdict int

// Possible verdicts.
const (
	VerdictSuccess  Verdict = iota // the endpoint works, even if it rejected the request
	VerdictFailure                 // the endpoint is unreachable or cannot serve requests
	VerdictExcluded                // not counted: the caller cancelled or exceeded a limit
)

// Classify returns the verdict for the result of an attempt. cancelled is true if the caller's own
// context is done, which is not the endpoint's fault.
func Classify(err error, cancelled bool) Verdict {
	if err == nil {
		return VerdictSuccess
	}
	e := apierror.From(err)
	if cancelled || e.NotSent || e.Local {
		return VerdictExcluded
	}
	switch e.Reason {
	case apierror.Unavailable, apierror.NoQuorum, apierror.OutcomeUnknown, apierror.ShuttingDown,
		apierror.Internal, apierror.Forked:
		return VerdictFailure
	case apierror.RateLimited, apierror.QueueFull, apierror.QuotaExceeded:
		return VerdictExcluded
	}
	return VerdictSuccess // includes NotLeader
}

// breaker is the circuit breaker of one endpoint. It is safe for concurrent use.
type breaker struct {
	cb *gobreaker.TwoStepCircuitBreaker[struct{}]
}

// verdictError passes a verdict to gobreaker, whose API takes errors.
type verdictError struct{ verdict Verdict }

func (verdictError) Error() string { return "breaker verdict" }

func newBreaker(name string, onChange func(from, to string)) *breaker {
	return &breaker{cb: gobreaker.NewTwoStepCircuitBreaker[struct{}](gobreaker.Settings{
		Name:        name,
		MaxRequests: 1,
		Timeout:     breakerOpenTimeout,
		ReadyToTrip: func(n gobreaker.Counts) bool { return n.ConsecutiveFailures >= breakerThreshold },
		OnStateChange: func(_ string, from, to gobreaker.State) {
			if onChange != nil {
				onChange(from.String(), to.String())
			}
		},
		IsSuccessful: func(err error) bool { return errors.Is(err, verdictError{VerdictSuccess}) },
		IsExcluded:   func(err error) bool { return errors.Is(err, verdictError{VerdictExcluded}) },
	})}
}

// allow reports whether an attempt may start. If so, the caller must call report exactly once.
func (b *breaker) allow() (report func(Verdict), ok bool) {
	done, err := b.cb.Allow()
	if err != nil {
		return nil, false
	}
	return func(v Verdict) { done(verdictError{v}) }, true
}

func (b *breaker) state() string { return b.cb.State().String() }
