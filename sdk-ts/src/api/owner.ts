/** Owners: the parties that hold locks and wait for them. */
import type { Session } from "../session/session.js";
import type { OwnerState } from "../session/state.js";
import { checkOptions } from "../validate.js";
import type { Core } from "./core.js";
import type { Handle } from "./handle.js";
import { Lock } from "./lock.js";
import type { AcquireOptions } from "./options.js";
import type { Reservations, RunAttempt } from "./run.js";
import * as schemas from "./schemas.js";

/** Shared by all `Owner` objects that the server sees as one owner. It outlives a session. */
export interface Identity {
  state?: OwnerState;
  /** The names that it holds or is acquiring. Tracked only for the owner of a `run`. */
  readonly reserved?: Reservations;
}

/**
 * An explicit owner. All acquires that name it share its locks, wherever they run, so they do not exclude
 * each other (HF-11.5).
 *
 * `client.owner()` returns a new owner without parents. `handle.owner` keeps the parents of its handle.
 */
export class Owner {
  /** @internal */
  readonly identity: Identity;
  /** @internal The handles of all enclosing scopes, innermost first. */
  parents: readonly Handle[];
  /** @internal The `run` that cancels its waits and releases its locks. */
  readonly attempt: RunAttempt | undefined;

  /** @internal */
  constructor(
    private readonly core: Core,
    identity: Identity = {},
    parents: readonly Handle[] = [],
    attempt?: RunAttempt,
  ) {
    this.identity = identity;
    this.parents = parents;
    this.attempt = attempt;
  }

  /** Returns an exclusive `Lock` whose acquires use this owner. */
  lock(name: string, defaults: Omit<AcquireOptions, "owner" | "parent"> = {}): Lock {
    checkOptions(defaults, schemas.OWNER_LOCK);
    return new Lock(this.core, [{ name, mode: "exclusive" }], { ...defaults, owner: this });
  }

  /** @internal The owner's state, or undefined if it has none in a live session. */
  get state(): OwnerState | undefined {
    const { state } = this.identity;
    return state?.session.alive() ? state : undefined;
  }

  /** @internal Returns the owner's state in `session`, creating it on first use. */
  stateIn(session: Session): OwnerState {
    if (this.identity.state?.session !== session) this.identity.state = session.newOwner();
    return this.identity.state;
  }

  /** @internal */
  belongsTo(core: Core): boolean {
    return this.core === core;
  }
}
