package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/command"
	"github.com/holdfast-dev/holdfast/conformance/internal/match"
	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// watch starts a lock watch or an election observer.
func (ex *execution) watch(a *actor, s *scenario.Step) error {
	cursor, err := ex.resolve("cursor", s.Opt("cursor"))
	if err != nil {
		return err
	}
	v := ex.newValue(a, s)
	ex.bind(s.Want[0].Bind, v)
	v.pending = a.driver.SendWith(command.Watch(s, a.client, cursor[0]), v.addEvent)
	if s.Verb == "observe" {
		return nil
	}
	// The initial PROGRESS event confirms that the watch is established.
	ctx, cancel := context.WithTimeout(ex.ctx, ex.scaled(defaultTimeout))
	defer cancel()
	if v.awaitEvent(ctx, func(e *pb.Event) bool { return e.GetRow().GetCells()["kind"] == "PROGRESS" }) == nil {
		return errors.New("watch did not deliver its initial PROGRESS event")
	}
	return nil
}

func (ex *execution) startRunHelper(a *actor, s *scenario.Step) error {
	v := ex.newValue(a, s)
	ex.bind(s.Want[0].Bind, v)
	v.pending = a.driver.SendWith(command.Run(s, a.client), v.addEvent)
	ctx, cancel := context.WithTimeout(ex.ctx, ex.scaled(defaultTimeout))
	defer cancel()
	go func() {
		select {
		case <-v.pending.Done():
			cancel()
		case <-ctx.Done():
		}
	}()
	if v.awaitEvent(ctx, func(e *pb.Event) bool { return e.GetKind() == pb.EventKind_EVENT_KIND_STEP }) == nil {
		r, _ := v.pending.Result()
		if r.GetReason() == "UNSUPPORTED" {
			return UnsupportedError{a.variant}
		}
		return fmt.Errorf("no STEP event from the Run command: %s", match.ResultText(r))
	}
	return nil
}

// expectEvent executes a sees step, which waits for a handle notification or a stream item.
func (ex *execution) expectEvent(s *scenario.Step) error {
	v, err := ex.variable(s.Args[0])
	if err != nil {
		return err
	}
	w := s.Want[0]
	timeout := ex.timeout(w.Conds)
	ctx, cancel := context.WithTimeout(ex.ctx, timeout)
	defer cancel()
	if v.pending != nil && v.state == nil { // stop waiting shortly after a stream ends
		go func() {
			select {
			case <-v.pending.Done():
				time.AfterFunc(time.Second, cancel)
			case <-ctx.Done():
			}
		}()
	}
	var failure error
	var e *receivedEvent
	for range max(1, w.Count) {
		e = v.awaitEvent(ctx, func(e *pb.Event) bool {
			var matched bool
			matched, failure = match.Event(e, w, ex.resolve)
			return matched || failure != nil
		})
		if e == nil || failure != nil {
			break
		}
	}
	switch {
	case failure != nil:
		return failure
	case e == nil && v.result().GetReason() == "UNSUPPORTED":
		return UnsupportedError{v.actor.variant}
	case e == nil && v.result() != nil && v.state == nil:
		return fmt.Errorf("the stream ended with %s; received%s", match.ResultText(v.result()), v.eventsText())
	case e == nil && v.pending != nil && v.state == nil:
		return fmt.Errorf("no matching event within %s; received%s", timeout, v.eventsText())
	case e == nil:
		return fmt.Errorf("no matching event within %s", timeout)
	}
	if w.Outcome == "lost" || w.Outcome == "ended" {
		ex.mu.Lock()
		v.lossExpected = true
		ex.mu.Unlock()
		if want := w.Conds["reason"]; want != "" && want != e.GetLost() {
			return fmt.Errorf("loss reason = %q, want %q", e.GetLost(), want)
		}
	}
	if err := match.Rows(v.consumedRows(), s.Want[1:], ex.resolve); err != nil {
		return err
	}
	if w.Bind != "" {
		if err := ex.bindGrant(ctx, w.Bind, e.GetRow()); err != nil {
			return err
		}
	}
	bounds := map[string]string{"after": "0s"} // the event must not precede start-timer
	maps.Copy(bounds, w.Conds)
	delete(bounds, "within") // counts from the start of the step, and was enforced above
	return ex.checkTiming(e.at.Sub(ex.timerStart), bounds)
}

// result returns the result of the variable's command, or nil if there is none yet.
func (v *value) result() *pb.Result {
	if v.pending == nil {
		return nil
	}
	select {
	case <-v.pending.Done():
		r, _ := v.pending.Result()
		return r
	default:
		return nil
	}
}

// consumedRows returns the items of a stream up to and including the last one that a step matched.
func (v *value) consumedRows() []*pb.Row {
	v.mu.Lock()
	defer v.mu.Unlock()
	var rows []*pb.Row
	for _, e := range v.events {
		if e.used && e.GetRow() != nil {
			rows = append(rows, e.GetRow())
		}
	}
	return rows
}

func (v *value) eventsText() string {
	v.mu.Lock()
	defer v.mu.Unlock()
	text := " nothing"
	for i, e := range v.events {
		if i == 0 {
			text = ":"
		}
		text += "\n            " + match.RowText(e.GetRow())
	}
	return text
}
