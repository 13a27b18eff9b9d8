/**
 * The public types of locks, handles and owners, and of their options. They are declared together because they refer
 * to each other: a lock returns a handle, which has an owner, which returns locks.
 */
import type { HoldfastError, LostError, LostReason } from "../errors.js";
import type { asyncDispose } from "../platform/dispose.js";
import type { Session } from "../session/session.js";
import type { Hold, OwnerState } from "../session/state.js";
import type { HoldSpan } from "../telemetry.js";
import type { Claim, DeadlockAction, Mode, ReleaseRequest } from "../types.js";
import type { HandleRef } from "./abandoned.js";
import type { Identity, RunAttempt } from "./attempt.js";
import type { Use } from "./cached_grant.js";
import type { Declaration } from "./declaration.js";
import type { HandleEvents } from "./handle_events.js";

type Listener<E> = ((event: E) => unknown) | { handleEvent(event: E): unknown };

/**
 * An immutable description of one or more claims to acquire atomically. Creating a `Lock` does not
 * contact the server, and the same `Lock` can be acquired repeatedly and concurrently.
 */
export interface Lock {
  /** The names to acquire, with their modes. */
  readonly claims: readonly Claim[];

  /** Returns a copy whose claims are all shared (a read lock). */
  shared(): Lock;

  /** Returns a copy whose claims are all exclusive (a write lock). */
  exclusive(): Lock;

  /** Returns a copy whose claims all have `mode`. Throws `INVALID_MODE` for an unknown mode. */
  mode(mode: Mode): Lock;

  /**
   * Waits until the lock is granted and returns a handle, which the caller must release. Network
   * failures are retried while the session is alive.
   *
   * @throws `WAIT_LIMIT_REACHED` if `waitMs` elapses, or `HELD` if `waitMs` is 0 and the lock is
   * taken.
   * @throws `SUSPENDED` instead of those two if a freeze, a move or a recovery is the cause (HF-4.14), or if the
   * holder of a cached grant does not answer its recall within another 2 s (HF-32.15).
   * @throws `CANCELLED` if `signal` is aborted.
   * @throws `SELF_DEADLOCK` if it would wait for the lock of an enclosing block (HF-11.5).
   * @throws `DEADLOCK_VICTIM` if the wait is aborted to break a deadlock (HF-8.4).
   * @throws `UNAVAILABLE` if no session can be opened within `callTimeoutMs`, or no outcome arrives
   * within `waitMs` plus `callTimeoutMs`.
   */
  acquire(options?: AcquireOptions): Promise<Handle>;

  /** Acquires the lock without waiting. Returns undefined if another owner has it, and otherwise fails like `acquire`. */
  tryAcquire(options?: Omit<AcquireOptions, "waitMs">): Promise<Handle | undefined>;

  /**
   * Acquires the lock, runs a function, and releases the lock. The function, and the tasks that it starts, are the
   * lock's block until the function ends. They enter the lock only through a reentrant lock, `parent` or `owner`
   * (HF-11.5).
   *
   * @throws `LostError` if the lock was lost and the function did not throw. If the lock is already
   * lost when the grant arrives, the function is not called.
   */
  using<T>(fn: (handle: Handle) => T | Promise<T>): Promise<T>;
  using<T>(options: AcquireOptions, fn: (handle: Handle) => T | Promise<T>): Promise<T>;

  toString(): string;

  /** @internal */
  readonly defaults: AcquireOptions;

  /** @internal */
  readonly reentrant: boolean;
}

/** A number of permits to acquire. It is a `Lock` without modes. */
export type Semaphore = Omit<Lock, "shared" | "exclusive" | "mode">;

/**
 * An acquired lock. Use it to read the fencing token, change modes and release the lock.
 *
 * A lock can be lost at any time. Call `check` before each write, pass `signal` to long-running
 * work, or listen for the `atrisk` and `lost` events (HF-11.3). Concurrent tasks may share a
 * handle, but it cannot be sent to a worker thread: send its `token` or `toJSON()` instead.
 */
