/**
 * The Web Locks API (`navigator.locks`) across processes and machines, for Node and browsers.
 * docs/guides/integrations.md lists the differences.
 *
 * @module
 */
import type { Client } from "./api/client.js";
import type { Handle } from "./api/interfaces.js";
import { checkEagerFunction, checkEagerResult } from "./api/lazy.js";
import { HoldfastError } from "./errors.js";
import { escapeSegment } from "./names.js";
import { onAbort, sleep } from "./platform/abort.js";
import type { HolderInfo, WaiterInfo } from "./types.js";
import { checkOptions, STRING } from "./validate.js";

const MAX_PRIORITY = 100;
const STEAL_POLL_MS = 50;

export type LockMode = "exclusive" | "shared";

/** A granted lock. It is released when its callback ends. */
export interface Lock {
  readonly name: string;
  readonly mode: LockMode;
  /** An addition to the standard: the fencing `token`, `check()`, and a `signal` that reports a loss. */
  readonly handle: Handle;
}

/** Options for {@link LockManager.request}. At most one of `ifAvailable`, `steal` and `signal` can be set. */
export interface LockOptions {
  /** Default: `exclusive`. */
  mode?: LockMode | undefined;
  /** Passes null to the callback instead of waiting. Default: false. */
  ifAvailable?: boolean | undefined;
  /** Revokes the holders and passes the waiters. Requires exclusive mode and the `revoke` permission. Default: false. */
  steal?: boolean | undefined;
  /** Cancels the wait. It has no effect once the callback has started. */
  signal?: AbortSignal | undefined;
}

/** A held lock or a pending request. */
export interface LockInfo {
  name: string;
  mode: LockMode;
  /** The session ID, in decimal. */
  clientId: string;
}

/** The result of {@link LockManager.query}. */
export interface LockManagerSnapshot {
  held: LockInfo[];
  pending: LockInfo[];
}

/** Options for a {@link LockManager}. */
export interface LockManagerOptions {
  /** The parent of all lock names. Managers with the same prefix and namespace share their locks. Default: `web-locks`. */
  prefix?: string | undefined;
}

/** A request that has been neither granted nor refused. */
interface PendingRequest {
  readonly name: string;
  readonly mode: LockMode;
  readonly ifAvailable: boolean;
  readonly steal: boolean;
  readonly controller: AbortController;
  /** Lets the request go to the server. Undefined once it has been called. */
  admit?: (() => void) | undefined;
}

/** A replacement for `navigator.locks`. Locks are not reentrant, and names are arbitrary strings without a hierarchy. */
export class LockManager {
  readonly #client: Client;
  readonly #prefix: string;
  /**
   * Pending requests by name, in call order. The standard grants them in that order, but concurrent acquires can
   * reach the server in any order. A request is therefore sent only when no earlier one conflicts with it.
   */
  readonly #queues = new Map<string, Set<PendingRequest>>();

  /** Creates a manager without contacting the server. The caller remains responsible for closing `client`. */
  constructor(client: Client, options: LockManagerOptions = {}) {
    this.#client = client;
    this.#prefix = checkOptions(options, { prefix: STRING }).prefix ?? "web-locks";
  }

