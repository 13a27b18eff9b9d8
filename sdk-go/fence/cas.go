package fence

import (
	"context"
	"fmt"
)

// Store is a key-value store with conditional writes, such as an object store with ETags or a table
// with a version column.
type Store interface {
	// Get returns the value and version of a key. The value of a missing key is "".
	Get(ctx context.Context, key string) (value, version string, err error)
	// Put stores value if the key still has the given version, and reports whether it did.
	Put(ctx context.Context, key, value, version string) (done bool, err error)
}

// CompareAndSet checks token against the [Mark] stored under key and updates the mark. It returns a
// [*StaleError] if the token is stale.
//
// The check is not atomic with a later write, so a caller that pauses in between can still be
// overtaken. To fence a write to the store itself, embed the mark in the value and call
// [Mark.Admit] before the conditional write.
func CompareAndSet(ctx context.Context, store Store, key string, token int64, access Access) error {
	for {
		text, version, err := store.Get(ctx, key)
		if err != nil {
			return fmt.Errorf("fence %s: %w", key, err)
		}
		old, err := ParseMark(text)
		if err != nil {
			return fmt.Errorf("fence %s: %w", key, err)
		}
		mark, ok := old.Admit(token, access)
		if !ok {
			return &StaleError{Resource: key, Token: token, Newer: old.Seen}
		}
		if mark == old {
			return nil
		}
		done, err := store.Put(ctx, key, mark.String(), version)
		if err != nil {
			return fmt.Errorf("fence %s: %w", key, err)
		}
		if done {
			return nil
		}
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("fence %s: %w", key, err)
		}
	}
}
