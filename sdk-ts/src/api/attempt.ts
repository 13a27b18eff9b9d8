/** The state of one attempt of `client.run` (HF-11.7). */
import type { LostError } from "../errors.js";
import { NameSet } from "../names.js";
import { linkAbort } from "../platform/abort.js";
import type { OwnerState } from "../session/state.js";
import type { Claim } from "../types.js";

/** Shared by all `Owner` objects that the server sees as one owner. It outlives a session. */
export interface Identity {
  state?: OwnerState;
}

/**
 * Acquires of a run that are pending at the same time. They cannot list each other's grants, so they share an owner,
 * which lets the server detect their deadlocks (HF-11.5). Their names never overlap, so none enters another's lock.
 */
export class AcquireGroup {
  readonly identity: Identity = {};
  /** The names of its pending acquires and unreleased handles. */
  readonly names = new NameSet([]);
  pending = 0;
  /** The number of acquires that have ever joined. */
  size = 0;

  join(claims: readonly Claim[]): void {
    this.names.count(claims, 1);
    this.pending++;
    this.size++;
  }
}

/** What a run shares with the runs nested in it. */
interface Shared<H> {
  /** The unreleased handles that were acquired outside a block, oldest first. */
  readonly handles: H[];
  /** Frees the names of a handle in its group. */
  readonly unreserve: Map<H, () => void>;
  group?: AcquireGroup;
}

/** One call of the function passed to `run`. `H` is the type of the handles that it collects. */
export class RunAttempt<H> {
  /** The explicit owner that the function receives. Nested runs may be concurrent, so each has its own. */
  readonly identity: Identity = {};
  /** Whether the server released one of its locks to break a deadlock. */
  victim = false;
  readonly #shared: Shared<H>;
  readonly #controller = new AbortController();
  readonly #unlink: () => void;
  #ended = false;

  constructor(private readonly outer: RunAttempt<H> | undefined) {
    this.#shared = outer === undefined ? { handles: [], unreserve: new Map() } : outer.#shared;
    this.#unlink = linkAbort(outer?.signal, this.#controller);
  }

  /** Aborted when the attempt ends or loses a lock. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** This attempt, or the innermost one around it that has not ended. */
  get running(): RunAttempt<H> | undefined {
    return this.#ended ? this.outer?.running : this;
  }

  /** Returns the group that an acquire may join. A block needs one only if the run also has plain acquires. */
  groupFor(claims: readonly Claim[], block: boolean): AcquireGroup | undefined {
    const { group, handles } = this.#shared;
    if (group !== undefined && group.pending > 0) return group.names.overlaps(claims) ? undefined : group;
    if (block && handles.length === 0) return undefined;
    this.#shared.group = new AcquireGroup();
    return this.#shared.group;
  }

  add(handle: H, block: boolean, unreserve: () => void): void {
    if (!block) this.#shared.handles.push(handle);
    this.#shared.unreserve.set(handle, unreserve);
  }

  delete(handle: H): void {
    const { handles, unreserve } = this.#shared;
    unreserve.get(handle)?.();
    unreserve.delete(handle);
    const i = handles.lastIndexOf(handle);
    if (i >= 0) handles.splice(i, 1);
  }

  /** Returns the newest `limit` handles that were acquired outside a block, newest first. */
  newest(limit: number): H[] {
    return this.#shared.handles.slice(-limit).reverse();
  }

  onLost(error: LostError): void {
    if (error.lostReason === "victim") this.#markVictim();
    this.#controller.abort(error);
  }

  #markVictim(): void {
    this.victim = true;
    if (this.outer !== undefined) this.outer.#markVictim();
  }

  /** Cancels pending acquires. */
  end(): void {
    this.#ended = true;
    this.#unlink();
    this.#controller.abort(new Error("the function given to run has ended"));
  }
}