export interface Handle extends EventTarget, AsyncDisposable {
  /** The owner of the lock. Acquires that name it share its locks and do not exclude each other (HF-11.5). */
  readonly owner: Owner;

  /**
   * The most urgent request to release the lock so far, or undefined. It comes from an operator or, with
   * `notifyContention`, from a waiter, and is never withdrawn (HF-11.27).
   */
  readonly releaseRequest: ReleaseRequest | undefined;

  /** The lock name. For a handle with several claims, this is the first name. */
  readonly name: string;

  /** The names currently held, with their modes. */
  readonly claims: readonly Claim[];

  /** The slots of its numbered permits in ascending order, or empty. With several such claims, those of the first. */
  readonly slots: readonly number[];

  /**
   * The fencing token. Send it with every access to the protected resource (see
   * `@holdfast/client/fence`). It is greater than that of every earlier grant, except that
   * re-entering a lock keeps its token (HF-5.4), and so does reusing a cached one (HF-32.9). An upgrade issues a new token.
   */
  readonly token: bigint;

  /** The grant ID. Unlike the token, it never changes. */
  readonly grantId: bigint;

  /** The ID of the session that holds the lock. */
  readonly sessionId: bigint;

  /** The grant reference, `GRANT-SESSION`, that `admin.revokeGrant` takes (HF-5.3). */
  readonly ref: string;

  /**
   * A signal that is aborted when the handle is released, or when this lock or the lock of an
   * enclosing block or parent is lost. After a loss, its reason is a `LostError`. Inside `using`, it is also
   * aborted when the enclosing `run` ends or loses a lock. `lead`, `under` and a group abort it to stop their function.
   */
  readonly signal: AbortSignal;

  /** The loss detected so far, or undefined. Unlike `check`, this does not read the clock. */
  readonly lost: LostError | undefined;

  /** The reason of the loss detected so far, or undefined. */
  readonly lostReason: LostReason | undefined;

  /** Whether the session has not been renewed for half of its TTL. */
  readonly atRisk: boolean;

  /** Whether the handle was released. */
  readonly released: boolean;

  /** Whether the lock is still valid. This is the non-throwing form of `check`. */
  readonly held: boolean;

  /** How long the lock stays valid without another renewal, or 0 if it is lost or released. */
  readonly remainingMs: number;

  /**
   * Verifies that the lock is still valid, without contacting the server. It reads the clock, so a
   * process that was paused detects the expiry before its next write (HF-11.2).
   *
   * @throws `LostError` if the lock was lost, or `RELEASED` if the handle was released.
   */
  check(): void;

  /**
   * Releases the lock. It has no effect on a handle that is already released or lost.
   *
   * @throws `UNAVAILABLE` on timeout. The release then continues in the background until it
   * succeeds or the session ends.
   */
  release(): Promise<void>;

  /**
   * Extends the lease, and that of a parent whose token this handle inherited (HF-11.5). Locks without a lease
   * are renewed automatically.
   */
  renew(options?: RenewOptions): Promise<void>;

  /**
   * Converts every claim to exclusive, waiting for other holders to release. If two shared holders
   * both upgrade, they deadlock: one fails with `DEADLOCK_VICTIM` and keeps its shared lock.
   */
  upgrade(options?: ConvertOptions): Promise<void>;

  /**
   * Converts every claim to shared, which admits other readers. The mode is not weakened while
   * other handles of the same owner share the grant.
   *
   * Stop relying on exclusive access before you call this method: a downgrade that throws may still
   * have been applied.
   */
  downgrade(): Promise<void>;

  /**
   * Changes the mode of one claim. The old mode stays held while the call waits for conflicting
   * holders. The mode is not weakened while other handles of the same owner share the grant.
   */
  convert(name: string, mode: Mode, options?: ConvertOptions): Promise<void>;

  /**
   * Releases one name and keeps the handle's other claims. It has no effect while other handles of
   * the same owner share the grant.
   */
  drop(name: string): Promise<void>;

