package transcript

import (
	"fmt"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// promptly is how long a step waits if it has no time bounds. An SDK may use timers to batch its work.
const promptly = 10 * time.Millisecond

// advance moves the clock until done returns true, but not beyond limit. It reports whether done did.
func (ex *execution) advance(limit time.Duration, done func() bool) (bool, error) {
	for !done() {
		now := ex.cluster.Now()
		if now >= limit {
			return false, nil
		}
		by := ex.cluster.NextTimer(limit) - now
		if err := ex.perform(&pb.Step{Step: &pb.Step_Advance{Advance: &pb.Advance{MaxUs: uint64(by.Microseconds())}}}); err != nil {
			return false, err
		}
		if err := ex.deliverReplies(); err != nil {
			return false, err
		}
	}
	return true, nil
}

// await moves the clock until happened returns true, and checks the time that it returns against the bounds of a step.
func (ex *execution) await(what string, bounds map[string]string, happened func() (at time.Duration, ok bool)) error {
	after, before := scenario.Duration(bounds["after"]), scenario.Duration(bounds["before"])
	limit := max(ex.cluster.Now(), ex.timerStart+after) + promptly
	if text, ok := bounds["within"]; ok {
		limit = ex.cluster.Now() + scenario.Duration(text)
	} else if bounds["before"] != "" {
		limit = ex.timerStart + before
	}
	var at time.Duration
	ok, err := ex.advance(limit, func() (ok bool) {
		at, ok = happened()
		return ok
	})
	at -= ex.timerStart
	switch {
	case err != nil:
		return err
	case !ok:
		return fmt.Errorf("no %s by %s", what, ex.cluster.Now())
	case bounds["after"] != "" && at < after:
		return fmt.Errorf("the %s came %s after start-timer, want at least %s", what, at, after)
	case bounds["before"] != "" && at >= before:
		return fmt.Errorf("the %s came %s after start-timer, want less than %s", what, at, before)
	}
	return nil
}

// never moves the clock by the duration of a step, and fails if happened returns true.
func (ex *execution) never(s *scenario.Step, happened func() bool) error {
	ok, err := ex.advance(ex.cluster.Now()+scenario.Duration(s.Opt("during")), happened)
	if ok {
		return fmt.Errorf("it has happened by %s", ex.cluster.Now())
	}
	return err
}
