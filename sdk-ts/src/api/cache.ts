/**
 * The cache of grants between the API and the session (HF-32.8 to HF-32.13).
 *
 * For example, A, B and C acquire one cached lock. A's request goes to the server, and B and C wait locally. The grant
 * passes from A to B to C without a request, and is then idle. If another process asks for the lock while B has it,
 * the server recalls the grant: B's release is sent, the key cools off, and C queues at the server like anyone else.
 */
import { endedByMove, HoldfastError } from "../errors.js";
import type { Platform } from "../platform/platform.js";
import { TimeSlice } from "../platform/time_slice.js";
import type { Hold } from "../session/state.js";
import type { Telemetry } from "../telemetry.js";
import type { Claim } from "../types.js";
import { CachedGrant, type GrantObserver, Use } from "./cached_grant.js";
import { CoolingKeys } from "./cooling.js";
import type { AcquireOptions } from "./interfaces.js";
import { LocalQueue } from "./local_queue.js";
import { MAX_WAIT_MS, type WaitParams } from "./options.js";
import { listedHandles, type Placement } from "./ownership.js";
import type { AcquireSpec } from "./scope.js";

/** Idle grants count toward the session's quotas. */
const MAX_IDLE_GRANTS = 256;
const MAX_LOCAL_WAIT_MS = 1000;

/** An acquire that may reuse a grant. */
export interface CacheRequest {
  /** Identifies its claims and metadata. */
  readonly key: string;
  /** Whether every claim is exclusive, so that the key has at most one grant. */
  readonly exclusive: boolean;
  /** The uses that a reentrant acquire enters. Unless it is a hit, such an acquire is ordinary (HF-32.14). */
  readonly entered: readonly (Use | undefined)[];
  readonly wait: WaitParams;
  /** The signals that cancel a local wait. */
  readonly signals: readonly AbortSignal[];
}

/** Describes an acquire to the cache, or returns undefined if it is ordinary whatever the cache holds (HF-32.8). */
export function cacheRequest(
  { claims, reentrant }: AcquireSpec,
  options: AcquireOptions,
  placement: Placement,
  wait: WaitParams,
): CacheRequest | undefined {
  if (!options.cached || options.owner !== undefined || placement.group !== undefined || !isPlain(wait)) return undefined;
  if (claims.some((claim) => claim.take !== undefined || claim.permits !== undefined)) return undefined;
  const exclusive = claims.every((claim) => claim.mode === "exclusive");
  const entered = listedHandles(placement, claims).map((handle) => handle.use);
  if (entered.length > 0 && !(reentrant && exclusive)) return undefined;
  const signals = [wait.signal, placement.owner.attempt?.signal].filter((signal) => !!signal);
  return { key: keyOf(claims, wait.metadata), exclusive, entered, wait, signals };
}

/** Reports whether any grant of the same key satisfies the request. The server must reject an invalid wait limit. */
function isPlain(wait: WaitParams): boolean {
  if (wait.leaseMs !== undefined || wait.maxHoldMs !== undefined || wait.minHoldMs || wait.lockDelayMs !== 0) return false;
  if (wait.priority !== 0 || wait.declaration !== undefined || wait.notifyContention) return false;
  return wait.waitMs >= 0 && wait.waitMs <= MAX_WAIT_MS;
}

/** Names are not validated yet, so their lengths separate them. */
function keyOf(claims: readonly Claim[], metadata: string): string {
  let key = "";
  for (const { name, mode } of claims) key += `${mode} ${name.length} ${name}`;
  return `${key}/${metadata}`;
}

/** The state of a key that has a request, a grant or a waiter. */
interface Entry {
  readonly key: string;
  /** The requests that were sent with `cached`, until they fail or their grants end. */
  sent: number;
  /** Oldest first. */
  readonly idle: CachedGrant[];
  /** Only an exclusive key has waiters. They are served with a use, or with their turn to ask the server. */
  readonly queue: LocalQueue<Use | "send">;
}

type Send = (wait: WaitParams) => Promise<Hold>;

export class LockCache {
  readonly #entries = new Map<string, Entry>();
  /** The idle grants of all keys, oldest first. */
  readonly #idle = new Set<CachedGrant>();
  readonly #cooling = new CoolingKeys();
  /** Hits resolve only microtasks. Unless they yield, no renewal, recall or I/O of the program could run. */
  readonly #slice: TimeSlice;
  #closed = false;

  constructor(
    private readonly platform: Pick<Platform, "clock" | "defer">,
    private readonly telemetry: Telemetry | undefined,
  ) {
    this.#slice = new TimeSlice(platform);
  }

