/** The handle of an acquired lock. */
import { HoldfastError, type LostError, type LostReason } from "../errors.js";
import { cancellationError, onAbort } from "../platform/abort.js";
import { asyncDispose } from "../platform/dispose.js";
import type { Hold } from "../session/state.js";
import type { HoldWatcher } from "../session/watchers.js";
import type { HoldSpan } from "../telemetry.js";
import { type Claim, formatClaims, type Mode, type ReleaseRequest } from "../types.js";
import { checkOptions } from "../validate.js";
import { HandleRef } from "./abandoned.js";
import type { Use } from "./cached_grant.js";
import type { Declaration } from "./declaration.js";
import { LostEvent } from "./handle_events.js";
import type { ConvertOptions, Handle, Owner, RenewOptions } from "./interfaces.js";
import { checkMode } from "./options.js";
import * as schemas from "./schemas.js";
import { within } from "./scope.js";
import { convert, convertAll, renew, type UpdateCore } from "./updates.js";

/** The part of `Core` that handles use. `Core` documents the members. */
interface HandleCore extends UpdateCore {
  release(handle: Handle): Promise<void>;
  runOutsideScope(fn: () => void): void;
  forget(ref: HandleRef): void;
}

/** What an acquire has produced. */
type Acquired = Pick<Handle, "hold" | "use" | "owner" | "span" | "declaration">;

/** Implements `Handle`, which documents the members. Its fields are private so that loggers do not print the client. */
export class HandleImpl extends EventTarget implements Handle {
  readonly #core: HandleCore;
  readonly #acquired: Acquired;
  /** The hold, or a copy once a use is released, because the cached grant goes on without it (HF-32.9). */
  #state: Pick<Hold, "token" | "claims" | "lost" | "notice">;
  readonly #acquiredAt: number;
  /** This handle's hold and those of its blocks and parents. */
  readonly #holds: readonly Hold[];
  readonly #watcher: HoldWatcher;
  readonly #ref: HandleRef;
  /** Aborts `signal` when any of `#holds` is lost. */
  readonly #signalWatcher: HoldWatcher = { lost: () => this.#abortIfLost(), atRisk: () => undefined };
  #controller: AbortController | undefined;
  #released = false;
  #releaseRequested = false;

  /** `outer` has the handles of its blocks and parents. */
  constructor(core: HandleCore, acquired: Acquired, outer: readonly Handle[]) {
    super();
    const { hold } = acquired;
    this.#core = core;
    this.#acquired = acquired;
    this.#state = hold;
    this.#holds = [hold, ...outer.map((handle) => handle.hold)];
    this.#acquiredAt = core.config.telemetry === undefined ? 0 : core.platform.clock();
    this.#watcher = {
      lost: () => {
        if (hold.lost === undefined) return;
        this.span?.end(hold.lost.lostReason);
        this.#abort(hold.lost);
        this.#dispatch(new LostEvent(hold.lost));
      },
      atRisk: () => this.#dispatch(new Event("atrisk")),
      // Deferred, because the request may arrive with the grant, before the caller can add a listener.
      releaseRequested: () => core.platform.defer(() => this.#dispatchReleaseRequest()),
      released: () => void this.markReleased(),
    };
    this.#ref = new HandleRef(hold, acquired.use, acquired.owner.identity, this.#watcher, core);
    hold.watchers.add(this.#ref);
    // Defer the event so that the caller can add a listener first.
    if (hold.lost !== undefined) core.platform.defer(() => hold.notify("lost"));
    if (hold.notice !== undefined) this.#watcher.releaseRequested?.();
  }

  get hold(): Hold {
    return this.#acquired.hold;
  }

  get use(): Use | undefined {
    return this.#acquired.use;
  }

  get clientRef(): HandleRef {
    return this.#ref;
  }

  get owner(): Owner {
    return this.#acquired.owner;
  }

  get span(): HoldSpan | undefined {
    return this.#acquired.span;
  }

  get declaration(): Declaration | undefined {
    return this.#acquired.declaration;
  }

  get acquiredAt(): number {
    return this.#acquiredAt;
  }

  /** A listener does not keep the handle reachable by itself. */
  override addEventListener(...args: Parameters<EventTarget["addEventListener"]>): void {
    this.#ref.pin();
    super.addEventListener(...args);
  }

  onLost(callback: (error: LostError) => void): void {
    super.addEventListener("lost", (event) => {
      if (event instanceof LostEvent) callback(event.error);
    });
  }

  #dispatchReleaseRequest(): void {
    if (this.#releaseRequested || !this.held) return;
    this.#releaseRequested = true;
    this.#dispatch(new Event("releaserequested"));
  }

  get releaseRequest(): ReleaseRequest | undefined {
    const { notice } = this.#state;
    const { session } = this.hold;
    if (notice === undefined) return undefined;
    const left = Math.max(0, session.validUntil(notice.deadline) - this.#core.platform.clock());
    return { cause: notice.cause, reason: notice.reason, revokeInMs: notice.deadline > 0 ? left : undefined };
  }

  get name(): string {
    return this.claims[0]?.name ?? this.hold.name;
  }

  get claims(): readonly Claim[] {
    return this.#state.claims;
  }

  get slots(): readonly number[] {
    return this.hold.claims.find((claim) => claim.numbered)?.slots ?? [];
  }

  get token(): bigint {
    return this.#state.token;
  }

  get grantId(): bigint {
    return this.hold.id;
  }

  get sessionId(): bigint {
    return this.hold.session.id;
  }

  get ref(): string {
    return `${this.grantId}-${this.sessionId}`;
  }

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (this.#released) this.#abort(releasedError(this.hold));
      else for (const hold of this.#holds) hold.watchers.add(this.#signalWatcher);
    }
    this.#abortIfLost();
    return this.#controller.signal;
  }

  abortWith(other: AbortSignal | undefined): () => void {
    if (other === undefined || this.signal.aborted) return () => undefined;
    return onAbort(other, () => this.#abort(cancellationError(other, `the block of ${this.name}`)));
  }

  /** Checks the deadlines of all holds against the clock, since timers may fire late. */
  #abortIfLost(): void {
    for (const hold of this.#holds) {
      const lost = hold.check();
      if (lost !== undefined) this.#abort(lost);
    }
  }

  #abort(reason: HoldfastError): void {
    this.#core.runOutsideScope(() => this.#controller?.abort(reason));
  }

  #dispatch(event: Event): void {
    this.#core.runOutsideScope(() => this.dispatchEvent(event));
  }

