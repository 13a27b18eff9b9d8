package scenario

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

const (
	maxConflicts   = 10 // that are reported
	catchUpTimeout = 5 * time.Second
)

// tableChecker detects conflicting locks on a table and its rows. It assumes that one owner's claims never
// overlap. It needs no clock: a holder calls releasing before it sends its release, so a correct server
// cannot grant a conflicting lock while a valid holder is still recorded here.
type tableChecker struct {
	mu        sync.Mutex
	holders   map[string][]holder // keyed by lock name, including the table's
	conflicts []error
}

type holder struct {
	grant interface{ Check() error } // returns nil unless the lock has been lost
	holdfast.Claim
}

// granted records a new holder and checks it for conflicts.
func (t *tableChecker) granted(h holder) {
	t.mu.Lock()
	defer t.mu.Unlock()
	check := func(others []holder) {
		for _, other := range others {
			if (h.Mode == holdfast.Exclusive || other.Mode == holdfast.Exclusive) && other.grant.Check() == nil && len(t.conflicts) < maxConflicts {
				t.conflicts = append(t.conflicts, fmt.Errorf("%s was granted (%s) while %s is still held (%s)", h.Name, h.Mode, other.Name, other.Mode))
			}
		}
	}
	if h.Name == table {
		for _, others := range t.holders {
			check(others)
		}
	} else {
		check(t.holders[h.Name])
		check(t.holders[table])
	}
	if t.holders == nil {
		t.holders = map[string][]holder{}
	}
	t.holders[h.Name] = append(t.holders[h.Name], h)
}

// releasing must be called before h is released.
func (t *tableChecker) releasing(h holder) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if rest := slices.DeleteFunc(t.holders[h.Name], func(other holder) bool { return other == h }); len(rest) > 0 {
		t.holders[h.Name] = rest
	} else {
		delete(t.holders, h.Name)
	}
}

// result returns the conflicts so far.
func (t *tableChecker) result() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return errors.Join(t.conflicts...)
}

// eventChecker applies tableChecker to the server's events. Clients observe an overlap only if both
// receive their grants before either releases, whereas events reveal even the shortest one.
type eventChecker struct {
	tableChecker
	grants atomic.Int64
	gap    atomic.Bool // some events were missed
	stop   context.CancelFunc
}

// eventGrant is a grant ID taken from an event. The grant is valid until another event ends it.
type eventGrant int64

func (eventGrant) Check() error { return nil }

// watchTable checks the table's events until finish is called. It returns once the stream is established.
func watchTable(ctx context.Context, client *holdfast.Client) (*eventChecker, error) {
	ctx, stop := context.WithCancel(ctx)
	c, established := &eventChecker{stop: stop}, make(chan error, 1)
	go func() {
		defer close(established)
		var first sync.Once
		for e, err := range client.WatchLocks(ctx, table) {
			first.Do(func() { established <- err })
			if err != nil {
				c.handleGap()
				continue
			}
			c.observe(e)
		}
	}()
	if err := errors.Join(<-established, ctx.Err()); err != nil {
		stop()
		return nil, fmt.Errorf("watch the table: %w", err)
	}
	return c, nil
}

func (c *eventChecker) observe(e holdfast.LockEvent) {
	for _, claim := range e.Claims {
		switch h := (holder{eventGrant(e.GrantID), claim}); e.Kind {
		case holdfast.EventGranted:
			c.granted(h)
			c.grants.Add(1)
		case holdfast.EventReleased, holdfast.EventExpired, holdfast.EventRevoked:
			c.releasing(h)
		}
	}
}

// handleGap discards the holders, because their releases may have been missed.
func (c *eventChecker) handleGap() {
	c.gap.Store(true)
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.holders)
}

// finish waits for an event for each of the clients' grants, and returns the conflicts. After a gap, the
// counts cannot match.
func (c *eventChecker) finish(ctx context.Context, grants int64) error {
	defer c.stop()
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	for c.grants.Load() < grants && !c.gap.Load() {
		if err := load.Sleep(ctx, 5*time.Millisecond); err != nil {
			return fmt.Errorf("observed %d grant events for %d successful acquires: %w", c.grants.Load(), grants, err)
		}
	}
	return c.result()
}
