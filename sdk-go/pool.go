package holdfast

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"sync"
)

// maxPreferredSlots is the server's limit on the preferences of a claim (HF-27.10).
const maxPreferredSlots = 64

// Pool hands out any free one of a list of items, such as test devices or worker IDs. It is a numbered
// [Semaphore] with one permit for each item, and prefers the items that it has held most recently (HF-11.41). A Pool is
// safe for concurrent use.
type Pool[T any] struct {
	semaphore *Semaphore
	items     []T
	invalid   error // why the items cannot form a pool

	mu     sync.Mutex
	recent []int // slots, newest first
}

// NewPool returns a pool of a copy of items. All users of the name must list the same items in the same order; the
// server can check only their number. If there are none, or two are equal under ==, every acquire returns
// [ErrInvalidArgument]. The options are defaults for its acquires.
func NewPool[T any](c *Client, name string, items []T, defaults ...AcquireOption) *Pool[T] {
	permits, err := len(items), checkItems(items)
	if err != nil {
		permits = -1 // so that the result of Semaphore is refused too
	}
	return &Pool[T]{semaphore: c.Semaphore(name, permits, defaults...), items: slices.Clone(items), invalid: err}
}

// Semaphore returns the request for one item, for use with [Client.All], [Client.Declare] or
// [Client.AcquireDetached]. The slot of its grant is the index of the item.
func (p *Pool[T]) Semaphore() *Semaphore {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.semaphore.Numbered(p.recent...)
}

// Acquire is like [Lock.Acquire], and also returns the item.
func (p *Pool[T]) Acquire(ctx context.Context, opts ...AcquireOption) (item T, h *Handle, err error) {
	if p.invalid != nil {
		return item, nil, p.invalid
	}
	h, err = p.Semaphore().acquirePlain(ctx, p.semaphore.config(opts))
	if err != nil {
		return item, nil, err
	}
	return p.use(h), h, nil
}

// TryAcquire is like [Lock.TryAcquire], and also returns the item. ok is false if all items are taken.
func (p *Pool[T]) TryAcquire(ctx context.Context, opts ...AcquireOption) (item T, h *Handle, ok bool, err error) {
	if p.invalid != nil {
		return item, nil, false, p.invalid
	}
	h, ok, err = tryResult(p.Semaphore().acquirePlain(ctx, p.semaphore.tryConfig(opts)))
	if !ok {
		return item, nil, false, err
	}
	return p.use(h), h, true, nil
}

// Do is like [Lock.Do], and also passes the item to fn.
func (p *Pool[T]) Do(ctx context.Context, fn func(ctx context.Context, item T, h *Handle) error, opts ...AcquireOption) error {
	if p.invalid != nil {
		return p.invalid
	}
	return p.Semaphore().Do(ctx, func(ctx context.Context, h *Handle) error { return fn(ctx, p.use(h), h) }, opts...)
}

// checkItems refuses an empty list, and a repeated item, which two holders would get at once. The error shows no
// item, because it may be a credential.
func checkItems[T any](items []T) error {
	if len(items) == 0 {
		return &Error{Reason: ErrInvalidArgument, Field: "items", Limit: "at least 1", Message: "items: a pool needs at least one item"}
	}
	seen := make(map[any]int, len(items))
	for i, item := range items {
		if !reflect.ValueOf(&items[i]).Elem().Comparable() {
			continue
		}
		if first, ok := seen[item]; ok {
			return &Error{Reason: ErrInvalidArgument, Field: "items",
				Message: fmt.Sprintf("items: item %d repeats item %d, so it would have two holders", i, first)}
		}
		seen[item] = i
	}
	return nil
}

// use returns the item of a new handle, whose slot checkSlots has verified, and prefers it from now on.
func (p *Pool[T]) use(h *Handle) T {
	slot := h.Slots()[0]
	p.mu.Lock()
	defer p.mu.Unlock()
	p.recent = slices.Insert(slices.DeleteFunc(p.recent, func(s int) bool { return s == slot }), 0, slot)
	p.recent = p.recent[:min(len(p.recent), maxPreferredSlots)]
	return p.items[slot]
}
