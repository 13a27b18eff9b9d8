// Package holdfast is the Go client for Holdfast, a distributed lock service.
//
// # Acquiring a lock
//
// A [Client] connects to one cluster. A [Lock] describes what to acquire, and a [Handle] represents
// a held lock.
//
//	c, err := holdfast.New(holdfast.Endpoints("http://127.0.0.1:7480"))
//	defer c.Close(ctx)
//
//	err = c.Lock("orders/42").Do(ctx, func(ctx context.Context, h *holdfast.Handle) error {
//		return work(ctx, h.Token())
//	})
//
// Locks are exclusive by default; use [Lock.Shared] for readers. Names are hierarchical, so a lock
// on "orders" also covers "orders/42". [Client.All] combines several locks into one. [Lock.Do] and
// [Lock.Acquire] wait until their context is done or the [WithWaitLimit] expires; [Lock.TryAcquire]
// does not wait. [Client.Close] waits for held locks to be released.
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
// # Nested locks
//
// Every acquire waits for every other holder, including those in the same program. An acquire that
// uses the context of a handle ([Lock.Do], [Handle.Context], [Handle.Bind]) is in the block of that
// handle. This lets the server detect deadlocks, but never grants entry: an acquire that would wait
// for its own block returns [ErrSelfDeadlock].
//
// To enter a held lock, use [Client.ReentrantLock], [WithParent] or [WithOwner]. To wait until the
// block has ended, use [InBackground]. [Client.Run] retries a function after a deadlock.
//
// # Coordination
//
// A [Pool] hands out any free item of a list, a [Group] divides partitions among processes, and an
// [Election] chooses one leader. [Client.Under] works under a lock that another process acquired.
//
// # Errors and retries
//
// A failed call returns an [*Error], or a [*LostError] if the lock was lost. Match them with
// [errors.Is] and the Err constants. Contention is reported as [ErrHeld] or [ErrWaitLimit], and by
// TryAcquire as ok == false. A freeze, a move or a recovery is not contention, but [ErrSuspended].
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
