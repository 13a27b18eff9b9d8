/** The public client. */
import { create } from "@bufbuild/protobuf";

import { ExplainWaitRequestSchema } from "../gen/holdfast/v1/lock_pb.js";
import { asyncDispose } from "../platform/dispose.js";
import type { Claim, DetachedGrant, Explanation, LockEvent, LockInfo, SessionInfo } from "../types.js";
import { ARRAY, checkOptions, checkValue, FUNCTION, OBJECT, STRING } from "../validate.js";
import { Admin } from "./admin.js";
import type { Core } from "./core.js";
import { Declaration } from "./declaration.js";
import * as detached from "./detached.js";
import { Election } from "./election.js";
import type { AcquireOptions, Lock, Owner } from "./interfaces.js";
import { isLock, LockImpl } from "./lock.js";
import {
  type CampaignOptions,
  checkMode,
  type DetachedOptions,
  type ListOptions,
  mergeOptions,
  type ReadOptions,
  type SemaphoreOptions,
  type StatsOptions,
  type WatchOptions,
} from "./options.js";
import { OwnerImpl } from "./owner.js";
import * as reads from "./reads.js";
import { run } from "./run.js";
import * as schemas from "./schemas.js";
import { getStats, type Stats } from "./stats.js";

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

  /** @internal */
  constructor(private readonly core: Core) {
    this.admin = new Admin(core);
  }

  /** Returns an exclusive `Lock` for `name` without contacting the server. `defaults` apply to each of its acquires. */
  lock(name: string, defaults: AcquireOptions = {}): Lock {
    return new LockImpl(this.core, [{ name, mode: "exclusive" }], checkOptions(defaults, schemas.ACQUIRE));
  }

  /**
   * Returns a `Lock` that takes permits of the semaphore `name`, without contacting the server.
   *
   * Permits are not reentrant: every acquire takes more, and has its own fencing token (HF-11.25). An acquire
   * throws `PERMITS_MISMATCH` if the name's current users or the policy specify another total.
   */
  semaphore(name: string, options: SemaphoreOptions = {}): Lock {
    const { permits, take = 1, ...defaults } = checkOptions(options, schemas.SEMAPHORE);
    const claim: Claim = { name, mode: "intention-exclusive", take, ...(permits !== undefined && { permits }) };
    return new LockImpl(this.core, [claim], defaults);
  }

  /**
   * Declares that one run of a job holds at most `locks`, without contacting the server (HF-11.28).
   *
   * The job can acquire them one at a time, in any order. The server defers a request while granting it could
   * lead to a deadlock with other declared jobs. List each name once, in the strongest mode or with the most
   * permits that the job may need. An acquire of anything else throws `DECLARATION_VIOLATED`.
   */
  declare(locks: readonly (string | Claim | Lock)[]): Declaration {
    return new Declaration(this.core.declared, this.lockAll(locks).claims);
  }

  /**
   * Combines several locks into one that is granted atomically, which avoids lock-ordering
   * deadlocks. Strings are exclusive claims. The locks' defaults are merged in order, and
   * `defaults` overrides them.
   */
  lockAll(locks: readonly (string | Claim | Lock)[], defaults: AcquireOptions = {}): Lock {
    checkValue("locks", locks, ARRAY);
    const claims = locks.flatMap((lock): readonly Claim[] => {
      if (typeof lock === "string") return [{ name: lock, mode: "exclusive" }];
      if (isLock(lock)) return lock.claims;
      checkValue("locks", lock, { ...OBJECT, expected: "a name, a claim or a Lock" });
      checkOptions(lock, schemas.CLAIM);
      return [{ ...lock, mode: checkMode(lock.mode) }];
    });
    const lockDefaults = locks.map((lock) => (isLock(lock) ? lock.defaults : {}));
    return new LockImpl(this.core, claims, mergeOptions(...lockDefaults, checkOptions(defaults, schemas.ACQUIRE)));
  }

  /** Returns a new explicit owner without parents. Acquires that name it share its locks (HF-11.5). */
  owner(): Owner {
    return new OwnerImpl(this.core);
  }

  /**
   * Runs a function and then releases the locks that it still holds. In Node this covers the
   * acquires inside the function; in browsers, those that name the owner passed to it.
   *
   * Acquires of overlapping names exclude each other, even consecutive ones, unless they are nested
   * or name that owner explicitly (HF-11.5). Concurrent tasks must use `using`: plain handles are
   * released when the function ends, even if a task still uses them.
   *
   * Pending acquires are cancelled when the function ends or loses a lock. A `using` that outlasts
   * the run keeps its lock until its own function ends.
   *
   * If the function fails as a deadlock victim, it is retried with backoff, so it must be safe to
   * repeat. Inside another scope or `run` the error is thrown instead, because the outer scope may
   * hold a lock of the cycle.
   */
  async run<T>(fn: (owner: Owner) => Promise<T>): Promise<T> {
    checkValue("fn", fn, FUNCTION);
    return await this.core.processRef.until(run(this.core, fn));
  }

  /**
   * Acquires a grant that is independent of this client and can outlive the process. It is not
   * renewed automatically, and expires `ttlMs` (default: 30 s) after it was granted or last
   * renewed. If the grant races with a cancellation, it remains held until it expires.
   */
  async acquireDetached(lock: Lock | string, options: DetachedOptions = {}): Promise<DetachedGrant> {
    const { claims, defaults } = isLock(lock) ? lock : this.lock(lock);
    for (const source of [defaults, options]) checkOptions<DetachedOptions>(source, schemas.DETACHED);
    return await detached.acquire(this.core, claims, mergeOptions<DetachedOptions>(defaults, options));
  }

  /**
   * Restarts the TTL of a detached grant. `ref` is its {@link DetachedGrant.ref}.
   *
   * @throws `SESSION_EXPIRED` if the grant has ended.
   * @throws `SESSION_NOT_FOUND` or `NOT_HOLDER` if `ref` is wrong, ended long ago, or is outside
   * the client's configured namespace (HF-5.3).
   */
  async renewDetached(ref: string): Promise<DetachedGrant> {
    return await detached.renew(this.core, ref);
  }

  /**
   * Releases a detached grant and returns its remaining reentrancy depth. Fails with the same
   * errors as `renewDetached`.
   */
  async releaseDetached(ref: string): Promise<number> {
    return await detached.release(this.core, ref);
  }

  /** Returns the election that uses the lock `name`, without contacting the server. */
  election(name: string, defaults: CampaignOptions = {}): Election {
    checkValue("name", name, STRING);
    return new Election(this.core, name, checkOptions(defaults, schemas.CAMPAIGN));
  }

  /** Returns the ID of the client's session, opening one if necessary. */
  async sessionId(): Promise<bigint> {
    return (await this.core.session()).id;
  }

  /** Returns the holders, waiters and lock-delay tombstones of a lock. */
  async getLock(name: string, options: ReadOptions = {}): Promise<LockInfo> {
    return await reads.getLock(this.core, name, options);
  }

  /** Lists the locks at and below `prefix` in name order, fetching pages on demand. */
  listLocks(prefix = "", options: ListOptions = {}): AsyncGenerator<LockInfo, void, undefined> {
    return reads.listLocks(this.core, prefix, options);
  }

  /** Lists the sessions of the namespace in ID order, fetching pages on demand. */
  listSessions(options: ListOptions = {}): AsyncGenerator<SessionInfo, void, undefined> {
    return reads.listSessions(this.core, options);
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
    return this.core.processRef.whileReading(reads.watch(this.core, prefix, options));
  }

  /**
   * Returns recent statistics of the locks at and below `prefix`, or of the whole namespace (HF-19).
   *
   * @throws `PERMISSION_DENIED` if the caller may read no name under `prefix`, and `INVALID_ARGUMENT` if an
   * option is out of range or the node keeps no statistics.
   */
  async stats(prefix = "", options: StatsOptions = {}): Promise<Stats> {
    return await getStats(this.core, prefix, options);
  }

  /** Explains what blocks the last waiter in a lock's queue. */
  async explainLock(name: string, options: ReadOptions = {}): Promise<Explanation> {
    checkValue("name", name, STRING);
    const { namespace } = this.core.config;
    return await reads.explain(this.core, create(ExplainWaitRequestSchema, { name, namespace }), options);
  }

  /** Explains what blocks a waiting request. */
  async explainRequest(sessionId: bigint, requestId: bigint, options: ReadOptions = {}): Promise<Explanation> {
    const request = create(ExplainWaitRequestSchema, { sessionId, requestId, namespace: this.core.config.namespace });
    return await reads.explain(this.core, request, options);
  }

  /**
   * Closes the session, which releases its locks, and stops all connections and timers. Handles
   * that are still held become lost with the reason `closed`. Idempotent.
   *
   * @throws `UNAVAILABLE` if the cluster is unreachable. The locks then expire with the session.
   */
  async close(): Promise<void> {
    await this.core.close();
  }

  /** Closes the client at the end of an `await using` block. Errors are logged instead of thrown. */
  async [asyncDispose](): Promise<void> {
    try {
      await this.core.close();
    } catch (e) {
      this.core.log.warn?.(`failed to close client: ${String(e)}`);
    }
  }
}