  get lost(): LostError | undefined {
    return this.#state.lost;
  }

  get lostReason(): LostReason | undefined {
    return this.lost?.lostReason;
  }

  get atRisk(): boolean {
    return this.hold.session.atRisk;
  }

  get released(): boolean {
    return this.#released;
  }

  get held(): boolean {
    return this.validityError() === undefined;
  }

  get remainingMs(): number {
    if (this.validityError() !== undefined) return 0;
    return Math.max(0, this.hold.validUntil() - this.#core.platform.clock());
  }

  check(): void {
    const e = this.validityError();
    if (e !== undefined) throw e;
  }

  validityError(): HoldfastError | undefined {
    if (this.#released) return releasedError(this.hold);
    return this.hold.check();
  }

  async release(): Promise<void> {
    await this.#core.release(this);
  }

  markReleased(): boolean {
    if (this.#released) return false;
    this.#released = true;
    if (this.use !== undefined) {
      const { token, claims, lost, notice } = this.hold;
      this.#state = { token, claims, lost, notice };
    }
    this.#core.forget(this.#ref);
    this.span?.end(this.lostReason);
    // Hand-over-hand locking would otherwise retain every handle of the chain.
    this.owner.prune();
    this.hold.watchers.delete(this.#ref);
    // Capturing a stack trace is expensive, so create the error only if the signal is in use.
    if (this.#controller === undefined) return true;
    for (const hold of this.#holds) hold.watchers.delete(this.#signalWatcher);
    this.#abort(releasedError(this.hold));
    return true;
  }

  async renew(options: RenewOptions = {}): Promise<void> {
    await renew(this.#core, this, checkOptions(options, schemas.RENEW));
  }

  async upgrade(options: ConvertOptions = {}): Promise<void> {
    await convertAll(this.#core, this, "exclusive", checkOptions(options, schemas.CONVERT));
  }

  async downgrade(): Promise<void> {
    await convertAll(this.#core, this, "shared", {});
  }

  async convert(name: string, mode: Mode, options: ConvertOptions = {}): Promise<void> {
    await convert(this.#core, this, name, checkMode(mode), checkOptions(options, schemas.CONVERT));
  }

  async drop(name: string): Promise<void> {
    await convert(this.#core, this, name, "drop", {});
  }

  within<T>(fn: () => PromiseLike<T>): Promise<T>;
  within<T>(fn: () => T): T;
  within<T>(fn: () => T | PromiseLike<T>): T | Promise<T> {
    return within(this.#core, this, fn);
  }

  async [asyncDispose](): Promise<void> {
    await this.#core.releaseQuietly(this);
  }

  toJSON(): ReturnType<Handle["toJSON"]> {
    const state = this.lost !== undefined ? "lost" : this.#released ? "released" : "held";
    return { claims: this.claims, token: String(this.token), ref: this.ref, state };
  }

  override toString(): string {
    return `Handle ${formatClaims(this.claims)} #${this.token} ${this.toJSON().state}`;
  }

  [Symbol.for("nodejs.util.inspect.custom")](): string {
    return this.toString();
  }
}

function releasedError(hold: Hold): HoldfastError {
  return new HoldfastError("RELEASED", `${hold.name} was released`);
}