  /**
   * Holds a lock until the callback's result settles, and returns that result.
   *
   * @throws `TypeError` or `NotSupportedError` for invalid arguments, and the signal's reason if it cancels the wait.
   * @throws `AbortError` as soon as the lock is stolen or lost, with the `LostError` as its `cause`. The callback
   * keeps running.
   * @throws `HoldfastError` if the cluster is unreachable, or rejects or suspends the request (HF-4.14), and for
   * a callback whose work would run after the release (HF-11.36).
   */
  request<T>(name: string, callback: (lock: Lock) => T): Promise<Awaited<T>>;
  request<T>(
    name: string,
    options: LockOptions & { ifAvailable?: false | undefined },
    callback: (lock: Lock) => T,
  ): Promise<Awaited<T>>;
  request<T>(name: string, options: LockOptions, callback: (lock: Lock | null) => T): Promise<Awaited<T>>;
  async request(name: unknown, ...args: unknown[]): Promise<unknown> {
    const [options, callback] = (args.length < 2 ? [{}, args[0]] : [args[0] ?? {}, args[1]]) as [
      LockOptions,
      (lock: Lock | null) => unknown,
    ];
    if (typeof callback !== "function") throw new TypeError("callback: expected a function");
    checkEagerFunction(callback);
    const request = parseRequest(String(name), options);
    const { signal } = options;
    signal?.throwIfAborted();
    if (request.ifAvailable && this.#hasConflictingWaiter(request)) return await Promise.resolve(null).then(callback);
    const unlink = signal && onAbort(signal, () => request.controller.abort(signal.reason));
    try {
      await this.#enqueue(request);
      return await this.#run(request, callback);
    } finally {
      unlink?.();
    }
  }

  /**
   * Lists the holders and waiters below the prefix, and the requests that are queued in this manager. It is not
   * atomic, omits requests that are in flight, and has the size limits of HF-9.1.
   */
  async query(): Promise<LockManagerSnapshot> {
    const snapshot: LockManagerSnapshot = { held: [], pending: [] };
    for await (const lock of this.#client.listLocks(this.#prefix)) {
      const segment = lock.name.slice(this.#prefix.length + 1);
      if (segment === "" || segment.includes("/")) continue;
      const name = unescapeSegment(segment);
      const info = ({ mode, sessionId }: HolderInfo | WaiterInfo): LockInfo[] =>
        mode === "shared" || mode === "exclusive" ? [{ name, mode, clientId: String(sessionId) }] : [];
      snapshot.held.push(...lock.holders.flatMap(info));
      snapshot.pending.push(...lock.waiters.flatMap(info));
    }
    const unsent = [...this.#queues.values()].flatMap((queue) => [...queue].filter((r) => r.admit !== undefined));
    for (const { name, mode } of unsent) {
      snapshot.pending.push({ name, mode, clientId: String(await this.#client.sessionId()) });
    }
    return snapshot;
  }

  async #run(request: PendingRequest, callback: (lock: Lock | null) => unknown): Promise<unknown> {
    const { name, mode, controller } = request;
    const { signal } = controller;
    const path = `${this.#prefix}/${escapeSegment(name)}`;
    const metadata = request.steal ? `steal ${crypto.getRandomValues(new BigUint64Array(1)).join()}` : undefined;
    const lock = this.#client.lock(path, {
      background: true,
      signal,
      metadata,
      waitMs: request.ifAvailable ? 0 : undefined,
      priority: request.steal ? MAX_PRIORITY : 0,
    });
    if (metadata !== undefined) this.#revokeHolders(request, path, metadata).catch((e: unknown) => controller.abort(e));
    let outcome: Promise<unknown> | undefined;
    try {
      await lock.mode(mode).using((handle) => {
        this.#dequeue(request);
        signal.throwIfAborted();
        outcome = untilLost(handle, () => callback(Object.freeze({ name, mode, handle }))).then(checkEagerResult);
        return outcome;
      });
    } catch (e) {
      this.#dequeue(request);
      // Once the callback has run, its outcome stands. A release that failed continues in the background.
      if (outcome === undefined) {
        signal.throwIfAborted();
        if (request.ifAvailable && HoldfastError.is(e, "HELD")) return await callback(null);
        throw HoldfastError.is(e, "LOST") ? abortError(e) : e;
      }
    }
    return await outcome;
  }

  /** Revokes only holders that were read together with the waiting request, which excludes its own grant. */
  async #revokeHolders(request: PendingRequest, path: string, metadata: string): Promise<void> {
    const { signal } = request.controller;
    while (this.#queues.get(request.name)?.has(request) === true) {
      const { holders, waiters } = await this.#client.getLock(path);
      const blockers = waiters.some((waiter) => waiter.metadata === metadata) ? holders : [];
      await Promise.all(
        blockers.map(({ grant, sessionId }) =>
          this.#client.admin.revokeGrant(`${grant.id}-${sessionId}`, "stolen").catch(async (e: unknown) => {
            // A grant that has ended meanwhile can cause various errors, depending on the caller's permissions.
            if ((await this.#client.getLock(path)).holders.some((holder) => holder.grant.id === grant.id)) {
              if (!HoldfastError.is(e, "NOT_HOLDER")) throw e;
            }
          }),
        ),
      );
      await sleep(STEAL_POLL_MS, signal);
    }
  }

  #hasConflictingWaiter(request: PendingRequest): boolean {
    const queue = [...(this.#queues.get(request.name) ?? [])];
    return queue.some((other) => !other.ifAvailable && !other.controller.signal.aborted && conflict(other, request));
  }

  /** Resolves when the request may be sent, or is cancelled. */
  #enqueue(request: PendingRequest): Promise<void> {
    const queue = this.#queues.get(request.name) ?? new Set();
    this.#queues.set(request.name, queue.add(request));
    return new Promise((resolve) => {
      request.admit = () => {
        request.admit = undefined;
        resolve();
      };
      onAbort(request.controller.signal, request.admit);
      if (request.steal) request.admit();
      else admitNext(queue);
    });
  }

  #dequeue(request: PendingRequest): void {
    const queue = this.#queues.get(request.name);
    if (queue?.delete(request) !== true) return;
    if (queue.size === 0) this.#queues.delete(request.name);
    admitNext(queue);
  }
}