  /**
   * Runs a function as a block of this lock, like `using`, but does not release the lock. Acquires inside it fail if
   * the lock is lost (HF-11.5). Browsers have no async context and pass `{ parent: handle }` instead.
   */
  within<T>(fn: () => PromiseLike<T>): Promise<T>;
  within<T>(fn: () => T): T;

  /**
   * Releases the lock at the end of an `await using` block. It never throws, because that would
   * hide an error from the block. A failed release is logged and continues in the background. To
   * detect a loss, call `check` before the block ends.
   */
  [asyncDispose](): Promise<void>;

  addEventListener<K extends keyof HandleEvents>(
    type: K,
    listener: Listener<HandleEvents[K]> | null,
    options?: boolean | AddEventListenerOptions,
  ): void;
  removeEventListener<K extends keyof HandleEvents>(
    type: K,
    listener: Listener<HandleEvents[K]> | null,
    options?: boolean | EventListenerOptions,
  ): void;

  toString(): string;

  /** Describes the handle for logs. The fencing token is a decimal string. */
  toJSON(): { claims: readonly Claim[]; token: string; ref: string; state: "held" | "released" | "lost" };

  /** @internal */
  readonly hold: Hold;

  /** @internal Set if the grant is cached. */
  readonly use: Use | undefined;

  /** @internal Local time of the acquire, or 0 if telemetry is disabled. */
  readonly acquiredAt: number;

  /** @internal */
  readonly span: HoldSpan | undefined;

  /** @internal */
  readonly declaration: Declaration | undefined;

  /** @internal */
  readonly clientRef: HandleRef;

  /** @internal Like a listener for `lost`, but it lets the handle be garbage collected. */
  onLost(callback: (error: LostError) => void): void;

  /** @internal Aborts `signal` when `other` is aborted. Returns a function that unlinks them. */
  abortWith(other: AbortSignal | undefined): () => void;

  /** @internal Returns the error that `check` would throw, if any. */
  validityError(): HoldfastError | undefined;

  /** @internal Marks the handle as released. Returns false if it already was. */
  markReleased(): boolean;
}

/** The grant under which `client.under` runs a function. It is a `Handle` that cannot release or change its lock. */
export type BorrowedGrant = Omit<
  Handle,
  "release" | "renew" | "upgrade" | "downgrade" | "convert" | "drop" | typeof asyncDispose
>;

/**
 * An explicit owner. All acquires that name it share its locks, wherever they run, so they do not exclude
 * each other (HF-11.5).
 *
 * `client.owner()` returns a new owner without parents. `handle.owner` keeps the parents of its handle.
 */
export interface Owner {
  /** Returns an exclusive `Lock` whose acquires use this owner. */
  lock(name: string, defaults?: Omit<AcquireOptions, "owner" | "parent" | "background">): Lock;

  /** @internal */
  readonly identity: Identity;

  /** @internal The handles that its acquires enter, with their parents. */
  readonly parents: readonly Handle[];

  /** @internal The blocks in which its handle was acquired, innermost first. */
  readonly blocks: readonly Scope[];

  /** @internal Forgets the parents and blocks that have ended. */
  prune(): void;

  /** @internal The `run` that cancels its waits. */
  readonly attempt: RunAttempt<Handle> | undefined;

  /** @internal The owner to use when an acquire names this one. */
  readonly explicit: Owner;

  /** @internal Makes acquires that name this owner enter `handle`, but not the other locks of its `AcquireGroup`. */
  restrictTo(handle: Handle): void;

  /** @internal The owner's state, or undefined if it has none in a live session. */
  readonly state: OwnerState | undefined;

  /** @internal Returns the owner's state in `session`, creating it on first use. */
  stateIn(session: Session): OwnerState;

  /** @internal */
  belongsTo(core: object): boolean;
}

