package locktable_test

import (
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// effectChecker verifies properties of results and events that must hold in every transcript.
type effectChecker struct {
	waiting map[lockcmd.Index]lockcmd.Event // HF-4.2: requests without a final outcome
	granted map[lockcmd.GrantID]bool        // grants that have not ended
	ended   map[lockcmd.SessionID]bool      // sessions that have ended
	highest lockcmd.Token                   // HF-6.1
}

func newEffectChecker() effectChecker {
	return effectChecker{
		waiting: map[lockcmd.Index]lockcmd.Event{},
		granted: map[lockcmd.GrantID]bool{},
		ended:   map[lockcmd.SessionID]bool{},
	}
}

// checkResults verifies the results of a batch. before is the cluster time before the batch.
func (r effectChecker) checkResults(batch lockcmd.Batch, before lockcmd.Millis, effects lockcmd.Effects) error {
	if effects.Index != batch.Index || effects.Time != max(before, batch.Stamp) {
		return fmt.Errorf("effects have the wrong index or time: %d, %d", effects.Index, effects.Time)
	}
	if len(effects.Results) != len(batch.Commands) {
		return fmt.Errorf("wrong number of results: %d", len(effects.Results))
	}
	for i, result := range effects.Results {
		if at := (lockcmd.Index{Entry: batch.Index, Offset: uint32(i)}); result.At != at {
			return fmt.Errorf("result %d is at %v (HF-2.9)", i, result.At)
		}
		if err := r.checkHasEvent(batch.Commands[i], result, effects.Events); err != nil {
			return fmt.Errorf("result %d: %w", i, err)
		}
	}
	return nil
}

func (r *effectChecker) check(batch lockcmd.Batch, before lockcmd.Millis, effects lockcmd.Effects) error {
	if err := r.checkResults(batch, before, effects); err != nil {
		return err
	}
	last := lockcmd.Index{Entry: batch.Index}
	for i, e := range effects.Events {
		if e.At.Entry != batch.Index || e.At.Offset < last.Offset {
			return fmt.Errorf("event %d is at %v after %v (HF-2.9)", i, e.At, last)
		}
		last = e.At
		if err := r.checkEvent(e); err != nil {
			return fmt.Errorf("event %d, %s: %w", i, formatEvent(e), err)
		}
	}
	return nil
}

// checkHasEvent verifies that a new Queued or Granted result has a matching event.
func (r effectChecker) checkHasEvent(c lockcmd.Command, result lockcmd.Result, events []lockcmd.Event) error {
	kinds := map[lockcmd.Outcome][]lockcmd.EventKind{
		lockcmd.Queued: {lockcmd.EventQueued},
		lockcmd.Granted: {
			lockcmd.EventGranted, lockcmd.EventConverted, lockcmd.EventOutcome,
		},
	}[result.Outcome]
	if kinds == nil || result.First != 0 {
		return nil
	}
	if convert, ok := c.(*lockcmd.Convert); ok && result.Outcome == lockcmd.Granted {
		if same := result.Grant.ID == convert.Grant; !same {
			return errors.New("conversion returned a different grant")
		}
		return nil
	}
	found := slices.ContainsFunc(events, func(e lockcmd.Event) bool {
		return slices.Contains(kinds, e.Kind) && e.Session == result.Session &&
			(result.Outcome == lockcmd.Granted || e.Arrival == result.Arrival)
	})
	_, known := r.waiting[result.Arrival]
	if !found && !known {
		return fmt.Errorf("no event for result %q", formatResult(c, result))
	}
	return nil
}

func (r *effectChecker) checkEvent(e lockcmd.Event) error {
	switch e.Kind {
	case lockcmd.EventQueued:
		for arrival, w := range r.waiting {
			if arrival == e.Arrival || e.Request != 0 && w.Session == e.Session && w.Request == e.Request {
				return errors.New("queued twice (HF-7.1)")
			}
		}
		r.waiting[e.Arrival] = e
		return nil
	case lockcmd.EventOutcome:
		queued, ok := r.waiting[e.Arrival]
		if !ok {
			return errors.New("outcome for a request that is not waiting (HF-4.2)")
		}
		delete(r.waiting, e.Arrival)
		if queued.Session != e.Session || queued.Owner != e.Owner || queued.Request != e.Request ||
			queued.Converts != e.Converts || !slices.EqualFunc(queued.Claims, e.Claims, isSameRequest) {
			return fmt.Errorf("outcome does not match the queued request %+v", queued)
		}
		if e.Outcome == lockcmd.Granted {
			return r.checkGrant(e)
		}
	case lockcmd.EventGranted, lockcmd.EventConverted:
		return r.checkGrant(e)
	case lockcmd.EventGrantEnded:
		if !r.granted[e.Grant.ID] {
			return errors.New("an unknown grant ended")
		}
		delete(r.granted, e.Grant.ID)
	case lockcmd.EventSessionEnded:
		if r.ended[e.Session] {
			return errors.New("a session ended twice")
		}
		r.ended[e.Session] = true
	}
	return nil
}

// checkGrant checks a grant that is new, re-entered or converted (HF-6.1, HF-6.3).
func (r *effectChecker) checkGrant(e lockcmd.Event) error {
	g := e.Grant
	isNew := int64(g.Token) == int64(g.ID) && !r.granted[g.ID]
	switch {
	case g.ID <= 0 || g.Token <= 0:
		return fmt.Errorf("grant ID %d or token %d is not positive", g.ID, g.Token)
	case !isNew && !r.granted[g.ID] && len(g.Parents) == 0:
		return errors.New("token of a new grant differs from its ID")
	case isNew && g.Token <= r.highest:
		return fmt.Errorf("new token is not greater than %d", r.highest)
	}
	r.granted[g.ID] = true
	r.highest = max(r.highest, g.Token)
	return nil
}

// impliedByResult reports whether an event only repeats its command's result. Transcripts omit such
// events.
func impliedByResult(results []lockcmd.Result, commands []lockcmd.Command, e lockcmd.Event) bool {
	if int(e.At.Offset) >= len(results) {
		return false
	}
	r, c := results[e.At.Offset], commands[e.At.Offset]
	switch e.Kind {
	case lockcmd.EventQueued:
		return true
	case lockcmd.EventOutcome:
		return e.Arrival == e.At && e.Outcome == r.Outcome
	case lockcmd.EventGranted, lockcmd.EventConverted:
		return r.Outcome == lockcmd.Granted && r.Grant.ID == e.Grant.ID
	case lockcmd.EventGrantEnded:
		release, ok := c.(*lockcmd.Release)
		return ok && release.Grant == e.Grant.ID && r.Outcome == lockcmd.Done
	case lockcmd.EventSessionEnded:
		end, ok := c.(*lockcmd.CloseSession)
		return ok && end.Session == e.Session && r.Outcome == lockcmd.Done
	}
	return false
}

// isSameRequest ignores what can change during a wait: the size of a semaphore, and the slots.
func isSameRequest(a, b lockcmd.Claim) bool {
	a.Permits, a.Slots = b.Permits, b.Slots
	return a == b
}
