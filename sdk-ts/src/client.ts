/** The client as the user sees it. */
import { create } from "@bufbuild/protobuf";

import { Admin } from "./admin.js";
import type { Core } from "./core.js";
import * as detached from "./detached.js";
import { asyncDispose } from "./dispose.js";
import { Election } from "./election.js";
import { ExplainWaitRequestSchema } from "./gen/holdfast/v1/lock_pb.js";
import { Lock } from "./lock.js";
import {
  type AcquireOptions,
  type CampaignOptions,
  type DetachedOptions,
  joined,
  type ListOptions,
  mode,
  type ReadOptions,
  type WatchOptions,
} from "./options.js";
import { Owner } from "./owner.js";
import * as reads from "./reads.js";
import { run } from "./run.js";
import * as schemas from "./schemas.js";
import type {
  Claim,
  DetachedGrant,
  Explanation,
  LockEvent,
  LockInfo,
  SessionInfo,
} from "./types.js";
import { ARRAY, checkOptions, checkValue, FUNCTION, OBJECT, STRING } from "./validate.js";

/**
 * Talks to one cluster in one namespace. A program needs one.
 *
 * It connects with its first use, opens its session with the first acquire, and renews it until
 * `close`. In Node, only a pending call or a running `using` or `run` keeps the process alive. Locks that are
 * still held when the process runs out of work are released (HF-11.9).
 */
export class Client implements AsyncDisposable {
  /** The calls of operators. */
  readonly admin: Admin;

  /** @internal */
  constructor(private readonly core: Core) {
    this.admin = new Admin(core);
  }

  /** Name a lock, exclusive unless `shared` or `mode` say otherwise. */
  lock(name: string, defaults: AcquireOptions = {}): Lock {
    return new Lock(this.core, [{ name, mode: "exclusive" }], checkOptions(defaults, schemas.ACQUIRE));
  }

  /**
   * Several locks, granted all at once or not at all, so that no order can deadlock. Their defaults are
   * joined in order, and those given here come last.
   */
  lockAll(locks: readonly (string | Claim | Lock)[], defaults: AcquireOptions = {}): Lock {
    checkValue("locks", locks, ARRAY);
    const claims = locks.flatMap((lock): readonly Claim[] => {
      if (typeof lock === "string") return [{ name: lock, mode: "exclusive" }];
      if (lock instanceof Lock) return lock.claims;
      checkValue("locks", lock, { ...OBJECT, expected: "a name, a claim or a Lock" });
      checkOptions(lock, schemas.CLAIM);
      return [{ name: lock.name, mode: mode(lock.mode) }];
    });
    const theirs = locks.map((lock) => (lock instanceof Lock ? lock.defaults : {}));
    return new Lock(this.core, claims, joined(...theirs, checkOptions(defaults, schemas.ACQUIRE)));
  }

  /** Returns a new explicit owner without parents. Acquires that name it share its locks (HF-11.5). */
  owner(): Owner {
    return new Owner(this.core);
  }

  /**
   * Runs a function and then releases the locks that it still holds. In Node this covers the acquires inside
   * the function; in browsers, those that name the owner passed to it.
   *
   * Acquires of overlapping names exclude each other, even consecutive ones, unless they are nested or name
   * that owner explicitly (HF-11.5). Concurrent tasks must use `using`: plain handles are released when the
   * function ends, even if a task still uses them.
   *
   * When one of the locks is lost, or the function has ended,
   * what is still being acquired for it is cancelled. A `using` that outlasts it keeps its lock
   * until its own function ends.
   *
   * If it fails because it was the victim of a deadlock, it is run again after a pause, so it must be
   * able to begin anew. Within the scope of a handle or of another `run` that is left to the caller,
   * since only there everything can be released.
   */
  async run<T>(fn: (owner: Owner) => Promise<T>): Promise<T> {
    checkValue("fn", fn, FUNCTION);
    return await this.core.keepAlive.until(run(this.core, fn));
  }

