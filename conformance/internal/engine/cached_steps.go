package engine

import (
	"fmt"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
)

// A cached grant is reused for only a second, and its holder has two to answer a recall (HF-32.9, HF-32.15). A slow
// machine can miss both limits without any bug, so the steps in this file start again when that happens.

const missDelay = 20 * time.Millisecond

// hit makes two cached acquires until they have the same grant, and binds their handles.
func (ex *execution) hit(a *actor, s *scenario.Step) error {
	if len(s.Want) != 2 {
		return fmt.Errorf("got %d outcomes, want one for each of two acquires", len(s.Want))
	}
	timeout := ex.timeout(nil)
	for deadline := time.Now().Add(timeout); time.Now().Before(deadline); {
		if same, err := ex.acquireTwice(a, s); same || err != nil {
			return err
		}
		if err := ex.sleep(missDelay); err != nil {
			return err
		}
	}
	return fmt.Errorf("no grant was reused within %s", timeout)
}

// acquireTwice is one attempt of hit. Unless both acquires have the same grant, it releases both handles.
func (ex *execution) acquireTwice(a *actor, s *scenario.Step) (same bool, err error) {
	acquire := func(w scenario.Want) error {
		return ex.acquire(a, &scenario.Step{Verb: "acquire", Args: s.Args, Opts: map[string]string{"cached": "true"}, Want: []scenario.Want{w}})
	}
	release := func(w scenario.Want) error {
		return ex.handleStep(a, &scenario.Step{Verb: "release", Args: []string{w.Bind}, Want: []scenario.Want{{Outcome: "ok"}}})
	}
	first, second := s.Want[0], s.Want[1]
	if err := acquire(first); err != nil {
		return false, err
	}
	if err := release(first); err != nil {
		return false, err
	}
	if err := acquire(second); err != nil {
		return false, err
	}
	if ex.vars[first.Bind].state.GetGrantId() == ex.vars[second.Bind].state.GetGrantId() {
		return true, nil
	}
	return false, release(second)
}

// acquirePatiently repeats an acquire for as long as it fails with SUSPENDED.
func (ex *execution) acquirePatiently(a *actor, s *scenario.Step) error {
	deadline := time.Now().Add(ex.timeout(nil))
	for {
		v := ex.newValue(a, s)
		if err := ex.sendAcquire(a, v, s); err != nil {
			return err
		}
		err := ex.awaitResult(v, s.Want)
		select {
		case <-v.pending.Done():
		default:
			return err
		}
		if r, _ := v.pending.Result(); r.GetReason() != "SUSPENDED" || time.Now().After(deadline) {
			return err
		}
	}
}
