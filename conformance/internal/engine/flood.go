package engine

import (
	"context"
	"fmt"
	"slices"

	"github.com/holdfast-dev/holdfast/conformance/internal/command"
	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// flood sends many concurrent acquires, for distinct names or for the same one.
func (ex *execution) flood(a *actor, s *scenario.Step) error {
	steps, err := command.Flood(s)
	if err != nil {
		return err
	}
	all := make([]*value, len(steps))
	offset := ex.history.Len()
	for i, step := range steps {
		all[i] = ex.newValue(a, step)
		if err := ex.sendAcquire(a, all[i], step); err != nil {
			return err
		}
	}
	want := s.Want[0]
	if want.Outcome == "pending" {
		return nil
	}
	if want.Outcome == "queued" {
		return ex.awaitQueuedCount(a, offset, len(steps))
	}
	for _, v := range all {
		if err := ex.awaitResult(v, []scenario.Want{{Outcome: "granted", Conds: want.Conds}}); err != nil {
			return err
		}
	}
	return nil
}

// awaitQueuedCount waits until the server has queued n requests of an actor.
func (ex *execution) awaitQueuedCount(a *actor, offset, n int) error {
	ctx, cancel := context.WithTimeout(ex.ctx, ex.scaled(defaultTimeout))
	defer cancel()
	seen := 0
	e := ex.history.Find(ctx, offset, func(e *v1.WatchLocksResponse) bool {
		if e.GetKind() == v1.LockEventKind_LOCK_EVENT_KIND_QUEUED && slices.Contains(a.link.Sessions(), e.GetSessionId()) {
			seen++
		}
		return seen == n
	})
	if e == nil {
		return fmt.Errorf("only %d of %d requests were queued", seen, n)
	}
	return nil
}
