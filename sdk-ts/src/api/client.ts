/** The public client. */
import { create } from "@bufbuild/protobuf";

import { invalidArgument } from "../errors.js";
import { ExplainWaitRequestSchema } from "../gen/holdfast/v1/lock_pb.js";
import { asyncDispose } from "../platform/dispose.js";
import type { Claim, DetachedGrant, Explanation, LockEvent, LockInfo, SessionInfo } from "../types.js";
import { ARRAY, checkOptions, checkValue, FUNCTION, OBJECT, STRING } from "../validate.js";
import { Admin } from "./admin.js";
import type { Core } from "./core.js";
import { Declaration } from "./declaration.js";
import * as detached from "./detached.js";
import { Election } from "./election.js";
import { Group } from "./group.js";
import type { AcquireOptions, BorrowedGrant, Lock, Owner, Semaphore } from "./interfaces.js";
import { isLock, LockImpl } from "./lock.js";
import {
  type CampaignOptions,
  type CancelOptions,
  checkMode,
  type CloseOptions,
  type DetachedOptions,
  type GroupOptions,
  type ListOptions,
  mergeOptions,
  type ReadOptions,
  type SemaphoreOptions,
  type WatchOptions,
} from "./options.js";
import { OwnerImpl } from "./owner.js";
import { Pool } from "./pool.js";
import * as reads from "./reads.js";
import { run } from "./run.js";
import * as schemas from "./schemas.js";
import { type BlockArguments, blockArguments } from "./scope.js";
import { under } from "./under.js";

/**
 * A client for one namespace of one cluster. Create it with `createClient` and share it between
 * concurrent tasks. Each worker thread needs its own client.
 *
 * The client connects on first use, opens a session on the first acquire, and renews the session
 * until `close`. In Node, only a pending call or a running `using` or `run` keeps the process
 * alive. Locks that are still held when the process runs out of work are released (HF-11.9).
 */
export class Client implements AsyncDisposable {
  /** Administrative operations. */
  readonly admin: Admin;
  readonly #core: Core;

  /** @internal */
  constructor(core: Core) {
    this.#core = core;
    this.admin = new Admin(core);
  }

