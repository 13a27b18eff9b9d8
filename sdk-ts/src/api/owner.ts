/** Owners: the parties that hold locks and wait for them. */
import type { Session } from "../session/session.js";
import type { OwnerState } from "../session/state.js";
import { checkOptions } from "../validate.js";
import type { Identity, RunAttempt } from "./attempt.js";
import type { AcquireOptions, Handle, Lock, Owner, Scope } from "./interfaces.js";
import { LockImpl } from "./lock.js";
import * as schemas from "./schemas.js";
import type { LockCore } from "./scope.js";

/** Implements `Owner`, which documents the members. Its fields are private so that loggers do not print the client. */
export class OwnerImpl implements Owner {
  readonly #core: LockCore;
  readonly #identity: Identity;
  readonly #attempt: RunAttempt<Handle> | undefined;
  #parents: readonly Handle[];
  #blocks: readonly Scope[];
  #standIn: Owner | undefined;

  constructor(
    core: LockCore,
    identity: Identity = {},
    parents: readonly Handle[] = [],
    blocks: readonly Scope[] = [],
    attempt?: RunAttempt<Handle>,
  ) {
    this.#core = core;
    this.#identity = identity;
    this.#parents = parents;
    this.#blocks = blocks;
    this.#attempt = attempt;
  }

  lock(name: string, defaults: Omit<AcquireOptions, "owner" | "parent" | "background"> = {}): Lock {
    checkOptions(defaults, schemas.OWNER_LOCK);
    return new LockImpl(this.#core, [{ name, mode: "exclusive" }], { ...defaults, owner: this });
  }

  get identity(): Identity {
    return this.#identity;
  }

  get parents(): readonly Handle[] {
    return this.#parents;
  }

  get blocks(): readonly Scope[] {
    return this.#blocks;
  }

  get attempt(): RunAttempt<Handle> | undefined {
    // Only the explicit owner of a run ends with it. Other handles may outlive the run.
    return this.#identity === this.#attempt?.identity ? this.#attempt : this.#attempt?.running;
  }

  get explicit(): Owner {
    return this.#standIn ?? this;
  }

  restrictTo(handle: Handle): void {
    this.#standIn = new OwnerImpl(this.#core, {}, [handle, ...this.#parents], this.#blocks, this.#attempt);
  }

  prune(): void {
    this.#standIn?.prune();
    this.#parents = this.#parents.filter((parent) => !parent.released);
    this.#blocks = this.#blocks.filter((scope) => !scope.ended && scope.handle?.released === false);
  }

  get state(): OwnerState | undefined {
    const { state } = this.identity;
    return state?.session.alive() ? state : undefined;
  }

  stateIn(session: Session): OwnerState {
    if (this.identity.state?.session !== session) this.identity.state = session.newOwner();
    return this.identity.state;
  }

  belongsTo(core: object): boolean {
    return this.#core === core;
  }
}