  /** Begins a use if that needs no waiting, not even for the event loop. */
  hit(request: CacheRequest): Use | undefined {
    if (request.entered.length === 0 && !this.#entries.get(request.key)?.idle.length) return undefined;
    const now = this.platform.clock();
    return this.#slice.overrun(now) === undefined ? this.#take(request, now) : undefined;
  }

  /** Obtains a use of a cached grant, or the hold of an ordinary one. `send` asks the server, and throws on cancellation. */
  async acquire(request: CacheRequest, send: Send): Promise<Use | Hold> {
    const { key, wait } = request;
    const { clock } = this.platform;
    const start = clock();
    const turn = this.#slice.overrun(start);
    if (request.entered.length > 0) {
      // The entered uses may end during the turn, so the decision must precede it.
      const inner = this.#take(request, start);
      if (inner === undefined) return await send(wait);
      await turn;
      return inner;
    }
    if (turn !== undefined) await turn;
    const now = turn === undefined ? start : clock();
    const hit = this.#take(request, now);
    if (hit !== undefined) return hit;
    if (isCancelled(request) || this.#bypassed(key, now)) return await send(wait);
    const entry = this.#entry(key);
    if (!request.exclusive || entry.sent === 0) {
      entry.sent++;
      return await this.#fetch(entry, wait, send);
    }
    if (wait.waitMs === 0) return await send(wait);
    const served = await entry.queue.wait(start + Math.min(MAX_LOCAL_WAIT_MS, wait.waitMs), request.signals);
    if (served instanceof Use) return served;
    const rest = wait.hasWaitLimit ? { ...wait, waitMs: Math.max(1, start + wait.waitMs - clock()) } : wait;
    return await (served === "send" ? this.#fetch(entry, rest, send) : send(rest));
  }

  /** Releases the idle grants, dismisses the waiters and makes all later acquires ordinary (HF-32.16). */
  close(): void {
    this.#closed = true;
    for (const grant of this.#idle) grant.retire();
    for (const { queue } of this.#entries.values()) queue.clear();
  }

  #bypassed(key: string, now: number): boolean {
    return this.#closed || this.#cooling.has(key, now);
  }

  #entry(key: string): Entry {
    let entry = this.#entries.get(key);
    if (entry === undefined) {
      entry = { key, sent: 0, idle: [], queue: new LocalQueue(this.platform.clock) };
      this.#entries.set(key, entry);
    }
    return entry;
  }

  /** Begins a use for a caller that has just arrived, which must not pass a waiter. */
  #take(request: CacheRequest, now: number): Use | undefined {
    const { key, entered } = request;
    if (isCancelled(request) || this.#bypassed(key, now)) return undefined;
    if (entered.length === 0) {
      const entry = this.#entries.get(key);
      return entry?.queue.length === 0 ? this.#takeIdle(entry, now) : undefined;
    }
    const grant = entered[0]?.grant;
    if (grant?.key !== key || grant.uses.length !== entered.length) return undefined;
    return entered.every((use) => use?.grant === grant) && grant.reusable(now) ? this.#reuse(grant) : undefined;
  }

  #takeIdle({ idle }: Entry, now: number): Use | undefined {
    // A grant that cannot be reused removes itself.
    for (let grant = idle.at(-1); grant !== undefined; grant = idle.at(-1)) {
      if (!grant.reusable(now)) continue;
      idle.pop();
      this.#idle.delete(grant);
      return this.#reuse(grant);
    }
    return undefined;
  }

  #reuse(grant: CachedGrant): Use {
    const use = grant.beginUse();
    this.#cooling.reset(grant.key);
    this.telemetry?.cacheHit?.();
    return use;
  }

  /** Asks the server for a cached grant. `entry.sent` already counts the request. */
  async #fetch(entry: Entry, wait: WaitParams, send: Send): Promise<Use | Hold> {
    let hold: Hold;
    try {
      hold = await send({ ...wait, cached: true });
    } catch (e) {
      this.#finish(entry, e);
      throw e;
    }
    const ended = (): void => this.#finish(entry, hold.session.ended);
    if (hold.lost !== undefined) {
      ended();
      return hold;
    }
    if (!hold.marked) {
      // Only a grant on arrival shows that the server does not mark this key.
      if (!hold.waited) this.#cooling.start(entry.key, this.platform.clock());
      hold.cache = { idle: false, recalled: () => undefined, ended };
      return hold;
    }
    const grant = new CachedGrant(hold, entry.key, this.#observer(entry, ended));
    const use = grant.beginUse();
    hold.cache = grant;
    if (hold.recalled) grant.recalled(); // the request arrived before or with the grant
    return use;
  }

  #observer(entry: Entry, ended: () => void): GrantObserver {
    return {
      idle: (grant) => {
        entry.idle.push(grant);
        this.#idle.add(grant);
        if (this.#closed) grant.retire();
        if (entry.queue.length > 0) this.#serve(entry);
        if (this.#idle.size > MAX_IDLE_GRANTS) this.#idle.values().next().value!.retire();
      },
      evicted: (grant) => {
        entry.idle.splice(entry.idle.indexOf(grant), 1);
        this.#idle.delete(grant);
      },
      recalled: (marked) => {
        this.#cooling.start(entry.key, this.platform.clock());
        if (marked) this.telemetry?.cacheRecall?.();
      },
      ended,
    };
  }

  /** Passes the idle grant of an exclusive key to its first waiter. If it cannot be reused, `#finish` follows. */
  #serve(entry: Entry): void {
    if (entry.queue.length === 0) return;
    const now = this.platform.clock();
    const turn = this.#slice.overrun(now);
    if (turn !== undefined) {
      void turn.then(() => this.#serve(entry));
      return;
    }
    const use = this.#takeIdle(entry, now);
    if (use !== undefined) entry.queue.serve(use);
  }

  /** Records that a request has failed or that its grant has ended, perhaps with its session, and lets the next one go. */
  #finish(entry: Entry, error: unknown): void {
    const { key, queue } = entry;
    if (--entry.sent > 0) return;
    // Like a request at the server, a waiter outlasts only a move or an idle expiry (HF-11.31, HF-11.40).
    if (HoldfastError.is(error, "SESSION_EXPIRED") && !endedByMove(error) && !error.expiredIdle) queue.clear(error);
    if (queue.length > 0 && !this.#bypassed(key, this.platform.clock())) {
      entry.sent++;
      queue.serve("send");
      return;
    }
    queue.clear();
    this.#entries.delete(key);
  }
}

function isCancelled({ signals }: CacheRequest): boolean {
  return signals.some((signal) => signal.aborted);
}
