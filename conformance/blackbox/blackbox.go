// Package blackbox checks that a history is linearizable using only the calls and responses of
// clients. Unlike package check, it uses neither the log nor the log positions in responses:
// Porcupine searches for a valid sequential order.
//
// The sequential specification in lock.go is a reentrant FIFO read-write lock with increasing
// fencing tokens. It shares no logic with package model, so that a misreading of the semantics is
// unlikely to affect both.
package blackbox

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/holdfast-dev/holdfast/conformance/check"
)

// checkTimeout bounds the search for one lock. An inconclusive search counts as a failure.
const checkTimeout = 5 * time.Minute

var lockModel = porcupine.Model{
	Init: func() any { return state{} },
	Step: func(s, in, out any) (bool, any) { return s.(state).step(in.(Input), out.(Output)) },
	Equal: func(a, b any) bool {
		return a.(state).equal(b.(state))
	},
	DescribeOperation: func(in, out any) string { return describe(in.(Input), out.(Output)) },
	DescribeState:     func(s any) string { return s.(state).String() },
}

func describe(in Input, out Output) string {
	text := kindNames[in.Kind]
	switch in.Kind {
	case Enqueue, Await:
		text += fmt.Sprintf(" %s/%d", in.Owner, in.Request)
		if in.Shared {
			text += " S"
		}
	case Release:
		text += fmt.Sprintf(" s%d #%d", in.Session, in.Grant)
	case End:
		return fmt.Sprintf("end s%d", in.Session)
	}
	if out.Outcome == "" {
		return text + " -> ?"
	}
	text += " -> " + strings.ToLower(out.Outcome)
	if out.Token != 0 {
		text += fmt.Sprintf(" #%d token %d x%d", out.Grant, out.Token, out.Depth)
	}
	return text
}

// Check verifies each lock in a history and returns the number of operations checked. On failure it
// writes an HTML visualization to dir, unless dir is empty.
func Check(h check.History, dir string) (operations int, err error) {
	locks, err := Operations(h)
	if err != nil {
		return 0, err
	}
	for _, lock := range slices.Sorted(maps.Keys(locks)) {
		operations += len(locks[lock])
		result, info := porcupine.CheckOperationsVerbose(lockModel, locks[lock], checkTimeout)
		if result == porcupine.Ok {
			continue
		}
		err := fmt.Errorf("lock %s: history of %d operations is not linearizable", lock, len(locks[lock]))
		if result == porcupine.Unknown {
			err = fmt.Errorf("lock %s: checking %d operations timed out after %v", lock, len(locks[lock]), checkTimeout)
		}
		return operations, visualize(err, dir, lock, info)
	}
	return operations, nil
}

// visualize writes Porcupine's visualization to dir and adds its path to failure.
func visualize(failure error, dir, lock string, info porcupine.LinearizationInfo) error {
	if dir == "" {
		return failure
	}
	path := filepath.Join(dir, "lock-"+lock+".html")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("%w (cannot write visualization: %w)", failure, err)
	}
	if err := porcupine.VisualizePath(lockModel, info, path); err != nil {
		return fmt.Errorf("%w (cannot write visualization: %w)", failure, err)
	}
	return fmt.Errorf("%w: see %s", failure, path)
}
