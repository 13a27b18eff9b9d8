// Package sleep provides pauses that end when a context is done.
package sleep

import (
	"context"
	"time"
)

// For waits until d has passed or ctx is done. It returns false if ctx is done.
func For(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Repeat calls do at once, and again after each pause, until ctx is done.
func Repeat(ctx context.Context, pause time.Duration, do func()) {
	do()
	for For(ctx, pause) {
		do()
	}
}