/** @internal One call of a function passed to `using`, `within` or `run`. In Node it follows the async context. */
export interface Scope {
  /** Undefined for `run`. A scope with a handle is a block. */
  readonly handle: Handle | undefined;
  /** The innermost enclosing `run`. */
  readonly attempt: RunAttempt<Handle> | undefined;
  readonly outer: Scope | undefined;
  /** Whether the function has finished. Timers and promises that it left behind still carry the scope. */
  ended: boolean;
  /** The handles to release when it ends, because it has outlasted their `run`. */
  leftovers?: Handle[];
  /** In the block of a group's partition, the member's permit. It encloses the block only for a close (HF-11.9). */
  permit?: Handle;
}

/** Options for acquiring a lock. Durations are in milliseconds. */
export interface AcquireOptions extends Omit<ConvertOptions, "parent"> {
  /** Makes the grant expire after this time unless `handle.renew()` is called. Default: no lease. */
  leaseMs?: number | undefined;
  /** Makes the grant expire after this time regardless of renewals. Default: no limit. */
  maxHoldMs?: number | undefined;
  /**
   * Keeps the lock taken until this long after it was granted, even if it is released or its holder dies sooner;
   * up to 30 days. Re-entry ignores it (HF-11.26). Default: 0.
   */
  minHoldMs?: number | undefined;
  /** Dispatches `releaserequested` when another owner waits for the lock. Re-entry ignores it (HF-11.27). Default: false. */
  notifyContention?: boolean | undefined;
  /**
   * Keeps the grant for up to 1 s after its release, and gives it to this client's next caller without a request.
   * Reuse repeats the fencing token, and a crash blocks the name for the session's TTL (HF-32.8). Default: false.
   */
  cached?: boolean | undefined;
  /** Makes the acquire part of a declared job (HF-11.28). Default: that of its parents or the enclosing `Declaration.run`. */
  declaration?: Declaration | undefined;
  /** How long the names stay unavailable if the grant ends without a clean release, up to 60 s. Default: 0. */
  lockDelayMs?: number | undefined;
  /**
   * Ignores the enclosing blocks and `run`, and waits like an unrelated caller. Use it in a task that the block does
   * not await. It cannot be combined with `owner` or `parent` (HF-11.5). Default: false.
   */
  background?: boolean | undefined;
  /** Text attached to the grant and returned by `getLock`, up to 4 KiB. Default: empty. */
  metadata?: string | undefined;
  /** Acquires with the same owner share its locks and do not exclude each other (HF-11.5). Default: none. */
  owner?: Owner | undefined;
  /**
   * Enters this handle: the request does not wait for it or its parents, but does wait for its other children
   * (HF-11.5). It cannot be combined with `owner`. If it is lost, the acquire throws a `LostError`. Default: none.
   */
  parent?: Handle | BorrowedGrant | undefined;
}

/** Options for a mode conversion. They also apply to acquires. */
export interface ConvertOptions {
  /** The maximum time to wait in the queue, up to 24 h. 0 means no waiting. Default: no limit. */
  waitMs?: number | undefined;
  /** The queue priority, from -100 to 100. Higher values are served first. Default: 0. */
  priority?: number | undefined;
  /** The action to take if this request is chosen as a deadlock victim. Default: `abort-wait`. */
  onDeadlock?: DeadlockAction | undefined;
  /**
   * A handle that is nested in the converted lock, and that the conversion does not wait for (HF-5.4). Default: in
   * Node, the enclosing blocks that have entered the lock.
   */
  parent?: Handle | undefined;
  /** Cancels the wait. The call rejects with `CANCELLED`, whose `cause` is the signal's reason. */
  signal?: AbortSignal | undefined;
}

/** Options for `Handle.renew` (HF-11.26). */
export interface RenewOptions {
  /** Changes the duration of an existing lease, but never moves its deadline earlier. Default: unchanged. */
  leaseMs?: number | undefined;
  /** If positive, replaces the minimum hold with one that counts from now. Default: unchanged. */
  minHoldMs?: number | undefined;
  signal?: AbortSignal | undefined;
}
