/** A lock that is held, as the user sees it. */
import type { Core } from "./core.js";
import { asyncDispose } from "./dispose.js";
import { HoldfastError, type LostError, type LostReason } from "./errors.js";
import type { Hold, HoldWatcher } from "./hold.js";
import { type ConvertOptions, mode as checked } from "./options.js";
import type { Owner } from "./owner.js";
import { cancellation, onAbort } from "./retry.js";
import * as schemas from "./schemas.js";
import { type AcquireForm, within } from "./scope.js";
import { type Claim, label, type Mode } from "./types.js";
import { checkOptions } from "./validate.js";

/** Tells that a lock was lost, and why. */
export class LostEvent extends Event {
  constructor(
    /** What `check` throws from now on. */
    readonly error: LostError,
  ) {
    super("lost");
  }

  get reason(): LostReason {
    return this.error.lostReason;
  }
}

/** The events of a handle. */
export interface HandleEvents {
  /** The lock was lost. A release is no loss. */
  lost: LostEvent;
  /** A renewal is overdue: half of the ttl has passed since the last one. */
  atrisk: Event;
}

type Listener<E> = ((event: E) => unknown) | { handleEvent(event: E): unknown };

// Gives the events of EventTarget their types.
// eslint-disable-next-line @typescript-eslint/no-unsafe-declaration-merging -- it declares nothing new
export interface Handle {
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
}

/**
 * A lock that is held. It says when the lock is at risk (`atrisk`) and when it is lost (`lost`,
 * `signal`), and it is how the lock is given back.
 */
// eslint-disable-next-line @typescript-eslint/no-unsafe-declaration-merging -- see the interface
export class Handle extends EventTarget implements AsyncDisposable {
  /** @internal */
  readonly hold: Hold;
  /** The owner of the lock. Acquires that name it share its locks and do not exclude each other (HF-11.5). */
  readonly owner: Owner;
  /** @internal What the acquire asked for. */
  readonly requested: { readonly claims: readonly Claim[]; readonly form: AcquireForm };
  /** @internal 0 if nobody wants to know. */
  readonly acquiredAt: number;
  readonly #core: Core;
  /** Its own hold, and those of the handles within whose scopes it was acquired. */
  readonly #holds: ReadonlySet<Hold>;
  readonly #watcher: HoldWatcher;
  /** Watches all of them for the signal. */
  readonly #ending: HoldWatcher = { lost: () => this.#look(), atRisk: () => undefined };
  #controller: AbortController | undefined;
  #released = false;

  /** @internal */
  constructor(core: Core, hold: Hold, owner: Owner, requested: Handle["requested"], enclosing: readonly Handle[]) {
    super();
    this.#core = core;
    this.hold = hold;
    this.owner = owner;
    this.requested = requested;
    this.#holds = new Set([hold, ...enclosing.map((outer) => outer.hold)]);
    this.acquiredAt = core.config.telemetry === undefined ? 0 : core.platform.clock();
    this.#watcher = {
      lost: () => {
        if (hold.lost === undefined) return;
        this.#abort(hold.lost);
        this.#dispatch(new LostEvent(hold.lost));
      },
      atRisk: () => this.#dispatch(new Event("atrisk")),
      released: () => void this.leave(),
    };
    hold.watchers.add(this.#watcher);
    if (hold.lost !== undefined) core.platform.soon(() => hold.tell("lost")); // once its caller can listen
  }

  /** The first name that is held. */
  get name(): string {
    return this.hold.claims[0]?.name ?? this.hold.name;
  }

  /** The names and modes that are held. */
  get claims(): readonly Claim[] {
    return this.hold.claims;
  }

  /**
   * The fencing token: hand it to the resource with every access (`@holdfast/client/fence`). It is
   * greater than that of every earlier grant, except that re-entering a lock keeps its token (HF-5.4).
   * A raised conversion brings a new one.
   */
  get token(): bigint {
    return this.hold.token;
  }

  /** The id of the grant, which never changes. */
  get grantId(): bigint {
    return this.hold.id;
  }

  /** The id of the session that holds the lock. */
  get sessionId(): bigint {
    return this.hold.session.id;
  }

  /** The grant reference, `GRANT-SESSION`, that `admin.revokeGrant` takes (HF-5.3). */
  get ref(): string {
    return `${this.grantId}-${this.sessionId}`;
  }

  /**
   * Aborted when the lock is lost (its reason is then a `LostError`), when a lock within whose scope
   * this one was acquired is lost, and when the lock is released. That of a `using` also when the `run`
   * around it ends, or loses a lock.
   */
  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (this.#released) this.#abort(releasedError(this.hold));
      else for (const hold of this.#holds) hold.watchers.add(this.#ending);
    }
    this.#look();
    return this.#controller.signal;
  }

  /** @internal Have the signal aborted when another is. Returns how to stop that. */
  endWith(other: AbortSignal | undefined): () => void {
    if (other === undefined || this.signal.aborted) return () => undefined;
    return onAbort(other, () => this.#abort(cancellation(other, `the work under ${this.name}`)));
  }

  /** Abort the signal if one of the locks is lost, which the clock may tell first. */
  #look(): void {
    for (const hold of this.#holds) {
      const lost = hold.check();
      if (lost !== undefined) this.#abort(lost);
    }
  }

