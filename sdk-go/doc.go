// Package holdfast is the Go client for Holdfast, a distributed lock service.
//
// # Acquiring a lock
//
// A [Client] connects to one cluster. A [Lock] describes what to acquire, and a [Handle] represents
// a held lock.
//
//	c, err := holdfast.New(ctx, holdfast.Endpoints("http://127.0.0.1:7480"))
//	defer c.Close(ctx)
//
//	h, err := c.Lock("orders/42").Acquire(ctx)
//	defer h.Release(ctx)
//	work(h.Context(), h.Token())
//
// Locks are exclusive by default; use [Lock.Shared] for readers. Names are hierarchical, so a lock
// on "orders" also covers "orders/42". [Client.LockAll] acquires several locks atomically. Acquire
// waits until its context is done or the [WithWaitLimit] expires; [Lock.TryAcquire] does not wait.
//
// # Losing a lock
//
// Locks belong to a session, which the client renews in the background every third of its TTL. If
// renewals fail, a handle first becomes at risk ([Handle.AtRisk]) and is then lost ([Handle.Lost]),
// before the server can expire the session and grant the lock to another client. Loss is permanent:
// the client never reacquires a lock automatically.
//
// Run the protected work under [Handle.Context], which is cancelled on loss, and call
// [Handle.Check] before each irreversible step.
//
// # Fencing
//
// A process can be paused between Check and a write, and lose its lock in the meantime. Only the
// protected resource can reject such a write. For that purpose every grant has an increasing
// fencing token ([Handle.Token]). Package fence checks tokens for SQL databases, HTTP handlers and
// compare-and-set stores.
//
// # Scopes and owners
//
// An acquire that uses the context of a handle ([Handle.Context], [Handle.Bind], [Lock.Do]) is
// nested in that handle. It does not wait for the enclosing handles, but it waits for every other
// holder, so goroutines that share a context exclude each other. The exception is [Lock.Acquire] of
// a lock that the innermost handle already holds, which re-enters it without an RPC. Each handle is
// then released separately.
//
// [WithOwner] lets several acquires share locks on purpose, and [WithoutReentry] makes an acquire
// wait even for its enclosing handles. [Client.Run] releases a function's locks when it returns,
// and retries it after a deadlock.
//
// # Errors and retries
//
// A failed call returns an [*Error], or a [*LostError] if the lock was lost. Match them with
// [errors.Is] and the Err variables. Contention is reported as [ErrHeld] or [ErrWaitLimit], and by
// TryAcquire as ok == false.
//
// The client retries transient failures until the context is done. Retries of a lock operation
// reuse its request ID, so the server executes it at most once. If the context has no deadline,
// calls that do not wait for a lock time out after 10s; see [WithCallTimeout].
//
// # System suspend
//
// On Linux, deadlines use CLOCK_BOOTTIME, which includes time spent suspended. On other systems, a
// forward jump of the wall clock by more than a second is treated as a suspend, and all locks are
// lost.
//
// References such as HF-11.5 are clauses of docs/reference/semantics.md in the repository.
package holdfast