  /** Returns an exclusive `Lock` for `name` without contacting the server. `defaults` apply to each of its acquires. */
  lock(name: string, defaults: AcquireOptions = {}): Lock {
    return new LockImpl(this.#core, [{ name, mode: "exclusive" }], checkOptions(defaults, schemas.ACQUIRE));
  }

  /**
   * Returns permits of the semaphore `name` to acquire, without contacting the server.
   *
   * Permits are not reentrant: every acquire takes more, and has its own fencing token (HF-11.25). An acquire
   * throws `PERMITS_MISMATCH` if the name's current users or the policy specify another total.
   */
  semaphore(name: string, options: SemaphoreOptions = {}): Semaphore {
    const { permits, take = 1, numbered, preferSlots, ...defaults } = checkOptions(options, schemas.SEMAPHORE);
    if (preferSlots?.length && !numbered) throw invalidArgument("preferSlots", "requires numbered: true");
    const claim: Claim = {
      name,
      mode: "intention-exclusive",
      take,
      ...(permits !== undefined && { permits }),
      ...(numbered && { numbered, slots: [...(preferSlots ?? [])] }),
    };
    return new LockImpl(this.#core, [claim], defaults);
  }

  /**
   * Returns a pool that gives each of `items` to one holder at a time, without contacting the server. All users of
   * `name` must list the same items in the same order. `defaults` apply to each of its acquires.
   */
  pool<T>(name: string, items: readonly T[], defaults: AcquireOptions = {}): Pool<T> {
    return new Pool(this.#core, name, items, checkOptions(defaults, schemas.ACQUIRE));
  }

  /**
   * Returns a group whose members divide `partitions` (1 to 4,096) among themselves, without contacting the server.
   * It uses the locks below `name`.
   */
  group(name: string, partitions: number, options: GroupOptions = {}): Group {
    const { member = this.#core.platform.metadata ?? "" } = checkOptions(options, schemas.GROUP);
    return new Group(this.#core, name, partitions, member);
  }

  /**
   * Declares that one run of a job holds at most `locks`, without contacting the server (HF-11.28).
   *
   * The job can acquire them one at a time, in any order. The server defers a request while granting it could
   * lead to a deadlock with other declared jobs. List each name once, in the strongest mode or with the most
   * permits that the job may need. An acquire of anything else throws `DECLARATION_VIOLATED`.
   */
  declare(locks: readonly (string | Claim | Lock | Semaphore)[]): Declaration {
    return new Declaration(this.#core.declared, this.lockAll(locks).claims);
  }

  /**
   * Combines several locks into one that is granted atomically, which avoids lock-ordering
   * deadlocks. Strings are exclusive claims. The locks' defaults are merged in order, and
   * `defaults` overrides them. The result is reentrant if all of the locks are.
   */
  lockAll(locks: readonly (string | Claim | Lock | Semaphore)[], defaults: AcquireOptions = {}): Lock {
    checkValue("locks", locks, ARRAY);
    const claims = locks.flatMap((lock): readonly Claim[] => {
      if (typeof lock === "string") return [{ name: lock, mode: "exclusive" }];
      if (isLock(lock)) return lock.claims;
      checkValue("locks", lock, { ...OBJECT, expected: "a name, a claim or a Lock" });
      const claim = checkOptions(lock as Claim, schemas.CLAIM);
      return [{ ...claim, mode: checkMode(claim.mode) }];
    });
    const lockDefaults = locks.map((lock) => (isLock(lock) ? lock.defaults : {}));
    const merged = mergeOptions(...lockDefaults, checkOptions(defaults, schemas.ACQUIRE));
    return new LockImpl(this.#core, claims, merged, locks.every((lock) => isLock(lock) && lock.reentrant));
  }

  /** Returns a new explicit owner without parents. Acquires that name it share its locks (HF-11.5). */
  owner(): Owner {
    return new OwnerImpl(this.#core);
  }

  /**
   * Runs a function, and runs it again after a backoff if it fails as a deadlock victim (HF-11.7). The server detects
   * deadlocks among the acquires inside the function; in browsers, among those that name the owner passed to it.
   *
   * When the function ends, `run` releases the locks of that owner. The function must release its other handles itself,
   * because another task may be using them. Pending acquires are cancelled when it ends or loses a lock.
   *
   * It throws `DEADLOCK_VICTIM` instead of retrying if such a handle is still held after 1 s. It never retries inside
   * a block or another `run`, which may hold a lock of the cycle.
   */
  async run<T>(fn: (owner: Owner) => Promise<T>): Promise<T> {
    checkValue("fn", fn, FUNCTION);
    return await this.#core.processRef.until(run(this.#core, fn));
  }

  /**
   * Acquires a grant that is independent of this client and can outlive the process. It is not
   * renewed automatically, and expires `ttlMs` (default: 30 s) after it was granted or last
   * renewed. If the grant races with a cancellation, it remains held until it expires.
   */
  async acquireDetached(lock: Lock | Semaphore | string, options: DetachedOptions = {}): Promise<DetachedGrant> {
    const { claims, defaults } = isLock(lock) ? lock : this.lock(lock as string);
    for (const source of [defaults, options]) checkOptions<DetachedOptions>(source, schemas.DETACHED);
    return await detached.acquire(this.#core, claims, mergeOptions<DetachedOptions>(defaults, options));
  }

  /**
   * Restarts the TTL of a detached grant. `ref` is its {@link DetachedGrant.ref}.
   *
   * @throws `SESSION_EXPIRED` if the grant has ended.
   * @throws `SESSION_NOT_FOUND` or `NOT_HOLDER` if `ref` is wrong, ended long ago, or is outside
   * the client's configured namespace (HF-5.3).
   */
  async renewDetached(ref: string): Promise<DetachedGrant> {
    return await detached.renew(this.#core, ref);
  }

  /**
   * Releases a detached grant and returns its remaining reentrancy depth. Fails with the same
   * errors as `renewDetached`.
   */
  async releaseDetached(ref: string): Promise<number> {
    return await detached.release(this.#core, ref);
  }

  /**
   * Runs a function under a grant that another process acquired, such as an earlier step of a pipeline, and keeps the
   * grant renewed meanwhile. It never releases the grant. `ref` is a {@link DetachedGrant.ref} or the output of
   * `holdfast acquire`.
   *
   * The function is the grant's block, as in `using`. The grant's `signal` is aborted when the grant is lost or the
   * `signal` option is aborted. A revocation is noticed at the next renewal, within 10 s (HF-11.47).
   *
   * @throws `LostError` if the grant has ended, without calling the function, or if it was lost before the function
   * returned.
   */
  under<T>(ref: string, fn: (grant: BorrowedGrant) => T | Promise<T>): Promise<T>;
  under<T>(ref: string, options: CancelOptions, fn: (grant: BorrowedGrant) => T | Promise<T>): Promise<T>;
  async under<T>(ref: string, ...args: BlockArguments<CancelOptions, (grant: BorrowedGrant) => T | Promise<T>>): Promise<T> {
    checkValue("ref", ref, STRING);
    const [options, fn] = blockArguments("under(ref, options, fn)", args);
    const { signal } = checkOptions(options, schemas.CANCELLABLE);
    return await this.#core.processRef.until(under(this.#core, ref, signal, fn));
  }

  /** Returns the election that uses the lock `name`, without contacting the server. */
  election(name: string, defaults: CampaignOptions = {}): Election {
    checkValue("name", name, STRING);
    return new Election(this.#core, name, checkOptions(defaults, schemas.CAMPAIGN));
  }

  /** Returns the ID of the client's session, opening one if necessary. */
  async sessionId(): Promise<bigint> {
    return (await this.#core.session()).id;
  }

  /** Returns the holders, waiters and lock-delay tombstones of a lock. */
  async getLock(name: string, options: ReadOptions = {}): Promise<LockInfo> {
    return await reads.getLock(this.#core, name, options);
  }

  /** Lists the locks at and below `prefix` in name order, fetching pages on demand. */
  listLocks(prefix = "", options: ListOptions = {}): AsyncGenerator<LockInfo, void, undefined> {
    return reads.listLocks(this.#core, prefix, options);
  }

  /** Lists the sessions of the namespace in ID order, fetching pages on demand. */
  listSessions(options: ListOptions = {}): AsyncGenerator<SessionInfo, void, undefined> {
    return reads.listSessions(this.#core, options);
  }

  /**
   * Streams events for the locks at and below `prefix` until the caller stops iterating.
   *
   * The first event is `PROGRESS`, and every later change is delivered. The watch reconnects and
   * resumes automatically. If the namespace moves to another cluster, it continues with `MOVED`.
   *
   * @throws `COMPACTED` if the server no longer has the events needed to resume. Start a new watch
   * and reread the state.
   */
  watch(prefix = "", options: WatchOptions = {}): AsyncGenerator<LockEvent, void, undefined> {
    return this.#core.processRef.whileReading(reads.watch(this.#core, prefix, options));
  }

  /** Explains what blocks the last waiter in a lock's queue. */
  async explainLock(name: string, options: ReadOptions = {}): Promise<Explanation> {
    checkValue("name", name, STRING);
    const { namespace } = this.#core.config;
    return await reads.explain(this.#core, create(ExplainWaitRequestSchema, { name, namespace }), options);
  }

  /** Explains what blocks a waiting request. */
  async explainRequest(sessionId: bigint, requestId: bigint, options: ReadOptions = {}): Promise<Explanation> {
    const request = create(ExplainWaitRequestSchema, { sessionId, requestId, namespace: this.#core.config.namespace });
    return await reads.explain(this.#core, request, options);
  }

  /**
   * Waits up to `timeoutMs` (default: 10 s) for held locks to be released, and then closes the session (HF-11.9).
   *
   * Watches and acquires fail with `CLOSED` at once, except for acquires by work that already holds a lock. Handles
   * that remain after the wait, including those of the blocks around this call, are lost as `closed`, and their locks
   * expire with the session. In Node, the wait also ends if the process runs out of work, and then releases them.
   * A second call waits for the first.
   *
   * @throws `UNAVAILABLE` if the cluster is unreachable. The session then expires.
   */
  async close(options: CloseOptions = {}): Promise<void> {
    await this.#core.close(checkOptions(options, schemas.CLOSE));
  }

  /** Closes the client at the end of an `await using` block. Errors are logged instead of thrown. */
  async [asyncDispose](): Promise<void> {
    try {
      await this.close();
    } catch (e) {
      this.#core.log.warn?.(`failed to close client: ${String(e)}`);
    }
  }
}

/** The client for Node, whose async context lets it find the blocks that enclose an acquire. */
export class NodeClient extends Client {
  readonly #core: Core;

  /** @internal */
  constructor(core: Core) {
    super(core);
    this.#core = core;
  }

  /**
   * Like `lock`, but an acquire inside a `using` or `within` block enters that block's lock if their names are equal
   * or one is below the other. Tasks that enter the same block exclude each other, but not the block's own code
   * (HF-11.5).
   */
  reentrantLock(name: string, defaults: AcquireOptions = {}): Lock {
    return new LockImpl(this.#core, [{ name, mode: "exclusive" }], checkOptions(defaults, schemas.ACQUIRE), true);
  }
}