  #abort(why: HoldfastError): void {
    this.#core.outside(() => this.#controller?.abort(why));
  }

  #dispatch(event: Event): void {
    this.#core.outside(() => this.dispatchEvent(event));
  }

  /** Why the lock was lost, as far as is known already; undefined if it was not. `check` looks closer. */
  get lost(): LostError | undefined {
    return this.hold.lost;
  }

  /** Why the lock was lost; undefined if it was not. */
  get lostReason(): LostReason | undefined {
    return this.hold.lost?.lostReason;
  }

  /** Whether a renewal is overdue. */
  get atRisk(): boolean {
    return this.hold.session.atRisk;
  }

  /** Whether the handle was released. */
  get released(): boolean {
    return this.#released;
  }

  /** Whether the lock may be relied on now; `check` tells why if not. */
  get held(): boolean {
    return this.why() === undefined;
  }

  /** For how many milliseconds the lock may be relied on without another renewal; 0 if it is lost. */
  get remainingMs(): number {
    if (this.why() !== undefined) return 0;
    return Math.max(0, this.hold.usable() - this.#core.platform.clock());
  }

  /**
   * Return while the lock may be relied on; throw a `LostError`, or `RELEASED`, if not. It looks at the
   * clock at the time of the call, so that a program that was stopped for a while finds out before
   * its next write.
   */
  check(): void {
    const e = this.why();
    if (e !== undefined) throw e;
  }

  /** @internal Why the handle may not be relied on; undefined if it may. */
  why(): HoldfastError | undefined {
    if (this.#released) return releasedError(this.hold);
    return this.hold.check();
  }

  /**
   * Give the lock back. It may be called again, and on a lock that is lost: both do nothing. If it
   * throws, the release goes on in the background until it succeeds or the session ends.
   */
  async release(): Promise<void> {
    await this.#core.release(this);
  }

  /** @internal Note that it is released; false if it was before. */
  leave(): boolean {
    if (this.#released) return false;
    this.#released = true;
    // Hand-over-hand locking would otherwise retain every handle of the chain.
    this.owner.parents = this.owner.parents.filter((parent) => !parent.released);
    this.hold.watchers.delete(this.#watcher);
    for (const hold of this.#holds) hold.watchers.delete(this.#ending);
    if (this.#controller !== undefined) this.#abort(releasedError(this.hold)); // an error is dear, for its stack
    return true;
  }

  /**
   * Extends the lease, and that of a parent whose token this handle inherited (HF-11.5). Locks without a lease
   * are renewed automatically.
   */
  async renew(options: { signal?: AbortSignal | undefined } = {}): Promise<void> {
    await this.#core.renew(this, checkOptions(options, schemas.CANCELLABLE).signal);
  }

  /**
   * Make every name exclusive, waiting for the others to leave. Two holders of a shared lock who both
   * upgrade are a deadlock; one gets `DEADLOCK_VICTIM` and stays shared.
   */
  async upgrade(options: ConvertOptions = {}): Promise<void> {
    await this.#core.convertAll(this, "exclusive", checkOptions(options, schemas.CONVERT));
  }

  /**
   * Make every name shared, at once, and let other readers in. While other handles of the owner share the
   * lock, nothing is lowered: they rely on it. From the call on rely on the shared mode alone, as after every
   * lowering: one that throws may have happened all the same.
   */
  async downgrade(): Promise<void> {
    await this.#core.convertAll(this, "shared", {});
  }

  /**
   * Change the mode of one name. It waits if others are in the way, keeping the old mode. While other
   * handles of the owner share the lock, nothing is lowered: they rely on it.
   */
  async convert(name: string, mode: Mode, options: ConvertOptions = {}): Promise<void> {
    await this.#core.convert(this, name, checked(mode), checkOptions(options, schemas.CONVERT));
  }

  /**
   * Give up one of several names and keep the others. While other handles of the owner share the lock,
   * nothing is lowered: they rely on it.
   */
  async drop(name: string): Promise<void> {
    await this.#core.convert(this, name, "drop", {});
  }

  /**
   * Runs a function in the scope of this lock, until the function returns or its promise settles. In Node,
   * acquires inside it do not wait for this lock, and fail if it is lost (HF-11.5). Browsers have no async
   * context and pass `{ parent: handle }` instead.
   */
  within<T>(fn: () => PromiseLike<T>): Promise<T>;
  within<T>(fn: () => T): T;
  within<T>(fn: () => T | PromiseLike<T>): T | Promise<T> {
    return within(this.#core, this, fn);
  }

  /**
   * Release at the end of an `await using` block. It never throws, so that it cannot hide the error
   * with which the block ends: a release that fails is told to the logger and goes on. Whether the lock
   * was lost meanwhile is for `check` to say.
   */
  async [asyncDispose](): Promise<void> {
    await this.#core.leave(this);
  }

  override toString(): string {
    const state = this.hold.lost !== undefined ? "lost" : this.#released ? "released" : "held";
    return `Handle ${label(this.claims)} #${this.token} ${state}`;
  }
}

function releasedError(hold: Hold): HoldfastError {
  return new HoldfastError("RELEASED", `${hold.name} was released`);
}
