package admission

import (
	"context"
	"sync"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// maxUsedPerFree is how much of a shared resource a tenant may use for each unit that it leaves
// free. One tenant can therefore take 80%, the next one 80% of the rest, and so on (HF-16.8).
const maxUsedPerFree = 4

// maxPinnedPercent is the share of the connection limit that streams and blocking calls can keep busy. The rest
// serves short calls, such as renewals and those of operators.
const maxPinnedPercent = 95

// Tenant identifies on whose behalf a call runs. An empty field is unknown and is not limited.
type Tenant struct{ Principal, Namespace string }

// usage counts the bytes, or the connections, that each principal and each namespace holds. It has no zero entries.
type usage struct {
	mu    sync.Mutex
	total int64
	bytes map[Tenant]int64 // keys have exactly one field set
}

// add changes a tenant's usage. It returns the larger of the previous values for its principal and
// its namespace, and the previous total.
func (u *usage) add(tenant Tenant, delta int64) (own, total int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.bytes == nil {
		u.bytes = map[Tenant]int64{}
	}
	for _, key := range [...]Tenant{{Principal: tenant.Principal}, {Namespace: tenant.Namespace}} {
		if key == (Tenant{}) {
			continue
		}
		own = max(own, u.bytes[key])
		u.bytes[key] += delta
		if u.bytes[key] == 0 {
			delete(u.bytes, key)
		}
	}
	u.total += delta
	return own, u.total - delta
}

// Reserve admits a stream or a blocking call, closing idle connections if necessary, or returns
// RATE_LIMITED. Reserve and release must be called on the handler's goroutine.
func (b *Budget) Reserve(ctx context.Context, tenant Tenant) (release func(), rejection *v1.Error) {
	e := exchangeFrom(ctx)
	if e != nil {
		if !e.conn.pin(tenant) {
			if e.request.ProtoMajor == 1 {
				e.Header().Set("Connection", "close") // Retries would keep it from becoming idle.
			}
			return nil, b.overloaded("the remaining connections are kept for short calls, and for other principals and namespaces")
		}
		e.longLived = true
	}
	b.reserved.Add(CallBytes)
	own, _ := b.longLived.add(tenant, CallBytes)
	release = func() {
		if e != nil {
			e.longLived = false
			e.conn.unpin()
		}
		b.reserved.Add(-CallBytes)
		b.longLived.add(tenant, -CallBytes)
	}
	switch limit := longLivedPercent * b.onePercent; {
	case !b.reclaim(limit):
		rejection = b.overloaded("connections, streams and blocking calls use %d%% of the memory limit", longLivedPercent)
	case !b.reclaim(limit - own/maxUsedPerFree):
		rejection = b.overloaded("the remaining memory for streams and blocking calls is kept for other principals and namespaces")
	default:
		return release, nil
	}
	release()
	return nil, rejection
}

// pin counts a long-lived call, and reports whether it may keep the connection busy. The tenant of the first call is
// charged for the connection until the last one ends.
func (c *conn) pin(tenant Tenant) bool {
	c.pinMu.Lock()
	defer c.pinMu.Unlock()
	if c.pins == 0 {
		own, total := c.budget.pinned.add(tenant, +1)
		if total+own/maxUsedPerFree >= c.budget.maxConnections()*maxPinnedPercent/100 {
			c.budget.pinned.add(tenant, -1)
			return false
		}
		c.pinnedBy = tenant
	}
	c.pins++
	return true
}

func (c *conn) unpin() {
	c.pinMu.Lock()
	defer c.pinMu.Unlock()
	c.pins--
	if c.pins == 0 {
		c.budget.pinned.add(c.pinnedBy, -1)
	}
}

// ReserveBatch sets memory aside for a response of up to responseBytes until it has been encoded,
// or returns RATE_LIMITED. Call it at most once per request. It does nothing on a server without a
// ConnectionLimit.
func (b *Budget) ReserveBatch(ctx context.Context, tenant Tenant, responseBytes int) *v1.Error {
	e := exchangeFrom(ctx)
	if e == nil {
		return nil
	}
	size := int64(batchMemoryFactor * responseBytes)
	own, total := b.batches.add(tenant, size)
	// A single batch may exceed the budget; otherwise it could never run.
	if total > 0 && total+size+own/maxUsedPerFree > batchPercent*b.onePercent {
		b.batches.add(tenant, -size)
		return b.overloaded("too many large batches are in progress")
	}
	e.onEncoded = func() { b.batches.add(tenant, -size) }
	return nil
}
