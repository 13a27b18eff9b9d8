/** Lines of work as the user sees them. */
import type { Core } from "./core.js";
import type { Handle } from "./handle.js";
import type { Line } from "./hold.js";
import { type AcquireOptions } from "./options.js";
import type { Session } from "./session.js";
import { Lock } from "./lock.js";

/** Which line of a session an owner stands for at present. Owners of one line of work share it. */
export interface Slot {
  line: Line | undefined;
}

/**
 * One line of work: it may acquire again what it holds, and never waits for itself.
 *
 * Holding, waiting, re-entry and deadlocks are about owners. Make one with `client.owner()`, take that
 * of a handle (`handle.owner`), or in Node let `using` and `run` carry it along.
 */
export class Owner {
  /** @internal What was acquired for it; `run` releases what is left. */
  readonly taken = new Set<Handle>();
  /** @internal Whether its attempt of `run` has ended. */
  over = false;

  /** @internal */
  constructor(
    private readonly core: Core,
    private readonly slot: Slot = { line: undefined },
    /** @internal Of an attempt of `run`: aborted at its end, and when it loses a lock. */
    readonly attempt?: AbortController,
  ) {}

  /** Name a lock that is acquired for this owner. */
  lock(name: string, defaults: Omit<AcquireOptions, "owner"> = {}): Lock {
    return new Lock(this.core, [{ name, mode: "exclusive" }], { ...defaults, owner: this });
  }

  /** @internal The same line of work in an attempt of `run`, noting separately what is taken. */
  within(attempt: AbortController): Owner {
    return new Owner(this.core, this.slot, attempt);
  }

  /** @internal Its line in the session that lives; undefined if it has none. */
  get line(): Line | undefined {
    const { line } = this.slot;
    return line?.session.alive() ? line : undefined;
  }

  /** @internal Its line in a session, made if it is new there. */
  lineIn(session: Session): Line {
    if (this.slot.line?.session !== session) this.slot.line = session.newLine();
    return this.slot.line;
  }

  /** @internal */
  belongsTo(core: Core): boolean {
    return this.core === core;
  }
}