function conflict(a: PendingRequest, b: PendingRequest): boolean {
  return a.mode === "exclusive" || b.mode === "exclusive";
}

/** Admits the first request and, if it is shared, the shared requests that directly follow it. */
function admitNext(queue: Set<PendingRequest>): void {
  let previous: PendingRequest | undefined;
  for (const request of queue) {
    if (previous !== undefined && conflict(previous, request)) return;
    request.admit?.();
    previous = request;
  }
}

/** Validates a request, with the error types of the standard. */
function parseRequest(name: string, options: LockOptions): PendingRequest {
  if (typeof options !== "object") throw new TypeError("options: expected an object");
  const { mode = "exclusive", ifAvailable = false, steal = false, signal } = options;
  if (!["exclusive", "shared"].includes(mode)) throw new TypeError('mode: expected "exclusive" or "shared"');
  if (signal !== undefined && !(signal instanceof AbortSignal)) throw new TypeError("signal: expected an AbortSignal");
  if (name.startsWith("-")) throw new DOMException('name: must not start with "-"', "NotSupportedError");
  if (steal && mode !== "exclusive") throw new DOMException("steal: requires exclusive mode", "NotSupportedError");
  if ([ifAvailable, steal, signal].filter(Boolean).length > 1) {
    throw new DOMException("options: at most one of ifAvailable, steal and signal can be set", "NotSupportedError");
  }
  return { name, mode, ifAvailable, steal, controller: new AbortController() };
}

/** Returns the function's result, or rejects as soon as the lock is lost. */
function untilLost(handle: Handle, fn: () => unknown): Promise<unknown> {
  return new Promise((resolve, reject) => {
    handle.addEventListener("lost", (event) => reject(abortError(event.error)));
    Promise.resolve(fn()).then((result) => {
      // Reading `held` checks the clock, which detects an expiry while the function blocked the event loop.
      if (!handle.held && handle.lost !== undefined) reject(abortError(handle.lost));
      else resolve(result);
    }, reject);
  });
}

function abortError(cause: Error): DOMException {
  return Object.assign(new DOMException(cause.message, "AbortError"), { cause });
}

/** Reverses `escapeSegment`, unless the name was hashed or has an unpaired surrogate. */
function unescapeSegment(segment: string): string {
  try {
    return segment === "%" ? "" : decodeURIComponent(segment);
  } catch {
    return segment;
  }
}
