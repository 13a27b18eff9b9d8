package watch

import (
	"context"
	"errors"
	"strings"
	"testing"
)

// next blocks until it can return at least one event or an error.
func next(ctx context.Context, s *Subscription) (items []Item, err error) {
	for {
		more, err := s.Read(func(i *Item) error { items = append(items, *i); return nil })
		if err == nil && !more {
			_, err = s.Wait(ctx, context.Background(), nil)
		}
		if err != nil || len(items) > 0 {
			return items, err
		}
	}
}

// drain returns all pending events without blocking.
func drain(t *testing.T, s *Subscription) (items []Item) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for {
		more, err := next(ctx, s)
		if errors.Is(err, context.Canceled) {
			return items
		}
		if err != nil {
			t.Fatal(err)
		}
		items = append(items, more...)
	}
}

// HF-10.6: with a limit on the event count alone, stalled watchers could pin gigabytes.
func TestReadIsLimitedByBytes(t *testing.T) {
	f := newFeed(t, Config{})
	subscriptions := []*Subscription{f.prefix("", ""), f.prefix("", f.startCursor())}
	for range 10 {
		f.events(grantedAt(strings.Repeat("a", maxReadBytes/2)))
	}
	for i, s := range subscriptions {
		items, err := next(t.Context(), s)
		if rest := drain(t, s); len(items) != 2 || len(rest) != 8 || err != nil {
			t.Errorf("subscription %d got %d events and then %d: %v", i, len(items), len(rest), err)
		}
	}
}

// Each Read must be short, so that a subscription that is catching up cannot starve others.
func TestCatchUpScanIsBounded(t *testing.T) {
	f := newFeed(t, Config{})
	for range maxScanEvents + 1 {
		f.events(grantedAt("busy"))
	}
	s := f.prefix("quiet", f.startCursor())
	if more, err := s.Read(nil); !more || err != nil || s.next != maxScanEvents {
		t.Errorf("Read examined %d events and returned %v, %v; want maxScanEvents, true, nil", s.next, more, err)
	}
}
