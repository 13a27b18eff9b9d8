/** Owners: the parties that hold locks and wait for them. */
import type { Session } from "../session/session.js";
import type { OwnerState } from "../session/state.js";
import { checkOptions } from "../validate.js";
import type { RunAttempt } from "./attempt.js";
import type { Identity } from "./identity.js";
import type { AcquireOptions, Handle, Lock, Owner } from "./interfaces.js";
import { LockImpl } from "./lock.js";
import * as schemas from "./schemas.js";
import type { LockCore } from "./scope.js";

/** Implements `Owner`, which documents the members. */
export class OwnerImpl implements Owner {
  readonly identity: Identity;
  parents: readonly Handle[];
  readonly attempt: RunAttempt<Handle> | undefined;

  constructor(
    private readonly core: LockCore,
    identity: Identity = {},
    parents: readonly Handle[] = [],
    attempt?: RunAttempt<Handle>,
  ) {
    this.identity = identity;
    this.parents = parents;
    this.attempt = attempt;
  }

  lock(name: string, defaults: Omit<AcquireOptions, "owner" | "parent"> = {}): Lock {
    checkOptions(defaults, schemas.OWNER_LOCK);
    return new LockImpl(this.core, [{ name, mode: "exclusive" }], { ...defaults, owner: this });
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
    return this.core === core;
  }
}
