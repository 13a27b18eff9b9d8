/** The state of one attempt of `client.run` (HF-11.7). */
import type { LostError } from "../errors.js";
import { linkAbort } from "../platform/abort.js";
import type { OwnerState } from "../session/state.js";

/** Shared by all `Owner` objects that the server sees as one owner. It outlives a session. */
export interface Identity {
  state?: OwnerState;
}

/** One call of the function passed to `run`. `H` is the type of the handles that it collects. */
export class RunAttempt<H> {
  /** The explicit owner that the function receives. A nested `run` shares that of the outer one. */
  readonly identity: Identity;
  /** Whether the server released one of its locks to break a deadlock. */
  victim = false;
  /** The handles to release at the end, oldest first. */
  readonly #handles: H[] = [];
  readonly #controller = new AbortController();
  readonly #unlink: () => void;

  constructor(private readonly outer: RunAttempt<H> | undefined) {
    this.identity = outer?.identity ?? {};
    this.#unlink = linkAbort(outer?.signal, this.#controller);
  }

  /** Aborted when the attempt ends or loses a lock. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  add(handle: H): void {
    this.#handles.push(handle);
  }

  delete(handle: H): void {
    const i = this.#handles.lastIndexOf(handle);
    if (i >= 0) this.#handles.splice(i, 1);
  }

  /** Returns the newest `limit` handles of this run and of each run around it, newest first. */
  newest(limit: number): H[] {
    return [...this.#handles.slice(-limit).reverse(), ...(this.outer?.newest(limit) ?? [])];
  }

  onLost(error: LostError): void {
    if (error.lostReason === "victim") this.#markVictim();
    this.#controller.abort(error);
  }

  #markVictim(): void {
    this.victim = true;
    if (this.outer !== undefined) this.outer.#markVictim();
  }

  /** Cancels pending acquires and returns the handles to release, newest first. */
  end(): H[] {
    this.#unlink();
    this.#controller.abort(new Error("the function given to run has ended"));
    return this.#handles.splice(0).reverse();
  }
}