  /**
   * Acquire for nobody that keeps it alive: the grant ends `ttlMs` after it was given or last renewed,
   * and it outlives this process. A grant that comes at the moment when the caller gives up waiting ends
   * with its ttl.
   */
  async acquireDetached(lock: Lock | string, options: DetachedOptions = {}): Promise<DetachedGrant> {
    const { claims, defaults } = lock instanceof Lock ? lock : this.lock(lock);
    for (const given of [defaults, options]) checkOptions<DetachedOptions>(given, schemas.DETACHED);
    return await detached.acquire(this.core, claims, joined<DetachedOptions>(defaults, options));
  }

  /**
   * Let a detached grant live for its ttl from now on. `ref` is its {@link DetachedGrant.ref}.
   *
   * Rejects with `SESSION_EXPIRED` if the grant has ended, and with `SESSION_NOT_FOUND` or `NOT_HOLDER` if
   * `ref` is wrong, has long ended, or is outside the namespace that the client was given (HF-5.3).
   */
  async renewDetached(ref: string): Promise<DetachedGrant> {
    return await detached.renew(this.core, ref);
  }

  /** Release a detached grant and return the remaining depth. Rejects as `renewDetached` does. */
  async releaseDetached(ref: string): Promise<number> {
    return await detached.release(this.core, ref);
  }

  /** Name an election. */
  election(name: string, defaults: CampaignOptions = {}): Election {
    checkValue("name", name, STRING);
    return new Election(this.core, name, checkOptions(defaults, schemas.CAMPAIGN));
  }

  /** The id of the client's session, which is opened if there is none. */
  async sessionId(): Promise<bigint> {
    return (await this.core.session()).id;
  }

  /** One lock: who holds it, who waits, what unclean ends left behind. */
  async getLock(name: string, options: ReadOptions = {}): Promise<LockInfo> {
    return await reads.getLock(this.core, name, options);
  }

  /** The locks at and below a prefix by name; pages are fetched as they are read. */
  listLocks(prefix = "", options: ListOptions = {}): AsyncGenerator<LockInfo, void, undefined> {
    return reads.listLocks(this.core, prefix, options);
  }

  /** The sessions of the namespace by id. */
  listSessions(options: ListOptions = {}): AsyncGenerator<SessionInfo, void, undefined> {
    return reads.listSessions(this.core, options);
  }

  /**
   * What happens to the locks at and below a prefix, until the loop is left.
   *
   * It reconnects and resumes by itself. The first event is `PROGRESS`, after which nothing is missed.
   * If events were missed after all, it ends with `COMPACTED`; watch anew then.
   */
  watch(prefix = "", options: WatchOptions = {}): AsyncGenerator<LockEvent, void, undefined> {
    return this.core.keepAlive.whileReading(reads.watch(this.core, prefix, options));
  }

  /** What the last waiter in the lock's queue waits for. */
  async explainLock(name: string, options: ReadOptions = {}): Promise<Explanation> {
    checkValue("name", name, STRING);
    const { namespace } = this.core.config;
    return await reads.explain(
      this.core,
      create(ExplainWaitRequestSchema, { name, namespace }),
      options,
    );
  }

  /** What one waiting request waits for. */
  async explainRequest(
    sessionId: bigint,
    requestId: bigint,
    options: ReadOptions = {},
  ): Promise<Explanation> {
    const request = create(ExplainWaitRequestSchema, { sessionId, requestId });
    return await reads.explain(this.core, request, options);
  }

  /**
   * Release everything, and end every connection and timer. May be called again. Handles that were
   * still held are lost.
   */
  async close(): Promise<void> {
    await this.core.close();
  }

  /** `close`, at the end of an `await using` block. It never throws: a failure is told to the logger. */
  async [asyncDispose](): Promise<void> {
    try {
      await this.core.close();
    } catch (e) {
      this.core.log.warn?.(`close: ${String(e)}`);
    }
  }
}
