/** The state of one attempt of `client.run` (HF-11.7). */
import type { LostError } from "../errors.js";
import { linkAbort } from "../platform/abort.js";
import type { Claim } from "../types.js";
import { type AcquireForm, type Identity, Reservations } from "./identity.js";

/** One call of the function passed to `run`. `H` is the type of the handles that it collects. */
export class RunAttempt<H> {
  /** The run's owner. A nested `run` shares that of the outer one. */
  readonly identity: Identity & { readonly reserved: Reservations };
  /** The handles to release at the end. */
  readonly handles = new Set<H>();
  /** Whether the server released one of its locks to break a deadlock. */
  victim = false;
  readonly #controller = new AbortController();
  readonly #unlink: () => void;

  constructor(private readonly outer: RunAttempt<H> | undefined) {
    this.identity = outer?.identity ?? { reserved: new Reservations() };
    this.#unlink = linkAbort(outer?.signal, this.#controller);
  }

  /** Aborted when the attempt ends or loses a lock. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** Returns the run's owner if the acquire may share it, and otherwise a new one. */
  identityFor(claims: readonly Claim[], form: AcquireForm): Identity {
    return this.identity.reserved.admits(claims, form) ? this.identity : {};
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
    return [...this.handles].reverse();
  }
}
