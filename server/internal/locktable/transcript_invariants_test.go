package locktable_test

import (
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// effectChecker verifies properties of results and events that must hold in every transcript.
type effectChecker struct {
	waiting map[locktable.Index]locktable.Event // HF-4.2: requests without a final outcome
	granted map[locktable.GrantID]bool          // grants that have not ended
	ended   map[locktable.SessionID]bool        // sessions that have ended
	highest locktable.Token                     // HF-6.1
}

func newEffectChecker() effectChecker {
	return effectChecker{
		waiting: map[locktable.Index]locktable.Event{},
		granted: map[locktable.GrantID]bool{},
		ended:   map[locktable.SessionID]bool{},
	}
}

// checkResults verifies the results of a batch. before is the cluster time before the batch.
func (r effectChecker) checkResults(batch locktable.Batch, before locktable.Millis, effects locktable.Effects) error {
	if effects.Index != batch.Index || effects.Time != max(before, batch.Stamp) {
		return fmt.Errorf("effects have the wrong index or time: %d, %d", effects.Index, effects.Time)
	}
	if len(effects.Results) != len(batch.Commands) {
		return fmt.Errorf("wrong number of results: %d", len(effects.Results))
	}
	for i, result := range effects.Results {
		if at := (locktable.Index{Entry: batch.Index, Offset: uint32(i)}); result.At != at {
			return fmt.Errorf("result %d is at %v (HF-2.9)", i, result.At)
		}
		if err := r.checkHasEvent(batch.Commands[i], result, effects.Events); err != nil {
			return fmt.Errorf("result %d: %w", i, err)
		}
	}
	return nil
}

func (r *effectChecker) check(batch locktable.Batch, before locktable.Millis, effects locktable.Effects) error {
	if err := r.checkResults(batch, before, effects); err != nil {
		return err
	}
	last := locktable.Index{Entry: batch.Index}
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
func (r effectChecker) checkHasEvent(c locktable.Command, result locktable.Result, events []locktable.Event) error {
	kinds := map[locktable.Outcome][]locktable.EventKind{
		locktable.Queued: {locktable.EventQueued},
		locktable.Granted: {
			locktable.EventGranted, locktable.EventConverted, locktable.EventOutcome,
		},
	}[result.Outcome]
	if kinds == nil || result.First != 0 {
		return nil
	}
	if convert, ok := c.(*locktable.Convert); ok && result.Outcome == locktable.Granted {
		if same := result.Grant.ID == convert.Grant; !same {
			return errors.New("conversion returned a different grant")
		}
		return nil
	}
	found := slices.ContainsFunc(events, func(e locktable.Event) bool {
		return slices.Contains(kinds, e.Kind) && e.Session == result.Session &&
			(result.Outcome == locktable.Granted || e.Arrival == result.Arrival)
	})
	_, known := r.waiting[result.Arrival]
	if !found && !known {
		return fmt.Errorf("no event for result %q", formatResult(c, result))
	}
	return nil
}

func (r *effectChecker) checkEvent(e locktable.Event) error {
	switch e.Kind {
	case locktable.EventQueued:
		for arrival, w := range r.waiting {
			if arrival == e.Arrival || e.Request != 0 && w.Session == e.Session && w.Request == e.Request {
				return errors.New("queued twice (HF-7.1)")
			}
		}
		r.waiting[e.Arrival] = e
		return nil
	case locktable.EventOutcome:
		queued, ok := r.waiting[e.Arrival]
		if !ok {
			return errors.New("outcome for a request that is not waiting (HF-4.2)")
		}
		delete(r.waiting, e.Arrival)
		if queued.Session != e.Session || queued.Owner != e.Owner || queued.Request != e.Request ||
			queued.Converts != e.Converts || !slices.Equal(queued.Claims, e.Claims) {
			return fmt.Errorf("outcome does not match the queued request %+v", queued)
		}
		if e.Outcome == locktable.Granted {
			return r.checkGrant(e)
		}
	case locktable.EventGranted, locktable.EventConverted:
		return r.checkGrant(e)
	case locktable.EventGrantEnded:
		if !r.granted[e.Grant.ID] {
			return errors.New("an unknown grant ended")
		}
		delete(r.granted, e.Grant.ID)
	case locktable.EventSessionEnded:
		if r.ended[e.Session] {
			return errors.New("a session ended twice")
		}
		r.ended[e.Session] = true
	}
	return nil
}

// checkGrant checks a grant that is new, re-entered or converted (HF-6.1, HF-6.3).
func (r *effectChecker) checkGrant(e locktable.Event) error {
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
func impliedByResult(results []locktable.Result, commands []locktable.Command, e locktable.Event) bool {
	if int(e.At.Offset) >= len(results) {
		return false
	}
	r, c := results[e.At.Offset], commands[e.At.Offset]
	switch e.Kind {
	case locktable.EventQueued:
		return true
	case locktable.EventOutcome:
		return e.Arrival == e.At && e.Outcome == r.Outcome
	case locktable.EventGranted, locktable.EventConverted:
		return r.Outcome == locktable.Granted && r.Grant.ID == e.Grant.ID
	case locktable.EventGrantEnded:
		release, ok := c.(*locktable.Release)
		return ok && release.Grant == e.Grant.ID && r.Outcome == locktable.Done
	case locktable.EventSessionEnded:
		end, ok := c.(*locktable.CloseSession)
		return ok && end.Session == e.Session && r.Outcome == locktable.Done
	}
	return false
}
